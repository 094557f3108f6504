# shellcheck shell=bash
# The local cluster of cluster/up, cluster/down and cluster/demo --keep. It is in bash so that it needs no package.
#
# Its directory holds data, logs, a link to the program, and the file `nodes`, with a line "NAME PID CLIENT ADMIN START"
# for each node, and one with the name `gateway` if there is one. START is the start time of the process, so that a pid
# which the kernel has reused is left alone.

if [[ -n ${XDG_RUNTIME_DIR:-} ]]; then
    directory=$XDG_RUNTIME_DIR/henge-cluster
else
    directory=/tmp/henge-cluster-$UID
fi
readonly directory

fail() {
    echo "cluster/${0##*/}: $1" >&2
    exit "${2:-1}"
}

if [[ -L $directory || (-e $directory && ! -O $directory) ]]; then
    fail "$directory belongs to another user or is a link; remove it, or set XDG_RUNTIME_DIR to a directory of your own"
fi

# Prints the start time of a process in clock ticks; nothing if it has exited.
start_time() {
    local stat fields
    read -r stat 2>/dev/null <"/proc/$1/stat" || return 0
    read -ra fields <<<"${stat##*) }"
    [[ ${fields[0]} == Z ]] || echo "${fields[19]}"
}

# Prints "NAME PID" for each node that is still running.
running_nodes() {
    local name pid started
    [[ -f $directory/nodes ]] || return 0
    while read -r name pid _ _ started; do
        [[ -z $started || $(start_time "$pid") != "$started" ]] || echo "$name $pid"
    done <"$directory/nodes"
}

# Stops the nodes, by SIGKILL if SIGTERM takes over ten seconds, and removes their directory.
stop_cluster() {
    local signal pid deadline
    for signal in TERM KILL; do
        while read -r _ pid; do
            { kill -CONT "$pid" && kill "-$signal" "$pid"; } 2>/dev/null || true
        done < <(running_nodes)
        deadline=$((SECONDS + 10))
        while [[ -n $(running_nodes) ]] && ((SECONDS < deadline)); do sleep 0.05; done
    done
    rm -rf "$directory"
}

# create_directory PROGRAM makes an empty directory that only this user can enter.
create_directory() {
    [[ -z $(running_nodes) ]] || fail "a cluster is already up in $directory; stop it with cluster/down"
    rm -rf "$directory"
    mkdir -m 700 "$directory"
    ln -s "$1" "$directory/henge"
}

# record_node NAME PID CLIENT ADMIN
record_node() { echo "$* $(start_time "$2")" >>"$directory/nodes"; }

print_how_to_connect() {
    local name client
    while read -r name _ client _; do
        [[ $name != gateway ]] || echo "  gateway   memcached clients $client or $directory/gateway.sock"
    done <"$directory/nodes"
    awk '$1 != "gateway" { print "  " $1 "   memcached clients " $3 "   dashboard http://" $4 }' "$directory/nodes"
    echo "  any node serves every key"
    echo "  admin commands: cluster/henge n1 status, cluster/henge n1 help"
    echo "  logs and data: $directory"
    echo "  stop it with cluster/down"
}

#!/bin/bash
# The pod of 'helm test' runs this. It checks that every node is ready and that the Service accepts connections. It needs
# no password and writes no item.
#
#   test.sh SECONDS NAME SIZE PORT...    repeats failed checks until SECONDS have passed
patience=$1 name=$2 size=$3
shift 3

# check DESCRIPTION COMMAND...
check() {
    until output=$("${@:2}" 2>&1); do
        if ((SECONDS >= patience)); then
            echo "FAILED: $1: ${output:-no answer}"
            exit 1
        fi
        sleep 1
    done
    echo "ok: $1"
}

for ((number = 0; number < size; number++)); do
    check "$name-$number is ready" curl --silent --show-error --fail-with-body --max-time 5 --noproxy '*' \
        "http://$name-$number.$name-nodes:11215/readyz?verbose"
done
for port; do
    check "$name:$port accepts connections" timeout 5 bash -c ": <>/dev/tcp/$name/$port"
done

# shellcheck shell=bash
# Runs the stages of ops/test, each a function stage_NAME, and adds up their results.
#
# Stages start in the order given, and each waits for the one before it. Two lists of names make exceptions:
#   background   nothing waits for these; as many run at a time as there are cores
#   alone        these also wait for the background stages before them
#
# If the variable resume_id names the state of the source, a stage that has passed with that id is not run again, unless
# it is in the list always_run.

# count_results LOG STATUS prints "PASSED FAILED SKIPPED" for a stage, from the last closing line in its log.
# A stage that prints none counts as one test, and one that exits with an error has at least one failure.
count_results() {
    awk -v status="$2" '
        /^[0-9]+ passed, [0-9]+ failed(, [0-9]+ skipped)?$/ { counted = 1; passed = $1; failed = $3; skipped = $5; next }
        # Swift Testing.
        /^[^ ]+ +Test run with [0-9]+ tests? / { swift = $5; next }
        /^[^ ]+ +Test .* failed after / { swift_failed++ }
        /^[^ ]+ +Test .* (skipped|was cancelled)(\.$|:| after )/ { swift_skipped++ }
        # cluster/bench.
        /^[0-9]+ cases measured, [0-9]+ skipped$/ { counted = 1; passed = $1; skipped = $4 }
        END {
            if (swift) { failed = swift_failed; skipped = swift_skipped; passed = swift - failed - skipped }
            else if (!counted) passed = (status == 0)
            if (status != 0 && !failed) failed = 1
            print passed + 0, failed + 0, skipped + 0
        }' "$1"
}

# Prints the lines of a log that name a skipped test and its reason.
skip_lines() {
    grep -aE '^skipped: |^[^ ]+ +skipped: |^[^ ]+ +Test .* (skipped|was cancelled)(\.$|:| after )' "$1" || true
}

# Runs a command at the lowest priority. Linux shares the cores among sessions first (autogroup), and every node of a
# test is a session, so `nice` alone would do little.
at_low_priority() {
    setsid --wait sh -c '{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec nice -n 19 "$@"' sh "$@"
}

# Ends a process and its descendants.
end_tree() {
    local child
    # Stopped, it starts no further child.
    kill -STOP "$1" 2>/dev/null || return 0
    while IFS=/ read -r _ _ child _; do end_tree "$child"; done < <(grep -ls "^PPid:.$1\$" /proc/[0-9]*/status)
    kill -KILL "$1" 2>/dev/null || true
}

# run_stage DIRECTORY NAME prints the stage's line, and writes "PASSED FAILED SKIPPED" to NAME.result.
run_stage() {
    local name=$2 log=$1/$2.log result=$1/$2.result status=0 passed failed skipped unforced elapsed user system
    local TIMEFORMAT='%0R %0U %0S' record=$1/$2.passed.${resume_id-}
    if [[ -s $record && " ${always_run[*]-} " != *" $name "* ]]; then
        cp "$record" "$result"
        printf '%-16s ok     in an earlier run of the same source\n' "$name"
        return
    fi
    rm -f "$1/$name".passed.*
    { time ("stage_$name" >"$log" 2>&1 </dev/null); } 2>"$1/$name.time" || status=$?
    read -r elapsed user system < <(tail -n 1 "$1/$name.time")
    read -r passed failed skipped < <(count_results "$log" "$status")
    # The wording is that of Tests/Integration/skips.py.
    unforced=$(skip_lines "$log" | grep -vc 'this machine cannot run it: ' || true)
    if [[ ${CI-} == true ]] && ((unforced > 0)); then
        echo "with CI=true a test may be skipped only if the machine cannot run it" >>"$log"
        failed=$((failed + unforced)) skipped=$((skipped - unforced))
    fi
    echo "$passed $failed $skipped" >"$result"
    if ((failed > 0)); then
        touch "$1/$name.failed"
    elif [[ -n ${resume_id-} ]]; then
        cp "$result" "$record"
    fi
    printf '%-16s %-6s %5d s  %5d s of CPU  %5d passed\n' "$name" "$( ((failed == 0)) && echo ok || echo FAILED)" \
        "$elapsed" $((user + system)) "$passed"
}

has_failed() { compgen -G "$1/*.failed" >/dev/null; }

# run_in_background DIRECTORY NAME…
run_in_background() {
    local directory=$1 name running=0
    for name in "${@:2}"; do
        if ((running == $(nproc))); then wait -n || true; else running=$((running + 1)); fi
        ! has_failed "$directory" || break
        run_stage "$directory" "$name" &
    done
    wait
}

# print_slowest DIRECTORY NAME… prints the 30 tests that took the most CPU time, of those whose logs state it.
print_slowest() {
    local name
    for name in "${@:2}"; do
        [[ ! -s $1/$name.result ]] || grep -aE '^ *[0-9.]+ s of CPU  ' "$1/$name.log" || true
    done | LC_ALL=C sort -rn | awk '
        NR == 1 { print "the slowest tests:" }
        NR <= 30 { seconds = $1; sub(/^ *[^ ]+/, ""); printf "%7s%s\n", seconds, $0 }'
}

# summarize DIRECTORY NAME… prints what failed, then the skipped tests, then the total. Returns 1 on a failure.
summarize() {
    local directory=$1 name log passed failed skipped skips=() all_passed=0 all_failed=0 all_skipped=0
    for name in "${@:2}"; do
        log=$directory/$name.log
        if [[ ! -s $directory/$name.result ]]; then
            has_failed "$directory" || { echo "stage $name was ended from outside" && all_failed=$((all_failed + 1)); }
            continue
        fi
        read -r passed failed skipped <"$directory/$name.result"
        all_passed=$((all_passed + passed)) all_failed=$((all_failed + failed)) all_skipped=$((all_skipped + skipped))
        mapfile -t -O "${#skips[@]}" skips < <(skip_lines "$log" | sed "s/^/$name: /")
        ((failed > 0)) || continue
        echo
        # The failed tests where the log marks them, and otherwise its end.
        grep -aE -m 10 -A 25 '^ +([0-9.]+ s  )?FAILED | recorded an issue |: error: ' "$log" || tail -n 100 "$log"
        printf '\nstage %s failed; its output is in %s; run it alone with: ops/test %s\n' "$name" "$log" "$name"
    done
    ((${#skips[@]} == 0)) || printf '%s\n' "${skips[@]}"
    echo "total $SECONDS s"
    echo "$all_passed passed, $all_failed failed, $all_skipped skipped"
    ((all_failed == 0))
}

# The processes that run the background stages.
runners=()

end_runners() {
    local runner
    for runner in "${runners[@]}"; do end_tree "$runner"; done
    await_runners 2>/dev/null
}

await_runners() {
    ((${#runners[@]} == 0)) || wait "${runners[@]}" || true
    runners=()
}

# run_stages DIRECTORY NAME… prints a line for each stage as it ends, then the summary. No stage starts after a failure.
run_stages() {
    local directory=$1 name queued=()
    mkdir -p "$directory"
    rm -f "$directory"/*.result "$directory"/*.failed
    trap end_runners EXIT
    trap 'exit 130' INT TERM HUP
    # The empty name starts what is queued at the end.
    for name in "${@:2}" ''; do
        if [[ -n $name && " ${background[*]-} " == *" $name "* ]]; then
            queued+=("$name")
            continue
        fi
        if ((${#queued[@]})); then
            run_in_background "$directory" "${queued[@]}" &
            runners+=($!) queued=()
        fi
        [[ -n $name && " ${alone[*]-} " != *" $name "* ]] || await_runners
        ! has_failed "$directory" || break
        [[ -z $name ]] || run_stage "$directory" "$name"
        ! has_failed "$directory" || break
    done
    end_runners
    print_slowest "$@"
    summarize "$@"
}

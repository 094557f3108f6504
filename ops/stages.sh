# shellcheck shell=bash
# Runs the stages of ops/test, each a function stage_NAME, and adds up their results.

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

# run_stages DIRECTORY NAME… prints a line for each stage, then the skipped tests, then the total. Returns 1 on a failure.
run_stages() {
    local directory=$1 name log started status passed failed skipped unforced skips=()
    local all_passed=0 all_failed=0 all_skipped=0
    shift
    mkdir -p "$directory"
    for name in "$@"; do
        log=$directory/$name.log started=$SECONDS status=0
        printf '%-16s ' "$name"
        "stage_$name" >"$log" 2>&1 </dev/null || status=$?
        read -r passed failed skipped < <(count_results "$log" "$status")
        mapfile -t -O "${#skips[@]}" skips < <(skip_lines "$log" | sed "s/^/$name: /")
        # The wording is that of Tests/Integration/skips.py.
        unforced=$(skip_lines "$log" | grep -vc 'this machine cannot run it: ' || true)
        if [[ ${CI-} == true ]] && ((unforced > 0)); then
            echo "with CI=true a test may be skipped only if the machine cannot run it" >>"$log"
            failed=$((failed + unforced)) skipped=$((skipped - unforced))
        fi
        all_passed=$((all_passed + passed)) all_failed=$((all_failed + failed)) all_skipped=$((all_skipped + skipped))
        if ((failed == 0)); then
            printf 'ok      %4d s  %5d passed\n' $((SECONDS - started)) "$passed"
            continue
        fi
        printf 'FAILED  %4d s\n\n' $((SECONDS - started))
        # The failed tests where the log marks them, and otherwise its end.
        grep -aE -m 10 -A 25 '^ +([0-9.]+ s  )?FAILED | recorded an issue |: error: ' "$log" || tail -n 100 "$log"
        printf '\nstage %s failed; its output is in %s; run it alone with: ops/test %s\n' "$name" "$log" "$name"
        break
    done
    ((${#skips[@]} == 0)) || printf '%s\n' "${skips[@]}"
    echo "total $SECONDS s"
    echo "$all_passed passed, $all_failed failed, $all_skipped skipped"
    ((all_failed == 0))
}

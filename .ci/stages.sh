# shellcheck shell=bash
# Runs the stages of .ci/run, .ci/gate and .ci/search, and records their results.
# A stage is a function stage_NAME, listed in the array `stages`. It starts every command with `run`
# or `suite`: tests/unit/test_stages.py reads --dry-run.

unset PYTHONDONTWRITEBYTECODE  # as in the Makefile
unset PYTEST_ADDOPTS VELOCITY_{DEBUG,EXTENSIONS,SANITIZE}  # they would change what a pass means
export VELOCITY_TEST_STRICT=1  # see tests/support/skips.py
export VELOCITY_BUILD=release MONGODB_VERSION=7.0.34
# shellcheck disable=SC2034
pins=.ci/pins/current.txt
seed=1
results=build/results/$(basename "$0").txt  # lines of COMMIT SEED STAGE RESULT SECONDS
cpus=$(getconf _NPROCESSORS_ONLN)
export PYTEST_XDIST_AUTO_NUM_WORKERS=${PYTEST_XDIST_AUTO_NUM_WORKERS:-$((cpus + 1))}
pytest=(.venv/bin/python -m pytest -q -n auto --dist worksteal)
# shellcheck disable=SC2034
replicated=strong,quorum,eventual,strong-client,quorum-client,eventual-client
# shellcheck disable=SC2034
unreplicated=served,shared,tcp,tls,role,asyncio,asyncio-tcp
dry_run=false keep_going=false failed=0
trap 'exit 130' INT  # pytest catches Ctrl-C, so the next command would start

# Prints a command and runs it. A failure ends the script, unless keep_going is true.
run() {
    echo "+$(printf ' %q' "$@")"
    $dry_run || "$@" || { failed=1 && $keep_going; }
}

suite() {
    run "${pytest[@]}" "$@"
}

# Prints the commit that the tree equals, or `uncommitted`.
tree_commit() {
    local changes
    if [ -e .git ] && changes=$(git status --porcelain) && [ -z "$changes" ]; then
        git rev-parse HEAD
    else
        echo uncommitted
    fi
}

# Succeeds if the last run of stage $1 with this commit and seed passed.
has_passed() {
    local commit
    commit=$(tree_commit)
    [ "$commit" != uncommitted ] || return 1
    [ "$(grep -s "^$commit $seed $1 " "$results" | tail -n 1 | cut -d ' ' -f 4)" = passed ]
}

record() {
    mkdir -p "$(dirname "$results")"
    echo "$@" >> "$results"
}

# Runs stage $1, records its result, and describes it in `outcome`.
run_stage() {
    local commit start=$SECONDS seconds result=passed
    commit=$(tree_commit)
    record "$commit" "$seed" "$1" started 0  # supersedes an earlier pass if the script ends here
    "stage_$1"
    seconds=$((SECONDS - start))
    [ $failed = 0 ] || result=FAILED
    [ "$commit" = "$(tree_commit)" ] || commit=uncommitted
    record "$commit" "$seed" "$1" $result $seconds
    printf -v outcome '%s in %d min %02d s' $result $((seconds / 60)) $((seconds % 60))
}

# shellcheck disable=SC2154
print_verdict() {
    local stage missing=()
    for stage in "${stages[@]}"; do
        has_passed "$stage" || missing+=("$stage")
    done
    if [ ${#missing[@]} = 0 ]; then
        echo "All stages have passed at commit $(tree_commit)."
    elif [ "$(tree_commit)" = uncommitted ]; then
        echo "The tree has uncommitted changes, so these results count for no commit."
    else
        echo "These stages have not passed at commit $(tree_commit): ${missing[*]}"
    fi
}

run_stages() {
    local stage outcome line summary=() status=0 resume=false
    case ${1:-} in
    --list) printf '%s\n' "${stages[@]}" && return ;;
    --dry-run) dry_run=true && shift ;;
    --resume) resume=true && shift ;;
    esac
    [ $# -gt 0 ] || set -- "${stages[@]}"
    for stage; do
        if ! declare -F "stage_$stage" > /dev/null; then
            echo "unknown stage '$stage': expected one of ${stages[*]}" >&2
            exit 2
        fi
    done
    export VELOCITY_TEST_SEED=$seed
    for stage; do
        echo "== $stage"
        failed=0
        if $dry_run; then
            "stage_$stage"
            continue
        elif $resume && has_passed "$stage"; then
            outcome="passed earlier"
        else
            run_stage "$stage"
        fi
        printf -v line '== %-18s %s' "$stage" "$outcome"
        echo "$line"
        summary+=("$line")
        status=$((status | failed))
    done
    if $keep_going && ! $dry_run; then
        printf '%s\n' "" "Summary of $0 with seed $seed" "${summary[@]}"
        print_verdict
    fi
    return $status
}

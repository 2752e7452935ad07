# shellcheck shell=bash
# Shared by .ci/run and .ci/full. A stage is a function stage_NAME, listed in the array `stages`.
# It starts every command with `run` or `suite`: tests/unit/test_stages.py reads --dry-run.

unset PYTHONDONTWRITEBYTECODE  # as in the Makefile
export VELOCITY_TEST_STRICT=1  # see tests/support/skips.py
cpus=$(getconf _NPROCESSORS_ONLN)
export PYTEST_XDIST_AUTO_NUM_WORKERS=${PYTEST_XDIST_AUTO_NUM_WORKERS:-$((cpus + 1))}
pytest=(.venv/bin/python -m pytest -q -n auto --dist worksteal)
# shellcheck disable=SC2034
replicated=strong,quorum,eventual,strong-client,quorum-client,eventual-client
# shellcheck disable=SC2034
unreplicated=served,shared,tcp,tls,role,asyncio,asyncio-tcp
dry_run=false keep_going=false failed=0

# Prints a command and runs it. A failure ends the script, unless keep_going is true.
run() {
    echo "+$(printf ' %q' "$@")"
    $dry_run || "$@" || { failed=1 && $keep_going; }
}

suite() {
    run "${pytest[@]}" "$@"
}

# shellcheck disable=SC2154
run_stages() {
    case ${1:-} in
    --list) printf '%s\n' "${stages[@]}" && return ;;
    --dry-run) dry_run=true && shift ;;
    esac
    [ $# -gt 0 ] || set -- "${stages[@]}"
    local stage start line summary=() status=0 results=(passed FAILED)
    for stage; do
        if ! declare -F "stage_$stage" > /dev/null; then
            echo "unknown stage '$stage': expected one of ${stages[*]}" >&2
            exit 2
        fi
    done
    for stage; do
        echo "== $stage"
        start=$SECONDS failed=0
        "stage_$stage"
        printf -v line '== %-16s %s in %d min %02d s' "$stage" "${results[failed]}" \
            $(((SECONDS - start) / 60)) $(((SECONDS - start) % 60))
        echo "$line"
        summary+=("$line")
        status=$((status | failed))
    done
    if $keep_going; then
        printf '%s\n' "" "Summary of $0 --seed $VELOCITY_TEST_SEED" "${summary[@]}"
    fi
    return $status
}

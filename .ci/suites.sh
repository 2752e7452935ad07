# shellcheck shell=bash disable=SC2034,SC2154
# The stages of both .ci/gate and .ci/search. Each installs what it needs. The scripts define:
#
#   sample N   prints the option that selects the cases: one in N, or all
#   pinned     prints the variable that selects the packages: the pinned ones, or any

keep_going=true
export PYTEST_ADDOPTS=--durations=20
stages=(
    debug releases cluster procedures upgrade crash conformance conditions growth stalls container
    replicated mongodb mongodb_shared asan tsan freethreaded
)

programs=(tools/with-{chromium,nginx,postgres,systemd}.sh)
sharded=(env PYTHONPATH=tests tools/with-mongodb.sh .venv/bin/python -m support.mongodb)
no_differential=--ignore=tests/conformance/test_differential.py  # in .ci/run and the search
core_tests=(tests/{conformance,crash,embedded,fuzz,language,property,queues,regress,releases,served,stress,unit/core})

prepare() {
    run make build .venv/.dev "$@"
}

# The cases that `make test` omits, with all assertions. Other stages have the remainder.
stage_debug() {
    run make .venv/.dev
    run tools/install-debian.sh fish libssl-dev zsh
    run "${programs[@]}" tools/test-build.sh debug -q --modes=rest "$(sample 4)" \
        --ignore=tests/{cluster,conditions,container,crash,growth,procedures,releases,stalls} "$no_differential" \
        --ignore=tests/unit/test_{build,stages}.py
}

stage_releases() {
    run make .venv/.dev
    run tools/with-mongodb.sh tools/test-build.sh debug -q tests/releases
}

stage_cluster() {
    run tools/test-build.sh debug -q --modes=rest tests/cluster "$(sample 2)"
}

stage_procedures() {
    prepare
    suite tests/procedures --ignore=tests/procedures/test_rolling_upgrade.py
}

stage_upgrade() {
    run make upgrade ARGS=-q
}

stage_crash() {
    run tools/install-debian.sh bindfs btrfs-progs runsc xfsprogs
    run tools/test-build.sh debug -q tests/crash
}

# Each case on one backend.
stage_conformance() {
    prepare
    suite tests/conformance --backend="traced,$unreplicated,sqlite" "$no_differential" "$(sample 2)"
    suite tests/embedded --backend=traced,served,shared "$(sample 4)"
}

stage_conditions() {
    prepare
    suite tests/conditions "$(sample 8)"
    for condition in cold restarted busy full; do
        suite tests/conformance --backend="embedded,$unreplicated" --condition=$condition "$(sample 16)"
    done
}

stage_growth() {
    prepare
    suite tests/growth
}

# Every method from a client, then a sample of the other forms. Each process would fill its own node.
stage_stalls() {
    prepare
    suite -n 0 tests/stalls/test_client_calls.py
    suite -n 0 tests/stalls/test_other_callers.py "$(sample 4)"
}

# One process, because each would create the database of 1 GB.
stage_container() {
    local -x VELOCITY_TEST_ROOT=${VELOCITY_TEST_ROOT:-/var/tmp}  # files in tmpfs count as memory
    prepare
    suite -n 0 tests/container/test_refusals.py
    suite -n 0 tests/container/test_every_method.py "$(sample 6)"
}

stage_replicated() {
    prepare
    suite tests/embedded --backend="$replicated" "$(sample 4)"
}

stage_mongodb() {
    local dumps=tests/mongodb/test_dumps.py
    prepare
    run "${sharded[@]}" "${pytest[@]}" tests/mongodb --ignore=$dumps "$(sample 4)"
    run "${sharded[@]}" "${pytest[@]}" $dumps
    run "${sharded[@]}" --logins "${pytest[@]}" tests/conformance tests/colonyos --backend=mongodb-read-write \
        "$(sample 64)"
}

stage_mongodb_shared() {
    prepare
    run "${sharded[@]}" "${pytest[@]}" tests/conformance tests/colonyos --backend=mongodb "$(sample 16)"
    run "${sharded[@]}" "${pytest[@]}" tests/conformance/writes --backend=mongodb-unsharded "$(sample 16)"
}

stage_asan() {
    run tools/with-chromium.sh tools/test-build.sh asan -q --modes=some "${core_tests[@]}" "$(sample 8)"
    # Readers of a collection that is emptied and refilled. Most of these cases are slow.
    run tools/test-build.sh asan -q tests/conditions/test_constant_total.py -k "emptied and not strong"
    run tools/test-build.sh asan -q tests/stress/test_snapshot_model.py tests/property/test_column_cache.py -k "not 400"
}

stage_tsan() {
    run make tsan ARGS="-q $(sample 4)"
}

# Its environment omits the extras whose packages have no wheels for that interpreter.
stage_freethreaded() {
    local without_wheels='--expect-skip=could not import|is not installed|No module named'
    local tests=(env "$(pinned)" tools/test-build.sh freethreaded -q "$without_wheels")
    run "${programs[@]}" "${tests[@]}" --modes=some --ignore=tests/stress "$(sample 4)"
    run "${tests[@]}" tests/stress
}

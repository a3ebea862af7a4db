# shellcheck shell=bash
# What the scripts behind the bindings' tests share. They run from the repository's root, under in-temporary.
#
# A script defines a function part_NAME for each of its parts, and the function `scenarios KIND…`. Then it calls run_parts.
# Each part ends its output with a count of tests.

export ASSENT_BUILD=$PWD/build/test
stage=("$ASSENT_BUILD/tests/e2e/stage/stage" test timeout 1800)
test_drivers=$ASSENT_BUILD/tests/e2e/test_drivers
# The data directories that all database servers begin with are made once (tests/lib/world/world_template.c).
export ASSENT_TEMPLATES=$TMPDIR/templates
mkdir -m 711 "$ASSENT_TEMPLATES"

# count PASSED FAILED SKIPPED COMMAND… runs a command, and counts the lines of its output that match these three patterns.
count() {
    local log=$TMPDIR/count.log status=0 failed
    "${@:4}" 2>&1 | tee "$log" || status=$?
    grep -E "$2|$3" "$log" # again, because the servers' logs have followed
    failed=$(grep -cE "$2|$3" "$log")
    [ "$status" = 0 ] || [ "$failed" != 0 ] || failed=1
    echo "$(grep -E "$1" "$log" | grep -cvE "$3") passed, $failed failed"
}

# check COMMAND… counts a command as one test.
check() {
    if "$@"; then echo '1 passed, 0 failed'; else echo '0 passed, 1 failed'; fi
}

# drive NAME KIND COMMAND… [-- NAME …] takes the arguments of test_drivers. Each adapter becomes a program of its own for
# run-tests, so that they wait side by side.
drive() {
    local programs=() words=() word
    mkdir -p "$logs/$part"
    for word in "$@" --; do
        if [ "$word" != -- ]; then
            words+=("$word")
            continue
        fi
        programs+=("$logs/$part/${words[0]}")
        echo "#!/bin/bash"$'\n'"exec ${test_drivers@Q} ${words[*]@Q}" | install /dev/stdin "${programs[-1]}"
        words=()
    done
    ASSENT_TEST_JOBS=${ASSENT_TEST_JOBS:-4} tests/tools/run-tests "$logs/$part" "${programs[@]}"
}

# play NAME KIND COMMAND… [-- NAME …] runs the programs of tests/e2e/rules through these adapters.
play() {
    tests/tools/install-deps rules &&
        "${stage[0]}" rules timeout 1800 /usr/bin/python3 -B tests/e2e/rules/play.py "$ASSENT_BUILD/rules-records" "$@"
}

# check_integrations takes the same arguments, and gives each adapter the four checks for integrations.
check_integrations() {
    tests/tools/install-deps rules &&
        "${stage[0]}" integrations timeout 1800 /usr/bin/python3 -B tests/e2e/rules/integrations.py "$@"
}

# check_calls NAME ROLE COMMAND… [-- NAME …] runs the checks of tests/e2e/calls for these hooks and middleware.
check_calls() {
    tests/tools/install-deps calls &&
        LD_LIBRARY_PATH=$ASSENT_BUILD "${stage[0]}" calls timeout 1800 /usr/bin/python3 -B tests/e2e/calls/check.py "$@"
}

part_scenarios() {
    scenarios postgresql mariadb
}

# with_mysql COMMAND… puts MySQL in MariaDB's place. The servers' user may not be able to read the source tree, so MySQL
# runs from a copy.
with_mysql() {
    tests/tools/install-deps mysql "$MYSQL" "$MYSQL_PREFIX" || return
    cp -a "$MYSQL_PREFIX/." "$TMPDIR/mysql" && chmod -R a+rX "$TMPDIR/mysql" || return
    ASSENT_MYSQL=$TMPDIR/mysql "$@"
}

part_mysql() {
    with_mysql scenarios mariadb
}

# run_parts NAME "PART…" [ARGUMENT…] runs PARTS, or else all of these parts. With arguments, which go to part_tests, the
# default is only that part.
run_parts() {
    local logs=$ASSENT_BUILD/log-$1 known=$2 parts=${PARTS:-} part
    shift 2
    [ -n "$parts" ] || [ $# = 0 ] || parts=tests
    if [ -z "$parts" ]; then
        parts=$known
        if [[ $parts = *mysql* ]] && ! command -v micromamba >/dev/null; then
            parts=${parts/ mysql/}
            echo "Only these parts run, as micromamba is not installed: $parts"
        fi
    fi
    rm -rf "$logs" && mkdir -p "$logs"
    for part in $parts; do
        if ! declare -F "part_$part" >/dev/null; then
            echo "There is no part \"$part\". PARTS takes: $known" >&2
            return 2
        fi
        echo "== $part"
        SECONDS=0
        "part_$part" "$@" 2>&1 | tee "$logs/$part.log"
        echo "== $part took $SECONDS s"
    done
    tests/tools/sum-counts "$logs"/*.log | tee "$logs/total"
    grep -qE '^[1-9][0-9]* passed, 0 failed$' "$logs/total"
}

# shellcheck shell=bash
# What the scripts behind `make test-node` and `make test-node-libraries` share. Each sets `folder` to that of its tests.
# shellcheck source=tests/e2e/stage/parts.sh
. tests/e2e/stage/parts.sh

node=$(command -v node)

# run_files [OPTION…] runs the files that standard input names. One runs at a time, because they share the servers.
run_files() {
    count '^ *ok ' '^ *not ok ' '^ *ok .* # (SKIP|TODO)( [^t]|$)' "${stage[@]}" xargs -n 1 "$node" --test --test-reporter=tap "$@"
}

part_tests() {
    local word options=() files=()
    for word; do
        if [[ $word == -* ]]; then options+=("$word"); else files+=("${folder:?}"/*"$word"*.test.*js); fi
    done
    [ ${#files[@]} -gt 0 ] || files=("${folder:?}"/*.test.*js)
    printf '%s\n' "${files[@]}" | run_files "${options[@]}"
}

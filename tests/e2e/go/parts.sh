# shellcheck shell=bash
# What `make test-go` and `make test-go-libraries` share. `module` names the folder of the module that go runs in.

# shellcheck source=tests/e2e/stage/parts.sh
. tests/e2e/stage/parts.sh
# shellcheck source=tests/e2e/go/env.sh
. tests/e2e/go/env.sh build/test "${module:-drivers}"

in_module=(env -C "$GO_MODULE")

# One package runs at a time, because they share the servers.
go_test() {
    count '^ *--- PASS' '^ *--- FAIL' '^ *--- SKIP' "${stage[@]}" "${in_module[@]}" go test -count=1 -p=1 -timeout=0 -v "$@"
}

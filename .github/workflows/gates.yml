# Runs each gate of `.ci/run --all` in a job of its own, on Debian 12.
name: gates
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      gates: ${{ steps.list.outputs.gates }}
    steps:
      - uses: actions/checkout@v4
      # Leave out the cluster, because it needs cgroup v1, which GitHub's machines lack.
      - id: list
        run: echo "gates=$(.ci/run --all --list | grep -v ^kubernetes | jq -cRn '[inputs]')" >>"$GITHUB_OUTPUT"

  gate:
    needs: list
    runs-on: ubuntu-24.04
    container:
      image: buildpack-deps:bookworm-scm
      options: --privileged --init --shm-size 6g
    strategy:
      fail-fast: false
      matrix:
        gate: ${{ fromJSON(needs.list.outputs.gates) }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v5
        with:
          go-version-file: tests/e2e/go/newest/go.mod
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: git config --global --add safe.directory "$PWD" && .ci/run "$GATE"
        env:
          GATE: ${{ matrix.gate }}

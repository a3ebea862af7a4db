# Runs each gate of `.ci/run --all` in a job of its own, on Debian 12, and the README's two commands on Ubuntu.
name: gates
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read

jobs:
  ubuntu:
    runs-on: ubuntu-24.04
    # Use a plain container, because the runner's own MySQL conflicts with MariaDB's packages.
    container:
      image: buildpack-deps:noble-scm
      options: --init
    env:
      WERROR: -Werror
    steps:
      - uses: actions/checkout@v4
      - run: apt-get update && apt-get install -y make
      - run: make demo
      - run: make test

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

# Runs each gate in a job of its own, on Debian 12: those of `.ci/run` for a push, and those of every list once a week
# or on request. The README's two commands run on Ubuntu.
name: gates
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:
permissions:
  contents: read
concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
defaults:
  run:
    shell: bash # with pipefail

jobs:
  ubuntu:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    # Use a plain container, so that the commands must install all that they need.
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
    timeout-minutes: 5
    outputs:
      gates: ${{ steps.list.outputs.gates }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      # Leave out the cluster, because it needs cgroup v1, which GitHub's machines lack.
      - id: list
        run: |
          case $GITHUB_EVENT_NAME in schedule | workflow_dispatch) set -- '*' ;; esac
          gates=$(.ci/run --list "$@" | grep -v ^kubernetes | jq -cRn '[inputs]')
          echo "gates=$gates" >>"$GITHUB_OUTPUT"

  gate:
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 100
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
          go-version-file: libtx/go/go.mod
      - uses: actions/setup-node@v4
        with:
          node-version-file: package.json
      # Take Python from conda-forge, because setup-python's builds need Ubuntu's glibc.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: |
          micromamba create --yes --prefix /opt/languages --channel conda-forge python=3.15 openjdk=25 maven=3.10
          mkdir /opt/bin && ln -s /opt/languages/bin/{python3,java,javac,jar,javadoc,mvn} /opt/bin
          echo /opt/bin >>"$GITHUB_PATH"
      - run: git config --global --add safe.directory "$PWD" && .ci/run "$GATE"
        env:
          GATE: ${{ matrix.gate }}
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: ${{ matrix.gate }}
          path: build/ci

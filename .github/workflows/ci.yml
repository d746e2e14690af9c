# Each job is a make target that runs on your machine too; `windows` runs the tests of `make test-windows` without Wine.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  TZ: America/St_Johns # in UTC, code that confuses local time with UTC passes

jobs:
  suite:
    runs-on: ubuntu-latest
    timeout-minutes: 240
    env:
      OSP_REQUIRE_BROWSER: "1"
      OSP_REQUIRE_DEPLOY: "1"
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # some tests run earlier releases, and the gate looks for changed files
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
          cache: pip
          cache-dependency-path: constraints.txt
      - uses: actions/setup-node@v6
        with:
          node-version-file: .node-version
      - uses: mamba-org/setup-micromamba@v2 # for `make test-windows`
      - name: Install the programs that tests need
        run: |
          sudo apt-get update
          sudo apt-get install -y --no-install-recommends nginx pgbouncer prometheus redis-server
          go install github.com/rhysd/actionlint/cmd/actionlint@v1.7.7
          echo "$(go env GOPATH)/bin" >>"$GITHUB_PATH"
      - if: github.event_name == 'push' || github.event_name == 'pull_request'
        run: make gate
      - if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
        run: make test-full

  macos:
    runs-on: macos-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
          cache: pip
          cache-dependency-path: constraints.txt
      - run: make test test-medium

  windows:
    runs-on: windows-latest
    timeout-minutes: 60
    env:
      TZ: NST3:30NDT # the same zone, as Windows' C library spells it
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
          cache: pip
          cache-dependency-path: constraints.txt
      - run: python -m venv .venv
      - run: .venv\Scripts\pip install -c constraints.txt -e '.[mcp,reload]' -r tests/platforms/windows/requirements.txt
      - run: .venv\Scripts\python -m pytest -n auto tests/platforms/windows

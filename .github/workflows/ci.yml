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
          python-version: | # the last is the default
            3.14
            3.11
          cache: pip
          cache-dependency-path: constraints.txt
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

  newest-python:
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest]
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.14"
          cache: pip
          cache-dependency-path: constraints.txt
      - run: make test

  windows:
    runs-on: windows-latest
    timeout-minutes: 60
    env:
      TZ: NST3:30NDT # the same zone, as Windows' C library spells it
    strategy:
      fail-fast: false
      matrix:
        python: ["3.11", "3.14"]
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: ${{ matrix.python }}
          cache: pip
          cache-dependency-path: constraints.txt
      - run: python -m venv .venv
      - run: .venv\Scripts\pip install -c constraints.txt -e '.[mcp,reload]' -r tests/platforms/windows/requirements.txt
      - run: .venv\Scripts\python -m pytest -n auto tests/platforms/windows

# Each job is a make target that runs on your machine too. `.ci/run` also has the slow tests, which need system packages.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  TZ: America/St_Johns # in UTC, code that confuses local time with UTC passes

jobs:
  make:
    name: ${{ matrix.targets }} (${{ matrix.python }}, ${{ matrix.os }})
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        include:
          - { os: ubuntu-latest, python: "3.11", targets: check test test-counts }
          - { os: ubuntu-latest, python: "3.14", targets: test test-django-newest }
          - { os: ubuntu-latest, python: "3.11", targets: test-slow }
          - { os: ubuntu-latest, python: "3.11", targets: test-postgres }
          - { os: ubuntu-latest, python: "3.11", targets: test-agents }
          - { os: ubuntu-latest, python: "3.11", targets: test-wheel site }
          - { os: macos-latest, python: "3.14", targets: test }
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # some tests run earlier releases
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: ${{ matrix.python }}
          cache: pip
          cache-dependency-path: constraints.txt
      - if: matrix.targets == 'test-postgres' || matrix.targets == 'test-slow'
        run: sudo apt-get update && sudo apt-get install -y --no-install-recommends pgbouncer redis-server
      - run: make ${{ matrix.targets }}

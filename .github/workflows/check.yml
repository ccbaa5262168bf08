name: check
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  check:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        python: ["3.14", "3.15"] # the oldest and the newest
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v6
        with:
          python-version: ${{ matrix.python }}
          cache: pip
          cache-dependency-path: "**/requirements*.txt"
      - run: make check
      - run: make book
      - run: make test
  full:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: python:3.15-trixie
      options: --privileged --init --shm-size 2g # tests create namespaces and mount file systems
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # a test upgrades from the first release
      - uses: mamba-org/setup-micromamba@v3 # .ci/run installs the second Python with it
        with:
          init-shell: none
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - run: git config --global --add safe.directory '*'
      - run: .ci/run
  macos:
    runs-on: ${{ matrix.system }}
    continue-on-error: ${{ matrix.system == 'macos-26' }} # advisory
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        system: [macos-15, macos-26]
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
          cache: pip
          cache-dependency-path: "**/requirements*.txt"
      - run: .ci/macos

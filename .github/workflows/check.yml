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
        python: ["3.11", "3.15"] # the oldest and the newest
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with:
          python-version: ${{ matrix.python }}
          cache: pip
          cache-dependency-path: "**/requirements*.txt"
      - run: make check
      - run: make book
      - run: make test
  macos:
    runs-on: ${{ matrix.system }}
    continue-on-error: ${{ matrix.system == 'macos-26' }} # it informs
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        system: [macos-15, macos-26]
    env:
      DAADKVS_PATIENCE: 300 # seconds; these machines are slow at times
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with:
          python-version: "3.13"
          cache: pip
          cache-dependency-path: "**/requirements*.txt"
      - run: make
      - run: make run
      - run: make test ARGS="tests/unit tests/master/test_transcripts.py -n 3"

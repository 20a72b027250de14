# Tests each pull request, and each release before it is published. `make test-fresh` runs the same targets in a minimal
# Debian, except for vulncheck.
name: test

on:
  pull_request:
  push:
    branches: [main]
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    name: make ${{ matrix.target }}
    strategy:
      fail-fast: false
      matrix:
        target: [verify, test, vulncheck]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    env:
      TARGET: ${{ matrix.target }}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # apidiff reads the latest release from the history
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          check-latest: true
          cache: false
      # On Ubuntu only root gets namespaces. With STRICT, tests cannot pass by being skipped.
      - run: sudo env "PATH=$PATH" make "$TARGET" STRICT=1

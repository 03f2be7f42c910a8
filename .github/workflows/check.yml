name: check

on:
  push:
    branches: [main]
  pull_request:
  # Vulnerabilities are published without any change to the code.
  schedule:
    - cron: "17 5 * * 1"

permissions:
  contents: read

jobs:
  make:
    name: make ${{ matrix.target }}
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        target: [test, vuln]
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          # The jobs share a cache key, and only the tests profit from the cache.
          cache: ${{ matrix.target == 'test' }}
      - run: make ${{ matrix.target }}

# The stages of .ci/run, in parallel, and the short tests on macOS.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  stage:
    name: ${{ matrix.stage }}
    runs-on: ubuntu-24.04
    timeout-minutes: 70
    # The stages install Debian's packages, and the tests make network namespaces and mount small disks.
    container:
      image: node:20-bookworm
      options: --privileged --init
    strategy:
      fail-fast: false
      matrix:
        stage: [check, short, sim, long, node-20, mutants, node-26, node-22]
    steps:
      - uses: actions/checkout@v5
        with:
          # The tests build the releases from their commits.
          fetch-depth: 0
      - run: git config --system --add safe.directory '*'
      - run: .ci/run ${{ matrix.stage }}

  containers:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 24
      - run: .ci/run containers

  macos:
    runs-on: macos-15
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 24
      - run: npm ci
      - run: npm test

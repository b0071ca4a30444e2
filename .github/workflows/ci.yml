# Every change gets the gate of .ci/run, and the short tests on macOS. All stages run nightly.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  linux:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    env:
      ALL: ${{ github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' }}
    # The stages install Debian's packages, and the tests make network namespaces and mount small disks.
    container:
      image: node:26-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          # The tests build the releases from their commits.
          fetch-depth: 0
      - run: git config --system --add safe.directory '*'
      - if: env.ALL != 'true'
        run: .ci/run
      # The programs that judge the S3 and etcd APIs come from conda-forge.
      - if: env.ALL == 'true'
        uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-version: 2.9.0-0
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - if: env.ALL == 'true'
        run: .ci/run --all

  # The container of the job above has no Docker client, so it skips this stage.
  containers:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: .ci/run containers

  macos:
    runs-on: macos-15
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: npm ci
      - run: npm test

# Attaches the archives and the npm package to a release when it is published.
name: Release

on:
  release:
    types: [published]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - name: Check that the tag names this version
        run: test "${GITHUB_REF_NAME#v}" = "$(node -p 'require("./package.json").version')"
      - run: npm ci
      - run: npm run archives
      - name: Try the archive
        run: sh archives/install.sh archives/*-linux-x64.tar.gz --prefix "$RUNNER_TEMP/trial"
      - run: npm pack --pack-destination archives && cd archives && sha256sum -- *.tgz >>SHA256SUMS
      - uses: actions/upload-artifact@v4
        with:
          name: archives
          path: archives/
          compression-level: 0

  # Only this job may write, and it runs no code of the dependencies.
  attach:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: archives
      - run: sha256sum --check SHA256SUMS && gh release upload "$GITHUB_REF_NAME" ./* --clobber
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}

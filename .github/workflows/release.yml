# Publishes the files of `make release` for a tag such as v1.2.3 or v1.2.3-rc.1. `make test-deploy SUITE=full` checks this file.
name: release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yml

  release:
    needs: test
    permissions:
      contents: write
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    env:
      TAG: ${{ github.ref_name }}
    steps:
      - uses: actions/checkout@v5
        with:
          ref: ${{ github.ref }} # keeps the tag's message
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          check-latest: true
          cache: false
      - run: make release VERSION="$TAG"
      - run: deploy/publish.sh "$TAG" dist
        env:
          GH_TOKEN: ${{ github.token }}

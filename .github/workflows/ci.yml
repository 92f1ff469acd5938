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
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 75
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          fetch-depth: 0 # with tags: tests build the released clients

      # The gate needs root on Debian: it installs packages.
      # It starts a dockerd of its own, which needs the privileges, the host's cgroups, and a /tmp that is no overlay.
      # --init reaps the processes that tests orphan.
      - name: Run .ci/run in Debian, with the Go release that the newest dependencies need
        run: |
          release=$(sed -En 's/^go ([0-9]+\.[0-9]+).*/\1/p' test/interop/go.mod)
          docker run --rm --init --privileged --cgroupns host --volume /tmp \
            --volume "$PWD:/src" --workdir /src "golang:$release-bookworm" .ci/run

  oldest-go:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          fetch-depth: 0

      # GOTOOLCHAIN lets a test build an earlier release, whose go.mod names a newer Go.
      - name: Run the quick tests of the importable modules, with the Go release of go.mod
        run: |
          release=$(sed -En 's/^go ([0-9]+\.[0-9]+).*/\1/p' go.mod)
          docker run --rm --init --env GOTOOLCHAIN=auto --volume "$PWD:/src" --workdir /src "golang:$release-bookworm" bash -ec '
            git config --global safe.directory /src
            make test
            for file in otelredlock/go.mod plugs/*/go.mod; do go -C "${file%/go.mod}" test ./...; done'

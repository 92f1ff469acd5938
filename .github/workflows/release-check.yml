name: Release check

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  release-check:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          fetch-depth: 0 # with tags: tests build the released clients

      # ci.yml explains the container's options.
      - name: Run make release-check with its nightly parts, in Debian, with the Go release that the newest dependencies need
        run: |
          release=$(sed -En 's/^go ([0-9]+\.[0-9]+).*/\1/p' test/interop/go.mod)
          docker run --rm --init --privileged --cgroupns host --volume /tmp \
            --volume "$PWD:/src" --workdir /src "golang:$release-bookworm" .ci/run release-check NIGHTLY=1 SEEDS=500 "FIRSTSEED=$((GITHUB_RUN_NUMBER * 10000))"

name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  run:
    name: ${{ matrix.part }}
    strategy:
      fail-fast: false
      matrix:
        part: [lints, tests, external]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Install the toolchain of rust-toolchain.toml
        run: rustup toolchain install
      - name: Provide Compose as docker-compose
        run: |
          printf '#!/bin/sh\nexec docker compose "$@"\n' | sudo install /dev/stdin /usr/local/bin/docker-compose
      # As root with CI=true, a skipped check fails the job.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" IPAM_TESTS_FULL=1 .ci/run ${{ matrix.part }}

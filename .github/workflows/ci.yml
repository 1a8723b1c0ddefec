name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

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
          # The upgrade tests build the previous release from its commit.
          fetch-depth: 0
      - uses: ./.github/actions/setup
      # As root with CI=true, a skipped check fails the job.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" IPAM_TESTS_FULL=1 .ci/run ${{ matrix.part }}

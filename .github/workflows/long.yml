name: Long checks

on:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          # The upgrade tests build earlier releases from their commits.
          fetch-depth: 0
      - name: Free disk space for the builds
        run: sudo rm -rf /usr/local/lib/android /usr/local/.ghcup /usr/share/dotnet /opt/hostedtoolcache/CodeQL
      - uses: ./.github/actions/setup
      # The runner has cgroup v2, so the suites with kubelets are listed as skipped.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/long

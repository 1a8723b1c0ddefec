name: Release

# A manual run tests, builds and checks the files, and publishes nothing. CONTRIBUTING.md lists the secrets.
on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

env:
  REPOSITORY_URL: ${{ github.server_url }}/${{ github.repository }}

defaults:
  run:
    shell: bash

jobs:
  version:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Check that the tag is the version in the sources
        if: github.event_name == 'push'
        run: |
          version=${GITHUB_REF_NAME#v}
          grep -Fx "version = \"$version\"" Cargo.toml
          grep -Fx "appVersion: $version" deploy/helm/ipamd/Chart.yaml
          awk -v version="$version" '$1 == "##" && $2 == version' CHANGELOG.md | grep -vi unreleased ||
            { echo "::error::CHANGELOG.md has no heading for $version, or calls it unreleased"; exit 1; }

  tests:
    needs: version
    uses: ./.github/workflows/ci.yml

  linux:
    needs: version
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: rustup toolchain install
      - run: sudo apt-get update && sudo apt-get install --yes musl-tools file unzip
      - run: deploy/release "$RUNNER_TEMP/release"
        env:
          DEBFULLNAME: ${{ vars.DEBFULLNAME || github.repository_owner }}
          DEBEMAIL: ${{ vars.DEBEMAIL || format('{0}@users.noreply.github.com', github.repository_owner) }}
      - run: .ci/release-binaries "$RUNNER_TEMP/release"
      - run: .ci/release-packages "$RUNNER_TEMP/release"
        if: runner.arch == 'X64'
      - name: Leave the files that both architectures share to the other job
        run: rm "$RUNNER_TEMP"/release/{ipamd-ipam-*,*SHA256SUMS,*_manifest.json}
        if: runner.arch != 'X64'
      - uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.runner }}
          path: ${{ runner.temp }}/release

  macos:
    needs: version
    runs-on: macos-15
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - run: deploy/packaging/macos "$RUNNER_TEMP/release"
      - run: target/aarch64-apple-darwin/dist/ipamctl --version
      - uses: actions/upload-artifact@v6
        with:
          name: macos
          path: ${{ runner.temp }}/release

  publish:
    if: github.event_name == 'push'
    needs: [tests, linux, macos]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v7
        with:
          path: ${{ runner.temp }}/release
          merge-multiple: true
      - name: Push the image and the chart, and create the release
        env:
          GH_TOKEN: ${{ github.token }}
          GPG_PRIVATE_KEY: ${{ secrets.GPG_PRIVATE_KEY }}
          GPG_PASSPHRASE: ${{ secrets.GPG_PASSPHRASE }}
        run: |
          version=${GITHUB_REF_NAME#v} image=ghcr.io/${GITHUB_REPOSITORY,,}
          [[ -n $GPG_PRIVATE_KEY ]] || echo "::warning::The provider's sums are not signed: GPG_PRIVATE_KEY is not set"
          buildah login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          deploy/packaging/push "$RUNNER_TEMP/release" "$image"
          {
            echo "The image is \`$image:$version\`, and the chart \`oci://$image/charts/ipamd\`."
            awk -v version="$version" '/^## / { keep = ($2 == version); next } keep' CHANGELOG.md |
              sed "s#](docs/#]($REPOSITORY_URL/blob/$GITHUB_REF_NAME/docs/#g"
          } | gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file - "$RUNNER_TEMP"/release/*

  # These two cannot be undone, so they come last. Each is a job, so that it can be run again alone.
  galaxy:
    needs: publish
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: ubuntu-24.04
      - env:
          GALAXY_TOKEN: ${{ secrets.GALAXY_TOKEN }}
        run: |
          [[ -n $GALAXY_TOKEN ]] || { echo "::warning::The collection is not uploaded: GALAXY_TOKEN is not set"; exit; }
          ansible-galaxy collection publish --token "$GALAXY_TOKEN" ipamd-ipam-*.tar.gz

  crates:
    needs: publish
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - env:
          CARGO_REGISTRY_TOKEN: ${{ secrets.CARGO_REGISTRY_TOKEN }}
        run: |
          [[ -n $CARGO_REGISTRY_TOKEN ]] || { echo "::warning::The crates are not uploaded: CARGO_REGISTRY_TOKEN is not set"; exit; }
          sed -i "/^\[package\]/a repository = \"$REPOSITORY_URL\"" {types,allocator,api,client}/Cargo.toml
          for crate in ipam-types ipam-api ipam-client; do
            # An earlier run may have uploaded it. Without --registry, Cargo would find the workspace's own crate.
            cargo info --quiet --registry crates-io "$crate@${GITHUB_REF_NAME#v}" ||
              cargo publish --locked --allow-dirty --no-verify --package "$crate"
          done

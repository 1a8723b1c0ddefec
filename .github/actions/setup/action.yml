name: Set up the checks
description: Installs the tools that .ci/run and .ci/long do not install themselves

runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
    - name: Install the toolchain of rust-toolchain.toml
      shell: bash
      run: rustup toolchain install
    - name: Provide Compose as docker-compose
      shell: bash
      run: |
        printf '#!/bin/sh\nexec docker compose "$@"\n' | sudo install /dev/stdin /usr/local/bin/docker-compose

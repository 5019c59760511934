name: campaigns

on:
  schedule:
    - cron: "43 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  campaign:
    strategy:
      fail-fast: false
      matrix:
        name: [health, simulation, upgrade]
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    container:
      # The same as in check.yml.
      image: rust:1.95.0-bookworm
      options: --privileged --init --tmpfs /dev/shm:exec,size=8g
    env:
      RUSTUP_TOOLCHAIN: 1.95.0
      # Run N starts at seed N * 100,000, so each run has new seeds, and a rerun has the same ones.
      SIM_FIRST_SEED: ${{ github.run_number }}00000
      SIM_DIVISOR: 4
      # For `health`. The image has no Go to build etcd 3.7.
      ETCD_RELEASES: "3.5"
    steps:
      - uses: actions/checkout@v5
        with:
          # `upgrade` builds the previous release from the history.
          fetch-depth: 0
          persist-credentials: false
      # Another user owns the checkout, which `upgrade` reads and clones.
      - run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          git config --global --add safe.directory "$GITHUB_WORKSPACE/.git"
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.name }}
      - run: bin/campaign ${{ matrix.name }}

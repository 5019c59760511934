name: check

on:
  push:
    branches: [main]
  pull_request:
  # Advisories appear without a commit.
  schedule:
    - cron: "17 5 * * 1"

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  check:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      # The tests need Debian's packages, and the right to create namespaces.
      # The version is `rust-version` of Cargo.toml.
      image: rust:1.100.1-bookworm
      options: --privileged --init --tmpfs /dev/shm:exec,size=8g
    env:
      RUSTUP_TOOLCHAIN: 1.100.1
    steps:
      - uses: actions/checkout@v5
      - run: rustup component add clippy rustfmt
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      # It keeps the downloaded and the compiled dependencies, but none of our own crates.
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ hashFiles('.ci/simulators.toml') }}
          save-if: ${{ github.ref == 'refs/heads/main' }}
          cache-on-failure: true
      - run: bin/check

  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v5
      - uses: EmbarkStudios/cargo-deny-action@v2
        with:
          # The action's image lacks the channel that rust-toolchain.toml selects.
          rust-version: stable

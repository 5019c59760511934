name: campaigns

on:
  schedule:
    - cron: "43 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # bin/check only compares checksums, which cannot show that a newer generator writes other code.
  generated:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: crates/etcd-proto/generate.sh
      - run: git diff --exit-code

  campaign:
    strategy:
      fail-fast: false
      matrix:
        # tests/campaigns/lib/test_nightly.py requires a campaign here for each ignored test.
        name: [cgroup-v2, fairness, feature-costs, health, instructions, leader-loss, names, ordinary-events, repeat, robustness, simulation, training, undo, upgrade, way-back]
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    container:
      # The same as in check.yml.
      image: rust:1.100.1-bookworm
      options: --privileged --init --tmpfs /dev/shm:exec,size=8g
    env:
      RUSTUP_TOOLCHAIN: 1.100.1
      # Run N starts at seed N * 100,000, so each run has new seeds, and a rerun has the same ones.
      SIM_FIRST_SEED: ${{ github.run_number }}00000
      SIM_DIVISOR: 4
      # The job of `health` has no Go to build etcd 3.7.
      ETCD_RELEASES: ${{ matrix.name == 'way-back' && '3.5 3.7' || '3.5' }}
    steps:
      - uses: actions/checkout@v5
        with:
          # `robustness` and `upgrade` build the previous release from the history.
          fetch-depth: 0
          persist-credentials: false
      # Another user owns the checkout, which they read and clone.
      - run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          git config --global --add safe.directory "$GITHUB_WORKSPACE/.git"
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.name }}
      - if: matrix.name == 'robustness' || matrix.name == 'feature-costs' || matrix.name == 'ordinary-events' || matrix.name == 'way-back'
        uses: actions/setup-go@v6
        with:
          go-version-file: tests/campaigns/robustness/go.mod
          cache-dependency-path: tests/campaigns/robustness/go.sum
      # It builds the tests with clippy, as bin/check does.
      - if: matrix.name == 'repeat'
        run: rustup component add clippy
      # Its goals are those of the optimized build.
      - if: matrix.name == 'feature-costs'
        run: |
          rustup component add llvm-tools
          bin/optimize
          echo "GRYADKA_BIN=$GITHUB_WORKSPACE/target/optimized/bin" >>"$GITHUB_ENV"
      # It downloads its guest's packages.
      - if: matrix.name == 'cgroup-v2'
        run: apt-get update
      - run: bin/campaign ${{ matrix.name }}
      - if: failure() && matrix.name == 'repeat'
        uses: actions/upload-artifact@v6
        with:
          name: repeat
          path: target/repeat
      - if: failure() && matrix.name == 'ordinary-events'
        uses: actions/upload-artifact@v6
        with:
          name: ordinary-events
          path: /tmp/campaign-*/**/*.log
      - if: failure() && matrix.name == 'robustness'
        uses: actions/upload-artifact@v6
        with:
          name: robustness
          path: |
            /tmp/robustness-*/*/*.json
            /tmp/robustness-*/*/*.log

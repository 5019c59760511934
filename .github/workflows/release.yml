# Builds and publishes a release. The steps are in .ci/release, which also runs outside GitHub.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

# A run that is cancelled while it publishes would leave half a release.
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: false

jobs:
  build:
    strategy:
      matrix:
        include:
          - {architecture: amd64, runner: ubuntu-24.04}
          - {architecture: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    container:
      # The programs must link against the C library of the image's base, which is Debian 12.
      # The version is `rust-version` of Cargo.toml.
      image: rust:1.100.1-bookworm
      # buildah and the tests need the right to mount and to create namespaces.
      options: --privileged --init --tmpfs /dev/shm:exec,size=8g
    env:
      RUSTUP_TOOLCHAIN: 1.100.1
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      # Another user owns the checkout, so git would not tell .ci/release the commit.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/release check "$GITHUB_REF_NAME"
      - run: rustup component add llvm-tools
      # Unlike `.ci/release programs` alone, this never falls back to a plain build.
      - run: bin/optimize --zookeeper && GRYADKA_BIN=target/optimized/bin .ci/release programs
      - run: .ci/release test
      - run: .ci/release package
      - run: .ci/release image
      - uses: actions/upload-artifact@v6
        with:
          name: dist-${{ matrix.architecture }}
          path: target/dist
          if-no-files-found: error
          overwrite: true
          compression-level: 0

  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      packages: write
    container:
      # It has the same buildah as the build jobs, and git for the checkout.
      image: rust:1.100.1-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v7
        with:
          pattern: dist-*
          merge-multiple: true
          path: target/dist
      - uses: azure/setup-helm@v5
        with:
          version: v4.2.0
      - run: .ci/release chart
      - run: .ci/release checksums
      # Nothing is public before this step, and the image comes before the chart that names it.
      - run: .ci/release push
        env:
          RELEASE_LOGIN: ${{ github.actor }}:${{ github.token }}
      - run: .ci/release publish "$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}

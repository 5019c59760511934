# shellcheck shell=bash
# How the tests are built and run. bin/check and the campaign `repeat` source this file after
# bin/lib.sh, so that they share one build.

export CARGO_TERM_COLOR=never

# Each Rust release has new lints, so the check uses the oldest one that Cargo.toml supports.
pinned=$(sed -n 's/^rust-version = "\(.*\)"$/\1/p' "${root:?}/Cargo.toml")
if [[ $(rustc --version) != "rustc $pinned."* ]]; then
  if installed=$(rustup toolchain list | grep -om1 "^${pinned}[.-][^ ]*"); then
    export RUSTUP_TOOLCHAIN=$installed
  else
    echo "warning: the lints are meant for Rust $pinned: rustup toolchain install $pinned" >&2
  fi
fi

# The process tests run the release programs. The tests themselves are a debug build, which is much
# quicker to compile.
# shellcheck disable=SC2034 # The scripts that source this file use it.
release_programs=$(absolute "${CARGO_TARGET_DIR:-target}")/release
build_programs() {
  cargo build --release --locked
}

# Prints how many process tests run at once. They mostly wait, so several run per core.
test_threads() {
  echo $((3 * $(nproc)))
}

# Prints the setting of cargo that adds each test's elapsed time to the output.
timed_runner() {
  echo "target.'cfg(all())'.runner = ['$root/.ci/timed']"
}

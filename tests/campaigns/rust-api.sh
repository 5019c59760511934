#!/usr/bin/env bash
# cargo-semver-checks compares the Rust API with that of every release since f643916
#
#   bin/campaign rust-api
#
# It accepts only the enum variants that docs/history/older-releases.md lists. Unless
# cargo-semver-checks is on the PATH, the first run compiles it. Everything is kept in RUST_API_DIR
# (target/rust-api).
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
cd "$root"
work=$(absolute "${RUST_API_DIR:-target/rust-api}")
mkdir -p "$work"

# document SOURCE NAME: writes rustdoc's JSON for each library to $work/json-NAME.
document() {
  rm -rf "$work/target/doc" "$work/json-$2"
  # Cargo takes the crates of another checkout with the same version for up to date.
  cargo clean --quiet --locked --workspace --manifest-path "$1/Cargo.toml" \
    --target-dir "$work/target"
  RUSTDOC=$campaigns/rust_api/rustdoc-json.sh cargo doc --quiet --locked --workspace --exclude sim --lib \
    --no-deps --manifest-path "$1/Cargo.toml" --target-dir "$work/target"
  mv "$work/target/doc" "$work/json-$2"
}

PATH=$PATH:$work/bin
command -v cargo-semver-checks >/dev/null ||
  cargo install --locked --root "$work" cargo-semver-checks@0.51.0

for release in f643916 0b5c327 ac5bc9ee c28f14d8 16a23950 4fb07ad4 ee46409e 605c6664; do
  git cat-file -e "$release^{commit}" 2>/dev/null ||
    refuse "this clone lacks commit $release: git fetch --unshallow"
  mkdir -p "$work/src-$release"
  git archive "$release" | tar -x -C "$work/src-$release"
  document "$work/src-$release" "$release"
done
document "$root" current
"$python" -B "$campaigns/rust_api/compare.py" "$work" docs/history/older-releases.md

#!/usr/bin/env bash
# rolling upgrade from the previous release, rollback and upgrade finish, under load
#
#   bin/campaign upgrade
#
# It builds the release before from git. GRYADKA_BEFORE names a directory in which its
# programs are already.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/../../bin/lib.sh"

former=f643916

help_if_asked "$@"
cd "$root"
if [[ -z ${GRYADKA_BEFORE:-} ]]; then
  source=$root/target/before
  git cat-file -e "$former^{commit}" 2>/dev/null ||
    refuse "this clone lacks commit $former: git fetch --unshallow"
  [[ -e $source/.git ]] || git clone --quiet --no-checkout . "$source"
  git -C "$source" fetch --quiet
  git -C "$source" checkout --quiet "$former"
  cargo build --release --bin gryadka --manifest-path "$source/Cargo.toml" \
    --target-dir "$source/target"
  GRYADKA_BEFORE=$source/target/release
fi
GRYADKA_BEFORE=$(absolute "$GRYADKA_BEFORE")
export GRYADKA_BEFORE CAMPAIGN=1
cargo test --release --test it -- upgrade:: --include-ignored --nocapture --test-threads 1

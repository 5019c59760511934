#!/usr/bin/env bash
# coverage-guided fuzzing of nine parsers, ten minutes each
#
#   bin/campaign fuzz [SECONDS [TARGET...]]
#
# Targets: portions, batches, recovery, snapshots, backups, archives, forms, etcd, redis.
# One runs per core.
# Corpora, logs and failing inputs stay in target/fuzz. To replay an input:
#
#   FUZZ_TARGET=forms target/debug/examples/fuzz target/fuzz/forms-crash-HASH
#
# Examples:
#
#   bin/campaign fuzz 10 forms backups
set -euo pipefail
# shellcheck source=bin/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../../bin/lib.sh"
source "$root/bin/packages.sh"

help_if_asked "${1:-}"
all=(portions batches recovery snapshots backups archives forms etcd redis)
seconds=${1:-600}
targets=("${@:2}")
((${#targets[@]})) || targets=("${all[@]}")
[[ $seconds =~ ^[1-9][0-9]*$ ]] || refuse "\"$seconds\" is not a number of seconds"
for target in "${targets[@]}"; do
  [[ " ${all[*]} " == *" $target "* ]] || refuse "unknown target \"$target\"; use ${all[*]}"
done

cd "$root"
install_packages c++:g++
# libFuzzer itself scans every counter after each input, so it must be optimized.
RUSTC_WORKSPACE_WRAPPER=$root/tests/fuzz/instrument.sh \
  cargo build --example fuzz --features fuzz --config profile.dev.package.libfuzzer-sys.opt-level=2
build=${CARGO_TARGET_DIR:-target}
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

fuzz() {
  local corpus=$build/fuzz/$1 result=clean verdict=holds progress
  mkdir -p "$corpus"
  if ! TMPDIR=$scratch FUZZ_TARGET=$1 FUZZ_CORPUS=$corpus "$build/debug/examples/fuzz" "$corpus" \
    -max_total_time="$seconds" -max_len=40000 -timeout=90 -artifact_prefix="$corpus-" \
    2>"$corpus.log"; then
    tail -n 20 "$corpus.log"
    result=failed verdict=MISSED
    touch "$scratch/failed"
  fi
  progress=$(sed -nE 's/^#([0-9]+).* cov: ([0-9]+).*/\1 inputs, \2 edges/p' "$corpus.log" | tail -1)
  printf 'figure\tfuzz %s, %s s\t%s: %s\tclean\t%s\n' "$1" "$seconds" "$result" "$progress" $verdict
}

for target in "${targets[@]}"; do
  (($(jobs -rp | wc -l) < $(nproc))) || wait -n
  fuzz "$target" &
done
wait
[[ ! -e $scratch/failed ]]

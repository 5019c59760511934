#!/usr/bin/env bash
# Regenerates generated/ from proto/, and records the checksums of both in SHA256SUMS. The code is
# checked in, so that a build needs no protobuf compiler.
#
#   crates/etcd-proto/generate.sh            regenerates; the nightly workflow expects no change
#   crates/etcd-proto/generate.sh --check    only compares the checksums, as bin/check does
set -euo pipefail
# shellcheck source=bin/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../../bin/lib.sh"

read_arguments 0 0 --check -- "$@"
cd "$root/crates/etcd-proto"

checksums() {
  find examples generated proto -type f -not -name '.*' | LC_ALL=C sort | xargs sha256sum
}

if [[ -z ${given[--check]:-} ]]; then
  cargo run --locked --features generator --example generate
  checksums >SHA256SUMS
elif ! checksums | diff SHA256SUMS -; then
  echo "generated/ is out of date; run crates/etcd-proto/generate.sh" >&2
  exit 1
fi

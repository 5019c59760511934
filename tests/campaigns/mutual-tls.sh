#!/usr/bin/env bash
# rates of gryadka-etcd and etcd 3.7 with an ordinary gRPC client, and mutual TLS on every connection
#
#   bin/campaign mutual-tls
#
# Both run as three members with the same flags, and a second gryadka-etcd cluster without TLS shows
# its cost. examples/v3_load.rs loads the leader for 3 s a run, in five alternating rounds. V3_LOAD
# names that program instead of building it.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
provide_etcds 3.7
export ETCD_BIN=${etcds[0]}
if [[ -z ${V3_LOAD:-} ]]; then
  cargo build --release --example v3_load --manifest-path "$root/Cargo.toml"
  V3_LOAD=$root/target/release/examples/v3_load
fi
run_isolated speed/mutual_tls.py "$(absolute "$V3_LOAD")"

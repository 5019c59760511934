#!/usr/bin/env bash
# the guides' commands switch three hosts from etcd 3.5 and 3.7 and back, under real systemd
#
#   bin/campaign round-trip [--keys 1000000] [--fault late|down|full]
#
# The cluster has TLS, users and 20,000 keys of 256 bytes, unless --keys says otherwise. Clients of
# etcd's Go library write, watch, and hold locks with a TTL of 5 s. No write or event may be lost. The
# writer's longest gap should be at most 2.5 s in each direction, without a lost lock. From a million
# keys on, the goals are 6 s to gryadka and 10 s back. The rehearsal's estimate should be within a
# factor of two.
#
# --fault makes one host switch 3 s late, be down, or lack the disk space to convert. The campaign
# then judges no time. ETCD_RELEASES=3.7 chooses a release. It has the needs of `bin/campaign
# real-hosts`, and needs Go 1.27.
#
# Examples:
#
#   bin/campaign round-trip --fault down
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
"$campaigns/hosts/real-node.sh" check
provide_etcds 3.5 3.7
client=$root/target/v3-workers/steady
CGO_ENABLED=0 build_go "$campaigns/etcd_api/v3_workers/go/steady" "$client"
GRYADKA_BIN=$(dirname "$(binary gryadka)") LAB_CORES=$(nproc) \
  exec "$python" -u -m hosts.round_trip "$client" "${etcds[@]}" "$@"

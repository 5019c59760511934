#!/usr/bin/env bash
# Both protocols and etcd on links with random delay, loss and bandwidth
#
#   bin/campaign links [--rounds 100] [--first 0] [--jobs 6] [--kinds etcd,raft,caspaxos]
#   bin/campaign links --scenes [NAME...]
#
# A round's number is its seed, and odd rounds use IPv6 and TLS. The scenes measure fixed set-ups:
# reads, large-values, rivals, standby and handshakes. Our checker and Porcupine both judge each
# history. It needs /dev/net/tun and Go 1.26.
#
# Values have up to 1 MiB. Every member must catch up, and CASPaxos's longest catch-up should be within
# twice Raft's.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
fetch_etcd_35
build_go "$campaigns/links/porcupine" "$root/target/porcupine"
run_isolated links/rounds.py "$root/target/porcupine" "$@"

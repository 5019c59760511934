#!/usr/bin/env bash
# Clients of other members see no error while leaders fail, or while all hosts are replaced in turn
#
#   bin/campaign members [--parts kills resets raft-hosts caspaxos-hosts] [--rounds 50]
#
# kills and resets: gRPC clients put, read, watch and renew through the followers, and never retry.
# The leader is killed, or its connections to the other members are reset.
#
# raft-hosts and caspaxos-hosts: each host is lost as soon as the replacement of the previous one
# passes /readyz. A CASPaxos node comes back empty at a new address, which its name gets later.
#
# Needs root or sudo.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
install_packages iptables:iptables
run_isolated members/leader_faults.py "$@"

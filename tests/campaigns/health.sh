#!/usr/bin/env bash
# Every probe of health, and the first alert, agree with whether a put works, beside etcd 3.7
#
#   bin/campaign health [--systems etcd gryadka-etcd raft caspaxos] [--states NAME...]
#                       [--jobs 4] [--settle 20]
#
# Each system gets a new cluster of three for each state. gryadka-etcd has the package's settings
# and, like etcd, a quota of 8 MiB. raft and caspaxos are clusters of `gryadka`.
#
#   all systems        healthy, one-down, no-quorum, isolated, full-disk-one, full-disk-all
#   etcd's flags       learner, full-quota, wrong-certificate
#   gryadka-etcd       quota-alarm (a full quota without the mode fit), low-quota
#   all but etcd       low-disk, full-memory-one, full-memory-all, repair, safety-copy
#
# For each state and its recovery, a table shows each member's put and get beside its probes. What
# takes over 3 s has failed. A table is final once two rounds agree and are right, or after --settle
# seconds. etcd is only shown. On our systems, the campaign fails if:
#
# - a probe is green while puts through that member fail, or red while puts and gets work, unless
#   MEANINGS in health/verdicts.py allows that;
# - a full cluster fails /livez, /readyz or /health?exclude=NOSPACE;
# - the metrics lack the state's cause, or still show a cause after the recovery;
# - a real Prometheus with the shipped rules would fire a wrong alert first, blames the quorum for a
#   lack of space, has no critical alert while all puts fail, or still has an alert after the
#   recovery. It does not wait for `for` clauses: pending alerts are ordered by when they would fire.
#
# Needs root or sudo, 2 GB of memory, and Go 1.27 to build etcd. ETCD_RELEASES=3.5 takes Debian's
# etcd and etcdctl instead.
#
# Examples:
#
#   bin/campaign health --systems etcd gryadka-etcd --states full-quota full-disk-one
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
# shellcheck source=bin/unpack.sh
source "$root/bin/unpack.sh"
install_packages iptables:iptables curl:curl openssl:openssl
provide_programs prometheus:prometheus
provide_etcds 3.7
ETCD_BIN=${etcds[-1]} run_isolated health/main.py "$(command -v prometheus)" "$@"

#!/usr/bin/env bash
# etcd's robustness traffic and validators on three members, under 12 kinds of faults
#
#   bin/campaign robustness [--rounds 48] [--jobs 2] [--seed N] [--first 0]
#
# A round starts three members of gryadka-etcd, runs one of etcd's four kinds of traffic, and injects
# three faults. The members run plain, with TLS, or mixed with the previous release. Every four
# rounds have all of these faults, in an order that the seed decides:
#
#   kill, kill-leader, kill-all   SIGKILL for a random member, the leader or all, and a restart
#   term, pause                   SIGTERM and a restart for the leader, or SIGSTOP and SIGCONT
#   isolate, deafen               a member loses all peer connections, or those that it accepted
#   move-leader, defragment       etcd's requests of those names
#   replace                       a member is removed, and an empty one is added at its address
#   wipe, corrupt                 a member restarts without its data or with a corrupt store, and
#                                 must repair itself
#
# The cluster must take 60 writes before each fault, and after the last one. The traffic is etcd's
# puts; its puts, deletes and leases; Kubernetes' updates; or Kubernetes' creations and deletions.
# Each kind includes watches and compactions, and follows etcd's profile of 100 requests per second.
# In a mixed cluster, one or two members have been upgraded. With TLS, the members authenticate each
# other. Clients only verify the server, because etcd's recording client cannot present a certificate.
#
# The driver derives the order of writes from revisions and watch events (robustness/order.go), and
# narrows the search with it (robustness/narrow.go). It is a violation if two writes report the same
# revision, or if no request explains an event. The order is unknown if no client saw some revision,
# or if both a delete and a revocation could have taken it. Linearizability is still checked then.
#
# etcd's validators check linearizability, watches and reads of past revisions. A round is
# inconclusive if the order is unknown, if the search takes over 30 s, or if a wait for the cluster
# takes over a minute. A slow machine therefore cannot cause a violation.
# In every fifth round, a lost watch event and a stale read are then planted in the history.
#
# The campaign fails if:
#
#   - a validator rejects a history, a member exits by itself, or a round cannot be run;
#   - more than a tenth of the rounds are inconclusive;
#   - a fault, a kind of traffic or a kind of cluster occurs only in inconclusive rounds;
#   - a planted fault passes the validators, or one of the two is never noticed.
#
# --jobs rounds run concurrently, each in its own network namespace. --first is the number of the
# first round, so `--seed S --first N --rounds 1` repeats the plan of a round, but not its timing.
# A round that does not pass leaves its history, logs and data in a temporary directory.
#
# It needs Go 1.27, and root or sudo. It builds the previous release from git, unless GRYADKA_BEFORE
# names a directory with its programs. docs/lab/long-runs.md#etcds-robustness-tests says what a pass shows.
#
# Examples:
#
#   bin/campaign robustness --rounds 200 --jobs 3
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
driver=$root/target/robustness/driver
install_packages nft:nftables
build_go "$campaigns/robustness" "$driver"
go -C "$campaigns/robustness" test .
build_previous_release
server=$(binary gryadka-etcd)
as_root=()
((EUID == 0)) || as_root=(sudo)
# No round outlives the driver, which is process 1 of its namespace.
exec "${as_root[@]}" unshare --pid --fork --kill-child \
  "$driver" --server "$server" --previous "$GRYADKA_BEFORE/gryadka-etcd" "$@"

#!/usr/bin/env bash
# Patroni on etcd, Raft and CASPaxos: failover time, and no failover when a store node fails
#
#   bin/campaign patroni [--stores etcd raft caspaxos] [--faults kill partition] [--failovers 3]
#                        [--apis v2 v3]
#
# Takes about five minutes per API. Needs root or sudo.
#
# Killing or partitioning any node of the store for 22 s must not make PostgreSQL fail over. Patroni has
# ttl 20, loop_wait 2 and retry_timeout 9, and PostgreSQL's fsync is off. To time a real failover, the
# primary is killed just after Patroni has renewed its lock. The result is the median time until the
# standby's first write.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
install_packages pg_ctlcluster:postgresql
fetch_etcd_35
install_python 'patroni[etcd]==4.1.5' psycopg2-binary
run_isolated applications/patroni_failover.py "$@"

#!/usr/bin/env bash
# Traefik, CoreDNS, SeaweedFS and go-zero beside etcd, through a leader kill and a rolling restart
#
#   bin/campaign applications [--applications traefik coredns seaweedfs go-zero] [--rounds 20]
#
# No application may have more errors on gryadka-etcd than on etcd 3.7. Each completes --rounds
# rounds before, during and after each fault. Takes about three minutes. Needs Go 1.26, and root or
# sudo. The first run needs micromamba, to install the programs from conda-forge into KUBE_PREFIX
# (default: ~/.cache/kube).
#
# The programs run unmodified on three members, without TLS or logins. Traefik follows each change of a
# route, CoreDNS resolves a name that was just written, SeaweedFS writes, reads, lists and deletes a file,
# and a go-zero subscriber sees an instance come and go. The leader is killed between two rounds, because
# a write in flight to a killed member can fail on either server.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
etcd=$(build_etcd 3.7)/etcd
install_from_conda traefik:traefik=3.7.1 coredns:coredns=1.8.4 weed:seaweedfs=4.18
build_go "$campaigns/applications/go-zero" "$root/target/go-zero"
run_isolated applications/errors.py "$etcd" "$kube_bin" "$root/target/go-zero" "$@"

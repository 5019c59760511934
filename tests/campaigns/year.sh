#!/usr/bin/env bash
# a year of unattended operation on real hosts, and a quarter of Redis locks
#
#   bin/campaign year [locks] [etcd] [--weeks N] [--daily N] [--batch N] [--day-seconds S]
#                     [--disk-mib N] [--leaked-keys N]
#
# docs/lab/year.md has the method and the options. Plots, samples and journals go to target/year.
# It needs what `bin/campaign real-hosts` needs, five loop devices and Go 1.26.
#
# Examples:
#
#   bin/campaign year locks --weeks 52
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
"$campaigns/hosts/real-node.sh" check
build_go "$campaigns/year/client" "$root/target/year/client"
server=$(binary gryadka)
GRYADKA_BIN=$(dirname "$server") exec "$python" -u -m year.main "$@"

#!/usr/bin/env bash
# The instructions for one client's put and read stay within a tenth of the recorded counts
#
#   bin/campaign instructions [--record] [--profiles DIR] [--requests 50]
#
# callgrind counts them in one of three gryadka-etcd members; instructions/counts.py has the method.
# --record writes the counts to tests/campaigns/instructions/recorded.json.
# --profiles keeps a profile of each count in DIR, for callgrind_annotate.
# Needs root or sudo, valgrind and a C compiler.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
install_packages valgrind:valgrind cc:gcc
run_isolated instructions/counts.py "$@"

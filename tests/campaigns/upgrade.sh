#!/usr/bin/env bash
# rolling upgrade from the previous release, rollback and upgrade finish, under load
#
#   bin/campaign upgrade
#
# It builds the release before from git. GRYADKA_BEFORE names a directory in which its
# programs are already.
#
# On Raft and both CASPaxos stores, the history must be linearizable, and no request may fail. A Raft
# cluster of both releases must also survive leadership transfers, kills and snapshots.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
cd "$root"
build_previous_release
export GRYADKA_BEFORE CAMPAIGN=1
cargo test --release --test it -- upgrade:: --include-ignored --nocapture --test-threads 1

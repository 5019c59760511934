#!/usr/bin/env bash
# python-etcd3's own tests pass on etcd 3.5 and on gryadka-etcd
#
#   bin/campaign python-etcd3
#
# Takes a few minutes. Needs root or sudo.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

help_if_asked "$@"
install_packages pgrep:procps
fetch_etcd_35
# It fails with a current protobuf or tenacity, and only its source archive has the tests.
install_python etcd3==0.12.0 protobuf==3.20.3 tenacity==6.1.0 pytest==9.2.0 hypothesis==6.178.0 \
  mock==5.2.0
"$python" -m pip download --quiet --disable-pip-version-check --no-deps --no-binary :all: \
  --no-build-isolation --dest "$CAMPAIGN_VENV" etcd3==0.12.0
tar -xf "$CAMPAIGN_VENV/etcd3-0.12.0.tar.gz" -C "$CAMPAIGN_VENV"
run_isolated etcd_api/python_etcd3.py "$(absolute "$CAMPAIGN_VENV")/etcd3-0.12.0"

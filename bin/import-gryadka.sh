#!/usr/bin/env bash
# Import keys from the JavaScript Gryadka into a running cluster:
#
#   bin/import-gryadka.sh CONFIG HOST:PORT... [--quorum N] [--dry-run]
#
# CONFIG is the cluster file; each HOST:PORT is the Redis server of a source
# acceptor. List all of them, and stop the source proposers first. Each key gets
# the value with the highest ballot in a majority. Existing keys are never
# overwritten, so the import is safe to repeat. See --help for details.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

if [[ ${1:-} != -* ]]; then
  set -- --cluster "$@"
fi
exec "$(binary gryadkactl)" import "$@"

# shellcheck shell=bash
# Passes the release's settings to `gryadkactl chart`, which makes all decisions.
set -euo pipefail

files=$(dirname "${BASH_SOURCE[0]}")
# shellcheck source=/dev/null
source "$files/settings.sh"
# An init container puts it there if the members' image is not that of the hooks.
PATH=/tmp/tools:$PATH

fail() {
  echo "error: $*"
  exit 1
}

chart() {
  exec gryadkactl chart --name="${NAME:?}" --namespace="${NAMESPACE:?}" --protocol="${PROTOCOL:?}" \
    --scheme="${SCHEME:?}" --replicas="${REPLICAS:?}" --restores="${RESTORES:?}" \
    --forgets-users="${FORGETS_USERS:-false}" --files="$files" --secrets=/etc/gryadka \
    --volume=/var/lib/gryadka --scratch=/tmp/ "$@"
}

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

# Images up to release 0.5.0 lack the command. Their pods get these scripts before they are replaced.
has_chart_command() { gryadkactl chart --help &>/dev/null; }

chart() {
  has_chart_command || fail "this needs the image of the chart's release; see hooks.tag"
  exec gryadkactl chart --name="${NAME:?}" --namespace="${NAMESPACE:?}" --protocol="${PROTOCOL:?}" \
    --scheme="${SCHEME:?}" --replicas="${REPLICAS:?}" --restores="${RESTORES:?}" \
    --forgets-users="${FORGETS_USERS:-false}" --files="$files" --secrets=/etc/gryadka \
    --volume=/var/lib/gryadka --scratch=/tmp/ "$@"
}

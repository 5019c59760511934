# shellcheck shell=bash disable=SC2034 # The other scripts read its variables.
# What all scripts share: the settings, the credentials, and the protocol's functions.
# A member is known by its pod's ordinal.
set -euo pipefail

chart=$(dirname "${BASH_SOURCE[0]}")
tls=/etc/gryadka/tls
passwords=/etc/gryadka/passwords
# shellcheck source=/dev/null
source "$chart/settings.sh"
: "${NAME:?}" "${NAMESPACE:?}" "${PROTOCOL:?}" "${SCHEME:?}" "${REPLICAS:?}"
# Whatever the values say now, a Raft pod that has not been replaced yet may require one.
sends_certificate=false
[[ $PROTOCOL-$SCHEME != raft-https ]] || sends_certificate=true
# It leads only to pods that are ready.
service=$SCHEME://$NAME-client.$NAMESPACE.svc:2379
# In a member's pod: the server's directory, and the file in which the server notes its cluster.
volume=/var/lib/gryadka
if [[ $PROTOCOL == raft ]]; then
  data=$volume/etcd record=$volume/etcd/member/gryadka/repair.json
else
  data=$volume/caspaxos record=$volume/caspaxos/repair.json
fi

say() { echo "$*" >&2; }

# It writes to standard output, which `within` does not hold back.
fail() {
  echo "error: $*"
  exit 1
}

host() { echo "$NAME-$1.$NAME.$NAMESPACE.svc"; }

# endpoints ORDINAL...: their client URLs, with commas.
endpoints() {
  local n
  for n; do echo "$SCHEME://$(host "$n"):2379"; done | paste -sd,
}

# among WORD LIST...
among() { [[ " ${*:2} " == *" $1 "* ]]; }

# without WORD LIST...: prints the rest of the list.
without() { printf '%s\n' "${@:2}" | grep -vxe "$1" -e '' || true; }

# within SECONDS COMMAND...: repeats a command until it succeeds. It shows the last error only.
within() {
  local end=$((SECONDS + $1)) errors=/tmp/errors-$BASHPID-${#FUNCNAME[@]}
  until "${@:2}" 2>"$errors"; do
    ((SECONDS < end)) || { cat "$errors" >&2 && return 1; }
    sleep 1
  done
}

# password USER: prints it without the newline that a file usually ends with.
password() {
  [[ -s $passwords/$1 ]] || { say "the Secret in auth.existingSecret has no key $1" && return 1; }
  printf %s "$(<"$passwords/$1")"
}

# ctl ARGUMENT...: runs gryadkactl as root, with the password in the key $root_key.
root_key=root
ctl() (
  [[ $SCHEME == http ]] || export GRYADKA_CACERT=$tls/ca.crt
  ! "$sends_certificate" || export GRYADKA_CERT=$tls/tls.crt GRYADKA_KEY=$tls/tls.key
  if [[ -d $passwords ]]; then
    GRYADKA_TOKEN=root:$(password "$root_key") || exit
    [[ $PROTOCOL == raft ]] || GRYADKA_TOKEN=${GRYADKA_TOKEN#root:}
    export GRYADKA_TOKEN GRYADKA_PLAINTEXT_TOKEN=1
  fi
  exec gryadkactl "$@"
)

# request TOKEN CURL_ARGUMENT...: calls a member. The token stays out of the process list.
request() {
  local options=(--silent --show-error --fail-with-body --noproxy '*' --connect-timeout 3 --max-time 20)
  [[ $SCHEME == http ]] || options+=(--cacert "$tls/ca.crt")
  ! "$sends_certificate" || options+=(--cert "$tls/tls.crt" --key "$tls/tls.key")
  curl "${options[@]}" --header @<([[ -z $1 ]] || echo "Authorization: $1") "${@:2}"
}

# are_healthy SECONDS ORDINAL...: waits until these members are ready and none is being repaired.
are_healthy() {
  local shown n
  (($# > 1)) || return 0
  shown=$(ctl status --wait "$1s" --endpoints "$(endpoints "${@:2}")" 2>&1) || { say "$shown" && return 1; }
  # Unlike `status`, this also fails while a Raft member's vote does not count.
  for n in "${@:2}"; do within "$1" request '' "$(endpoints "$n")/readyz" >/dev/null || return; done
}

# Each protocol's file defines these functions:
#
#   read_members       sets `members` from a quorum, and `joining` to those that are not yet whole
#   add_member N       and remove_member N; both can be repeated
#   finish_change N    completes or undoes an interrupted change, for N replicas
#   authorization      prints root's Authorization header
if [[ $PROTOCOL == raft ]]; then
  # shellcheck source=configs/chart/scripts/raft.sh
  source "$chart/raft.sh"
else
  # shellcheck source=configs/chart/scripts/caspaxos.sh
  source "$chart/caspaxos.sh"
fi

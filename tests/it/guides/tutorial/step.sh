# shellcheck shell=bash
# shellcheck disable=SC2162 # It reads a command as a shell would.
set +e
export ETCD_HEARTBEAT_INTERVAL=200 ETCD_ELECTION_TIMEOUT=2000 ETCD_BCRYPT_COST=4

mask() {
  sed -E 's/ +/ /g
    s/^(m[0-9] yes) (leader|follower) m[0-9] [0-9]+ [0-9]+ [0-9]+ [0-9ms]+ /\1 ROLE LEADER TERM INDEX LAG UP /
    s/[0-9.]+ [kMGT]B/SIZE/g
    s/for [0-9.]+ s/for TIME/
    s/[0-9-]+T[0-9:.]+[+-][0-9:]+/TIME/g
    s/TIME \([^)]*\)/TIME/
    s/on the disk of m[0-9]/on the disk of NODE/
    s/^token [0-9]+$/token TOKEN/
    s/^using (cluster [0-9a-f]+|a cluster whose ID is unknown) /using cluster ID /
    s/ [0-9]+\.[0-9]+\.[0-9]+$/ RELEASE/'
}

step() {
  # Without -r, a backslash continues the line.
  read command
  mapfile -t expected < <(mask)
  echo "\$ $command"
  if ((${#expected[@]} == 0)); then
    eval "$command" || exit 1
    return
  fi
  while true; do
    output=$(eval "$command" 2>&1)
    masked=$(mask <<<"$output")
    missing=
    for line in "${expected[@]}"; do
      grep -qxF -- "$line" <<<"$masked" || missing=$line
    done
    [[ -z $missing ]] && break
    ((SECONDS < 100)) || { echo "$output"; echo "missing: $missing"; exit 1; }
    sleep 0.1
  done
  echo "$output"
}

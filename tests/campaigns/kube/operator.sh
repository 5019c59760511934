#!/bin/bash
# Starts a server the way etcd's deployers start etcd, and operates it with etcd's own tools.
# Prints one line per check and "N of M" last. Exit 0: all pass; 1: some fail; 2: set-up failed.
#
#   ETCD_BIN=DIR operator.sh SERVER_BINARY
#
# ETCD_BIN   holds etcd, etcdctl and etcdutl of release 3.5 or later
# UTL        the program for `snapshot status` and `snapshot restore`, which gets etcdutl's
#            arguments (default: etcdutl). A server with its own format names its own tool here.
# BASE_PORT  first of 40 free ports on 127.0.0.1 and 127.0.0.2 (default 11800)
# KEEP=1     keeps the working directory with the logs

# Checks are called by name, `A && B || fail` is meant to fail for either, and ports are arithmetic.
# shellcheck disable=SC2317,SC2329,SC2015,SC2155
set -u
SERVER=$(command -v "${1:-}") && SERVER=$(realpath -s "$SERVER") || { echo "usage: $0 SERVER_BINARY"; exit 2; }
for tool in "${ETCD_BIN:-}"/etcd{,ctl,utl} curl jq openssl python3; do
  command -v "$tool" >/dev/null || { echo "set-up failed: $tool is missing"; exit 2; }
done
TOOLS=$(realpath "$ETCD_BIN"); UTL=${UTL:-$TOOLS/etcdutl}; BASE=${BASE_PORT:-11800}
unset "${!ETCD_@}" "${!ETCDCTL_@}" NOTIFY_SOCKET http_proxy https_proxy HTTP_PROXY HTTPS_PROXY
WORK=$(mktemp -d); cd "$WORK" || exit 2
declare -A PID; PASSED=0; TOTAL=0

stop() { # SIGNAL NAME...
  local signal=$1 name; shift
  for name; do
    [ -n "${PID[$name]:-}" ] || continue
    kill "-$signal" "${PID[$name]}"; wait "${PID[$name]}"; unset "PID[$name]"
  done 2>/dev/null
}
stop_all() { stop KILL "${!PID[@]}"; }
trap 'stop_all; cd /; if [ -n "${KEEP:-}" ]; then echo "logs in $WORK" >&2; else rm -rf "$WORK"; fi' EXIT
trap 'exit 2' INT TERM
start() { local name=$1; shift; stop KILL "$name"; "$@" >>"$name.log" 2>&1 </dev/null & PID[$name]=$!; }
alive() { [ -n "${PID[$1]:-}" ] && kill -0 "${PID[$1]}" 2>/dev/null; }
fail() { echo "$*"; return 1; }
why() { { grep -aE '^error|"level":"fatal"' "$1.log" || cat "$1.log"; } 2>/dev/null | tail -n 1; }
need() { local name; for name; do alive "$name" || fail "$name is not running: $(why "$name")" || return; done; }
within() { # SECONDS NAME COMMAND...: retries while that server runs
  local end=$((SECONDS + $1)) name=$2; shift 2
  until "$@" >try.out 2>&1; do
    need "$name" || return; ((SECONDS < end)) || fail "$(tail -n 1 try.out)" || return; sleep 0.3
  done
}
check() { # NAME: runs the function of that name
  TOTAL=$((TOTAL + 1))
  if "${1//-/_}" >check.out 2>&1; then PASSED=$((PASSED + 1)); echo "pass $1"
  else echo "FAIL $1: $(grep -a . check.out | tail -n 1 | cut -c1-200)"; fi
}

# Member N has a client, a peer and a metrics port.
client() { echo $((BASE + 3 * $1)); }; peer() { echo $((BASE + 3 * $1 + 1)); }; metrics() { echo $((BASE + 3 * $1 + 2)); }
TLS=(--cacert "$WORK/ca.crt" --cert "$WORK/apiserver.crt" --key "$WORK/apiserver.key")
etcdctl() { timeout 20 "$TOOLS/etcdctl" --dial-timeout 1s --command-timeout 4s "$@"; }
plain() { local n=$1; shift; etcdctl --endpoints "http://127.0.0.1:$(client "$n")" "$@"; }
secure() { local n=$1; shift; etcdctl --endpoints "https://127.0.0.1:$(client "$n")" "${TLS[@]}" "$@"; }
holds() { local via=$1 n=$2 key=$3 want=$4 got; shift 4; got=$($via "$n" "$@" get "$key" --print-value-only) && [ "$got" = "$want" ] || fail "$key is '$got', not '$want'"; }
status() { curl -s -m 12 -o /dev/null -w '%{http_code}' "$@"; }
probe() { local got; got=$(status "http://127.0.0.1:$(metrics "$1")$2"); [ "$got" = "$3" ] || fail "$2 on the metrics listener gave $got, not $3"; }
member_id() { # by peer port, in hexadecimal
  secure 1 member list | awk -F', ' -v url=":$(peer "$1")\$" '$4 ~ url { print $1 }'
}

authority() { openssl req -x509 -newkey rsa:2048 -nodes -keyout "$1.key" -out "$1.crt" -subj "/CN=$1" -days 2; }
certificate() { # FILE CA SUBJECT USAGES [NAMES]
  openssl req -newkey rsa:2048 -nodes -keyout "$1.key" -out "$1.csr" -subj "$3" &&
    openssl x509 -req -in "$1.csr" -CA "$2.crt" -CAkey "$2.key" -set_serial "$RANDOM$RANDOM" -days 2 -out "$1.crt" \
      -extfile <(printf 'basicConstraints=CA:FALSE\nextendedKeyUsage=%s\n%s\n' "$4" "${5:+subjectAltName=$5}")
}
HOSTS=DNS:localhost,IP:127.0.0.1,IP:127.0.0.2; BOTH=serverAuth,clientAuth
make_certificates() {
  authority ca && authority other-ca && authority peer-ca &&
    certificate apiserver ca /CN=kube-apiserver-etcd-client clientAuth &&
    certificate stranger other-ca /CN=kube-apiserver-etcd-client clientAuth &&
    certificate shared ca /CN=etcd-member-host1 $BOTH "DNS:host1,$HOSTS" &&
    certificate own-peer peer-ca /CN=etcd-peer $BOTH "$HOSTS" || return
  for n in 1 2 3; do for use in server peer; do certificate "cp$n-$use" ca "/CN=cp$n" $BOTH "DNS:cp$n,$HOSTS" || return; done; done
}
make_certificates >openssl.log 2>&1 || { echo "set-up failed: $(tail -n 1 openssl.log)"; exit 2; }

# ---- One member, configured by variables or a file ----

version_flag() { timeout 5 "$SERVER" --version | grep -E '^etcd Version: [0-9]+\.[0-9]+\.[0-9]+' || fail "no line 'etcd Version: X.Y.Z'"; }

variables() { # N NAME SCHEME
  local c="$3://127.0.0.1:$(client "$1")" p="$3://127.0.0.1:$(peer "$1")"
  VARIABLES=(ETCD_NAME="$2" ETCD_DATA_DIR="$WORK/$2.data" ETCD_LISTEN_CLIENT_URLS="$c" ETCD_ADVERTISE_CLIENT_URLS="$c"
    ETCD_LISTEN_PEER_URLS="$p" ETCD_INITIAL_ADVERTISE_PEER_URLS="$p" ETCD_INITIAL_CLUSTER="$2=$p")
}
debian_variables() {
  start systemd python3 -c '
import socket
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM); s.bind("notify")
while True: print(s.recv(4096).decode(), flush=True)'
  within 10 systemd test -S notify || return
  variables 0 debian http; start debian env "${VARIABLES[@]}" NOTIFY_SOCKET="$WORK/notify" "$SERVER"
  within 15 debian plain 0 put color green && [ -n "$(ls -A debian.data)" ]
}
systemd_ready() { need debian && within 5 debian grep -q READY=1 systemd.log || fail "no READY=1 on NOTIFY_SOCKET"; }
restart_keeps_data() { # and ignores bootstrap settings and variables that are no flags
  need debian || return; stop TERM debian; variables 0 debian http
  start debian env "${VARIABLES[@]}" ETCD_INITIAL_CLUSTER_STATE=existing ETCD_INITIAL_CLUSTER_TOKEN=changed \
    ETCD_ON_K8S=yes ETCD_ROOT_PASSWORD=unused ETCD_PORT=tcp://127.0.0.1:1 "$SERVER"
  within 15 debian holds plain 0 color green
}
kubespray_variables() { # one certificate for both listeners, which lacks the member's name
  stop_all; variables 4 etcd1 https
  start etcd1 env "${VARIABLES[@]}" ETCD_INITIAL_CLUSTER_STATE=new ETCD_INITIAL_CLUSTER_TOKEN=k8s_etcd ETCD_METRICS=basic \
    ETCD_ELECTION_TIMEOUT=5000 ETCD_HEARTBEAT_INTERVAL=250 ETCD_PROXY=off ETCD_AUTO_COMPACTION_RETENTION=8 \
    ETCD_SNAPSHOT_COUNT=100000 ETCD_QUOTA_BACKEND_BYTES=2147483648 ETCD_MAX_REQUEST_BYTES=1572864 ETCD_LOG_LEVEL=info \
    ETCD_MAX_SNAPSHOTS=5 ETCD_MAX_WALS=5 ETCD_{,PEER_}TRUSTED_CA_FILE="$WORK/ca.crt" ETCD_{,PEER_}CERT_FILE="$WORK/shared.crt" \
    ETCD_{,PEER_}KEY_FILE="$WORK/shared.key" ETCD_CLIENT_CERT_AUTH=true ETCD_PEER_CLIENT_CERT_AUTH=True \
    ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK=True ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL=5s "$SERVER"
  within 25 etcd1 secure 4 put color green
}
yaml_config_file() { # with separate authorities for clients and peers
  stop_all
  cat >etcd.yaml <<YAML
name: from-yaml
data-dir: $WORK/yaml.data
listen-client-urls: https://127.0.0.1:$(client 5)
advertise-client-urls: https://127.0.0.1:$(client 5)
listen-peer-urls: https://127.0.0.1:$(peer 5)
initial-advertise-peer-urls: https://127.0.0.1:$(peer 5)
initial-cluster: from-yaml=https://127.0.0.1:$(peer 5)
initial-cluster-state: new
initial-cluster-token: etcd-cluster
heartbeat-interval: 500
election-timeout: 5000
snapshot-count: 10000
quota-backend-bytes: 8589934592
auto-compaction-mode: periodic
auto-compaction-retention: 30m
enable-grpc-gateway: true
logger: zap
log-outputs: [stderr]
client-transport-security:
  cert-file: $WORK/shared.crt
  key-file: $WORK/shared.key
  trusted-ca-file: $WORK/ca.crt
  client-cert-auth: true
peer-transport-security:
  cert-file: $WORK/own-peer.crt
  key-file: $WORK/own-peer.key
  trusted-ca-file: $WORK/peer-ca.crt
  client-cert-auth: true
YAML
  start yaml "$SERVER" --config-file "$WORK/etcd.yaml"
  within 25 yaml secure 5 put color green && secure 5 member list | grep -w from-yaml
}

# ---- kubeadm's static pod, grown to three members ----

pod() { # N INITIAL_CLUSTER [FLAG...]
  local n=$1 cluster=$2; shift 2
  start "cp$n" "$SERVER" --name="cp$n" --data-dir="$WORK/cp$n.data" --initial-cluster="$cluster" \
    --listen-client-urls="https://127.0.0.1:$(client "$n"),https://127.0.0.2:$(client "$n")" \
    --advertise-client-urls="https://127.0.0.2:$(client "$n")" --listen-metrics-urls="http://127.0.0.1:$(metrics "$n")" \
    --listen-peer-urls="$(peer_url "$n")" --initial-advertise-peer-urls="$(peer_url "$n")" \
    --cert-file="$WORK/cp$n-server.crt" --key-file="$WORK/cp$n-server.key" --trusted-ca-file="$WORK/ca.crt" --client-cert-auth=true \
    --peer-cert-file="$WORK/cp$n-peer.crt" --peer-key-file="$WORK/cp$n-peer.key" --peer-trusted-ca-file="$WORK/ca.crt" \
    --peer-client-cert-auth=true --snapshot-count=10000 --experimental-initial-corrupt-check=true \
    --experimental-watch-progress-notify-interval=5s "$@"
}
peer_url() { echo "https://127.0.0.2:$(peer "$1")"; }
join() { # N [--learner]: starts the member with what `member add` printed
  local n=$1; shift
  within 20 cp1 secure 1 member add "cp$n" --peer-urls="$(peer_url "$n")" "$@" || return
  pod "$n" "$(sed -n 's/^ETCD_INITIAL_CLUSTER="\(.*\)"$/\1/p' try.out)" --initial-cluster-state=existing
}
voters() { [ "$(secure 1 member list | grep -c ', started, .*, false$')" = "$1" ] || fail "not $1 started voters"; }

kubeadm_flags() { stop_all; pod 1 "cp1=$(peer_url 1)"; within 15 cp1 secure 1 put color green; }
client_certificate_required() {
  need cp1 && holds secure 1 color green || return
  local at=(--endpoints "https://127.0.0.1:$(client 1)" --cacert ca.crt --command-timeout 2s)
  ! etcdctl "${at[@]}" get color || fail "a client without a certificate was served" || return
  ! etcdctl "${at[@]}" --cert stranger.crt --key stranger.key get color || fail "another authority's certificate was served"
}
server_certificate_as_client() { # as many backup jobs do
  need cp1 && etcdctl --endpoints "https://127.0.0.1:$(client 1)" --cacert ca.crt --cert cp1-server.crt --key cp1-server.key snapshot save job.db
}
two_listeners_one_advertised() {
  need cp1 && secure 1 endpoint health && etcdctl --endpoints "https://127.0.0.2:$(client 1)" "${TLS[@]}" endpoint health || return
  secure 1 member list | grep -F ", cp1, $(peer_url 1), https://127.0.0.2:$(client 1), " || fail "member list: $(secure 1 member list)"
}
version_and_health_routes() {
  need cp1 || return
  curl -s -m 5 "${TLS[@]}" "https://127.0.0.1:$(client 1)/version" | jq -e '.etcdserver | test("^3\\.[5-9]\\.")' &&
    curl -s -m 5 "${TLS[@]}" "https://127.0.0.1:$(client 1)/health" | jq -e '.health == "true"'
}
metrics_listener() { # plain HTTP, with the probes and without the keys
  need cp1 || return
  for path in /metrics /livez /readyz /health '/health?exclude=NOSPACE&serializable=true'; do probe 1 "$path" 200 || return; done
  [ "$(status -d '{"key":"Y29sb3I="}' "http://127.0.0.1:$(metrics 1)/v3/kv/range")" != 200 ] || fail "it serves keys"
}
renewed_certificate_without_signal() {
  need cp1 && certificate renewed ca /O=renewed/CN=cp1 $BOTH "DNS:cp1,$HOSTS" || return
  mv renewed.key cp1-server.key; mv renewed.crt cp1-server.crt
  shown() { timeout 5 openssl s_client -connect "127.0.0.1:$(client 1)" -cert apiserver.crt -key apiserver.key </dev/null 2>&1 |
    grep -a '^subject=.*renewed' || fail "the old certificate is still served"; }
  within 15 cp1 shown
}
member_add_learner_and_promote() {
  need cp1 && join 2 --learner && within 30 cp2 secure 1 member promote "$(member_id 2)" &&
    within 15 cp2 holds secure 2 color green && within 10 cp2 voters 2
}
member_add_voter() { need cp1 cp2 && join 3 && within 30 cp3 holds secure 3 color green && within 15 cp3 voters 3; }
endpoint_status_health_hashkv() {
  need cp1 cp2 cp3 && within 10 cp1 secure 1 endpoint health --cluster || return
  secure 1 endpoint status --cluster -w json | jq -e 'length == 3 and all(.Status.dbSize > 0 and .Status.leader > 0)' &&
    secure 1 endpoint hashkv --cluster -w json | jq -e 'map(.HashKV.hash) | length == 3 and (unique | length) == 1'
}
is_leader() { secure "$1" endpoint status -w json | jq -e '.[0].Status | .leader == .header.member_id'; }
move_leader() {
  need cp1 cp2 cp3 || return
  for n in 1 2 3; do
    is_leader $n || continue
    secure $n move-leader "$(member_id $((n % 3 + 1)))" && within 10 cp1 is_leader $((n % 3 + 1)); return
  done
  fail "no leader"
}
compact_defrag_alarm() {
  need cp1 && secure 1 compaction --physical "$(secure 1 put other 1 -w json | jq .header.revision)" &&
    secure 1 defrag --cluster && secure 1 alarm list && secure 1 alarm disarm && holds secure 1 color green
}
snapshot_save_and_status() {
  need cp1 && secure 1 snapshot save own.db || return
  timeout 20 "$UTL" snapshot status own.db -w json >status.json 2>status.err || fail "snapshot status: $(grep -a . status.err | head -n 1)" || return
  jq -e '.revision > 1 and .totalKey > 1' status.json
}
member_remove() { # the removed member exits
  need cp1 cp2 cp3 && within 20 cp1 secure 1 member remove "$(member_id 3)" || return
  gone() { ! alive cp3 || fail "the removed member still runs"; }
  within 20 cp1 gone && within 10 cp1 voters 2 && within 10 cp1 secure 1 put other 2
}
probes_without_quorum() { # not ready, but alive: the kubelet must not restart the survivor
  need cp1 cp2 || return; stop KILL cp2 cp3
  within 30 cp1 probe 1 /readyz 503 && probe 1 /livez 200 && probe 1 '/health?exclude=NOSPACE&serializable=true' 200
}
force_new_cluster() {
  need cp1 || return; stop_all; pod 1 "cp1=$(peer_url 1)" --force-new-cluster
  within 20 cp1 holds secure 1 color green && within 10 cp1 voters 1
}

# ---- Three members started together, without TLS ----

TRIO=$(for n in 6 7 8; do echo "m$n=http://127.0.0.1:$(peer $n)"; done | paste -sd,)
trio() { # DIRECTORY_PREFIX
  for n in 6 7 8; do
    start "m$n" "$SERVER" --name "m$n" --data-dir "$WORK/$1$n" --initial-cluster "$TRIO" --initial-cluster-token "$1" \
      --initial-cluster-state new --metrics extensive --auto-compaction-retention 1 \
      --listen-client-urls "http://127.0.0.1:$(client $n)" --advertise-client-urls "http://127.0.0.1:$(client $n)" \
      --listen-peer-urls "http://127.0.0.1:$(peer $n)" --initial-advertise-peer-urls "http://127.0.0.1:$(peer $n)"
  done
}
restored() { # FILE: restores it on each member, as in disaster recovery
  stop_all; [ -s "$1" ] || fail "no snapshot was saved" || return
  for n in 6 7 8; do
    timeout 30 "$UTL" snapshot restore "$1" --name "m$n" --data-dir "$WORK/$1$n" --initial-cluster "$TRIO" --initial-cluster-token "$1" \
      --initial-advertise-peer-urls "http://127.0.0.1:$(peer $n)" >restore.out 2>&1 ||
      fail "snapshot restore: $(grep -aE '^(Error|panic)' restore.out | head -n 1)" || return
  done
  trio "$1"; for n in 6 7 8; do within 20 "m$n" holds plain $n color green || return; done
}
exports() { # METRIC...
  need m6 && curl -s -m 5 "http://127.0.0.1:$(client 6)/metrics" >metrics.txt || return
  local name missing=(); for name; do grep -q "^${name}[ {]" metrics.txt || missing+=("${name#etcd_}"); done
  ((${#missing[@]} == 0)) || fail "${#missing[@]} of $# missing: ${missing[*]}"
}

static_bootstrap() { stop_all; trio static; within 20 m6 plain 6 put color green && within 10 m8 holds plain 8 color green; }
mixin_dashboard_metrics() {
  need m6 && within 8 m6 exports etcd_server_{has_leader,leader_changes_seen_total} etcd_server_proposals_{pending,{applied,committed,failed}_total} \
    etcd_mvcc_db_total_size_in_bytes etcd_disk_{wal_fsync,backend_commit}_duration_seconds_bucket grpc_server_{started,handled}_total \
    etcd_network_{client_grpc,peer}_{received,sent}_bytes_total process_resident_memory_bytes
}
mixin_alert_metrics() {
  need m6 && within 45 m6 exports etcd_server_{has_leader,leader_changes_seen_total,proposals_failed_total,quota_backend_bytes} \
    etcd_mvcc_db_total_size_in_{,use_in_}bytes etcd_disk_{wal_fsync,backend_commit}_duration_seconds_bucket \
    grpc_server_{handled_total,handling_seconds_bucket} etcd_network_peer_round_trip_time_seconds_bucket
}
auth_enable() {
  need m6 m7 && plain 6 user add root --interactive=false <<<chosen-secret && plain 6 user grant-role root root && plain 6 auth enable &&
    within 10 m7 holds plain 7 color green --user root:chosen-secret || return
  ! plain 7 get color || fail "an anonymous client was served" || return
  [ "$(status "http://127.0.0.1:$(client 7)/metrics")" = 200 ] || fail "/metrics now needs a login"
}
role_with_two_prefixes() {
  local root=(--user root:chosen-secret) app=(--user app:app-secret)
  need m6 m8 && plain 6 "${root[@]}" role add app && plain 6 "${root[@]}" role grant-permission app --prefix readwrite /app/ &&
    plain 6 "${root[@]}" role grant-permission app --prefix read col && plain 6 "${root[@]}" user add app:app-secret &&
    plain 6 "${root[@]}" user grant-role app app && within 10 m8 plain 8 "${app[@]}" put /app/a 1 && holds plain 8 color green "${app[@]}" || return
  ! plain 8 "${app[@]}" put color red || fail "a read-only prefix was written"
}
snapshot_restore() { restored own.db; }
restore_snapshot_on_etcd() { cp own.db back.db && SERVER=$TOOLS/etcd restored back.db; }
restore_snapshot_of_etcd() { # the last backup before the switch
  stop_all; variables 9 reference http; start reference env "${VARIABLES[@]}" "$TOOLS/etcd"
  within 15 reference plain 9 put color green && plain 9 snapshot save etcd.db && restored etcd.db
}

for name in version-flag debian-variables systemd-ready restart-keeps-data kubespray-variables yaml-config-file \
  kubeadm-flags client-certificate-required server-certificate-as-client two-listeners-one-advertised \
  version-and-health-routes metrics-listener \
  renewed-certificate-without-signal member-add-learner-and-promote member-add-voter endpoint-status-health-hashkv \
  move-leader compact-defrag-alarm snapshot-save-and-status member-remove probes-without-quorum force-new-cluster \
  static-bootstrap mixin-dashboard-metrics mixin-alert-metrics auth-enable role-with-two-prefixes \
  snapshot-restore restore-snapshot-on-etcd restore-snapshot-of-etcd; do
  check "$name"
done
stop_all
echo "$PASSED of $TOTAL"
((PASSED == TOTAL))

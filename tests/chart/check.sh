#!/usr/bin/env bash
# Lints and renders each variant of the Helm chart, and tests its alert. .ci/lint runs it.
#
#   tests/chart/check.sh
#   UPDATE=1 tests/chart/check.sh    also renders configs/statefulset.yaml again
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
chart=configs/chart
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
# Helm is never to call a cluster from here.
export KUBECONFIG=$work/none HELM_CACHE_HOME=$work HELM_CONFIG_HOME=$work HELM_DATA_HOME=$work

fail() { echo "$chart: $*" >&2 && exit 1; }

# renders VALUES PATTERN...: each pattern must match a line of the manifests.
renders() {
  local pattern
  helm lint --quiet --strict "$chart" --set "$1"
  helm template main "$chart" --namespace shop --set "$1" >"$work/rendered"
  for pattern in "${@:2}"; do grep -qe "$pattern" "$work/rendered" || fail "$1 does not render $pattern"; done
}

# rejects VALUES REASON
rejects() {
  ! helm template "$chart" --set "$1" &>"$work/error" || fail "$1 is accepted"
  grep -qF "$2" "$work/error" || fail "$1 is rejected for another reason: $(<"$work/error")"
}

tls=tls.existingSecret=certificate
users='auth.existingSecret=passwords,auth.users[0].name=ann,auth.users[0].role=read'
s3=backup.enabled=true,backup.s3.path=bucket,backup.s3.existingSecret=keys
for protocol in raft caspaxos; do
  p=protocol=$protocol
  renders "$p" 'replicas: 3' "PROTOCOL=$protocol" 'kind: NetworkPolicy' 'argocd.argoproj.io/hook: Sync'
  renders "$p,replicas=1,spread.hosts=none,spread.zones=none" 'replicas: 1'
  renders "$p,replicas=7,spread.hosts=require,spread.zones=require" requiredDuring DoNotSchedule
  renders "$p,$tls,$users" SCHEME=https 'secretName: "certificate"' 'ann read ""'
  renders "$p,backup.enabled=true,backup.existingClaim=disk,restore.from=latest" 'claimName: "disk"' '"download","latest"'
  renders "$p,$tls,$users,$s3,archive.existingClaim=changes,serviceMonitor.enabled=true,serviceMonitor.labels.release=x" \
    ':s3:bucket' 'kind: ServiceMonitor' 'claimName: "changes"' 'up{job="gryadka/shop/main-gryadka"}'
done
sed -n '/^kind: PrometheusRule/,/^---/p' "$work/rendered" | sed -n '/^  groups:/,$p' | grep '^  ' >"$work/rules.yml"
for file in "$work/rules.yml" configs/prometheus-archive-alerts.yml; do
  [[ $(grep -c 'alert: Gryadka' "$file") == "$(grep -cE 'severity: (critical|warning|info)' "$file")" ]] ||
    fail "an alert in $file has no severity"
done
cp tests/chart/alerts.yml "$work"
promtool test rules "$work/alerts.yml" >"$work/error" 2>&1 || fail "$(<"$work/error")"
renders "$tls,tls.clientCertAuth=true" '- --client-cert-auth'
renders "nodeSelector.disk=ssd,tolerations[0].key=db,imagePullSecrets[0].name=hub,extraArgs={--log-level=warn}" \
  'disk: ssd' 'key: db' 'name: hub' '"--log-level=warn"'
renders 'hooks.podLabels.mesh=on,hooks.podAnnotations.linkerd\.io/inject=enabled' 'mesh: "on"' 'inject: enabled'
renders "$s3,backup.schedule=CRON_TZ=Europe/Berlin 17 3 * * *" 'schedule: "17 3 \* \* \*"' 'timeZone: "Europe/Berlin"'
renders "$s3" 'schedule: "17 \* \* \* \*"'
! grep timeZone "$work/rendered" || fail "a schedule without a time zone gets one"
for length in 62 70; do
  renders "$s3,nameOverride=$(printf "%0${length}d" | tr 0 n)"
  ! grep -E 'name: "?[a-z-]{64}' "$work/rendered" || fail "a long nameOverride gives an invalid name or label"
done
for it in raft:GRYADKA_MEMORY_LIMIT_BYTES raft:ETCD_MEMORY_LIMIT_BYTES caspaxos:GRYADKA_REDIS_ORDER; do
  renders "protocol=${it%:*},extraEnv[0].name=${it#*:},extraEnv[0].value=mine" 'value: mine'
  [[ $(grep -c "name: [A-Z]*_${it#*_}" "$work/rendered") == 1 ]] || fail "extraEnv does not replace ${it#*:}"
done
renders image.tag=0.4.0 'image: gryadka:0.4.0' 'name: tools'
helm template "$chart" --is-upgrade --values - <<<'raft: {autoCompactionRetention: 1000000}' >"$work/rendered"
grep -q 'retention=1000000$' "$work/rendered" || fail "a large number is not rendered in digits"
grep -q 'helm.sh/hook: test' "$work/rendered" || fail "Helm gets no test"
(($(cat "$chart"/scripts/* | wc -l) <= 435)) || fail "its shell has grown; decisions belong into gryadkactl"

# images VALUES: prints the tags of all containers.
images() { helm template "$chart" --set "$s3,archive.existingClaim=a,$1" | sed -n 's/.* image: gryadka://p' | sort -u | xargs; }
[[ $(images image.tag=0.1.17,hooks.tag=0.1.17) == 0.1.17 && $(images image.tag=0.1.16,hooks.tag=0.1.17) == "0.1.16 0.1.17" ]] ||
  fail "hooks.tag is not obeyed"

renders archive.existingClaim=a 'archive-probe.sh, /archive/data'
tests/chart/archive-probe.sh

manifests() { helm template "$chart" --set "$1"; }
job() { manifests "$1" | grep 'name: .*-apply-'; }
[[ $(manifests hooks.runId=0) == "$(manifests hooks.runId=0)" ]] || fail "two renderings with one hooks.runId differ"
[[ -z $(for it in replicas={3,3} hooks.runId={null,null} hooks.runId={1,2,1\,replicas=5}; do job "$it"; done | sort | uniq -d) ]] ||
  fail "kubectl would skip a job whose name is not new"
[[ $(manifests hooks.runId=1 | grep other-values) == "$(manifests hooks.runId=2 | grep other-values)" ]] ||
  fail "a new hooks.runId would keep Argo CD from lowering replicas"
helm install main "$chart" --dry-run=client --set replicas=7 >"$work/rendered"
grep -qe '^--timeout 15m' "$work/rendered" || fail "the notes do not warn of Helm's timeout"

rejects replicas=8 replicas
rejects replica=3 replica
rejects protocol=paxos protocol
rejects archive.keep=week keep
rejects backup.enabled=true 'exactly one of'
rejects "$s3,backup.existingClaim=disk" 'exactly one of'
rejects 'auth.users[0].name=ann,auth.users[0].role=read' 'needs auth.existingSecret'
rejects "$users,auth.users[1].name=ann,auth.users[1].role=write" twice
rejects "protocol=caspaxos,$users,auth.users[0].prefix=/shop" 'without a slash'
rejects 'extraEnv[0].name=POD' 'set POD a second time'
rejects 'extraEnv[0].name=A,extraEnv[1].name=A' 'set A a second time'
rejects fullnameOverride=1st 'must begin with a letter'
rejects tls.clientCertAuth=true 'needs tls.existingSecret'
rejects protocol=caspaxos,hooks.enabled=false 'need hooks.enabled'

# A pod template that depended on these would replace every pod when they change.
template() { helm template "$chart" --show-only templates/statefulset.yaml --set "$1" | sed -n '/^  template:/,$p'; }
[[ $(template replicas=3) == "$(template "replicas=5,$s3,restore.from=latest,finishUpgrade=1.0.0")" ]] ||
  fail "the pod template depends on replicas, backup, restore or finishUpgrade"

# A chart can read only its own files, and a link would not survive being copied to a host.
cmp configs/prometheus-alerts.yml "$chart/prometheus-alerts.yml" || fail "its copy of the alert rules differs"
[[ -z $(find configs -type l) ]] || fail "configs/ has a symbolic link"

version=$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml)
[[ $(grep -cxE "(version|appVersion): $version" "$chart/Chart.yaml") == 2 ]] || fail "its versions are not $version"
for file in configs/{compose.yaml,kubeadm-patches/etcd.yaml}; do
  grep -q "image: gryadka:$version\$" "$file" || fail "$file does not use its image, gryadka:$version"
done
tac configs/Dockerfile | sed '/^FROM/q' | grep -c '^RUN.* ca-certificates' >/dev/null || fail "its image lacks the system's CAs"

{
  echo "# Three members that serve etcd v3 at gryadka-client:2379, without authentication. The membership"
  echo "# is fixed, and a pod is updated when you delete it (docs/etcd/containers.md)."
  echo "#"
  echo "#   kubectl apply -f configs/statefulset.yaml"
  echo "#"
  echo "# It is rendered from configs/chart by \`UPDATE=1 tests/chart/check.sh\`."
  helm template gryadka "$chart" --values "$chart/plain-values.yaml" | grep -v -e '^# Source:' -e '^$' | sed 1d
} >"$work/plain"
[[ -z ${UPDATE:-} ]] || cp "$work/plain" configs/statefulset.yaml
diff -u configs/statefulset.yaml "$work/plain" || fail "run UPDATE=1 tests/chart/check.sh"

#!/usr/bin/env bash
# The campaigns that only provide programs and then run one driver. bin/campaign calls this file.
#
#   tests/campaigns/table.sh NAME [ARGS]
#
# An entry is a function campaign_NAME. The comment above it is the campaign's help, and the first
# line of that is its summary. A campaign that needs more has a script of its own in this directory.
set -euo pipefail
# shellcheck source=tests/campaigns/lib/run.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib/run.sh"

# Traefik, CoreDNS, SeaweedFS and go-zero beside etcd, through a leader kill and a rolling restart
#
#   bin/campaign applications [--applications traefik coredns seaweedfs go-zero] [--rounds 20]
#
# No application may have more errors on gryadka-etcd than on etcd 3.7. Each completes --rounds
# rounds before, during and after each fault. Takes about three minutes. Needs Go 1.27, and root or
# sudo. The first run needs micromamba, to install the programs from conda-forge into KUBE_PREFIX
# (default: ~/.cache/kube).
#
# The programs run unmodified on three members, without TLS or logins. Traefik follows each change of a
# route, CoreDNS resolves a name that was just written, SeaweedFS writes, reads, lists and deletes a file,
# and a go-zero subscriber sees an instance come and go. The leader is killed between two rounds, because
# a write in flight to a killed member can fail on either server.
campaign_applications() {
  etcd=$(build_etcd 3.7)/etcd
  install_from_conda traefik:traefik=3.7.1 coredns:coredns=1.8.4 weed:seaweedfs=4.18
  build_go "$campaigns/applications/go-zero" "$root/target/go-zero"
  run_isolated applications/errors.py "$etcd" "$kube_bin" "$root/target/go-zero" "$@"
}

# Bursts of concurrent puts under memory limits, with no more failures than on etcd 3.7
#
#   bin/campaign bursts [--limits 256 1024 none] [--sizes 2KB 100KB 1MB] [--connections 1 20]
#                       [--servers gryadka etcd] [--seconds 60] [--cgroup DIRECTORY]
#
# A burst is 10,000 puts of 2 KB, 1,000 of 100 KB or 200 of 1 MB. Each goes to a new cluster of one
# member, in a cgroup with a limit of --limits MiB. The client interleaves the calls frame by frame,
# obeys flow control and never retries. A call fails if it is rejected, if the server is killed, or if
# it has no response after --seconds. The peak memory is the resident size, including mapped files.
#
# Takes about four minutes. Needs Go 1.27, and root or sudo. On cgroup v2, --cgroup must name a group
# whose children have the memory controller.
campaign_bursts() {
  provide_etcds 3.7
  export ETCD_BIN=${etcds[0]}
  run_isolated overload/bursts.py "$@"
}

# gryadka-etcd is flooded on cgroup v2, under the shipped systemd unit with a small MemoryMax
#
#   bin/campaign cgroup-v2 [--scenes keys watchers streams locks sockets pod] [--mib 64]
#
#   keys      new keys, until they are rejected
#   watchers  events pile up in the sockets of 600 watchers whose network is cut
#   streams   a client leaks watch streams
#   locks     a client queues Lock calls behind a held lock
#   sockets   hundreds of connections each put 100 KB over HTTP/1 at the same moment
#   pod       new keys again, in a container that has no limit and cannot see its parent's. It gets
#             GRYADKA_MEMORY_LIMIT_BYTES, as from the chart and the StatefulSet
#
# Each scene has a new member. It must survive, log a warning about memory or a rejection, and then
# serve a modest client while the flooder stays connected.
#
# The member runs in an emulated guest, so the host's cgroup version does not matter. Needs root on
# Debian 12 for amd64, with current package lists. Takes about three minutes of one core. The first
# run needs another to build the guest in target/guest; see tests/campaigns/lib/guest.sh.
campaign_cgroup-v2() {
  server=$(binary gryadka-etcd)
  GRYADKA_BIN=$(dirname "$server") exec "$lib/guest.sh" "$campaigns" \
    env PYTHONPATH=lib python3 -u -m overload.cgroup_v2 "$@"
}

# 10,000 watchers, 100,000 TTL keys and lock renewal during a crash, compared with etcd
#
#   bin/campaign coordination [--only watchers expiry renewal] [--stores etcd raft caspaxos]
#       [--watchers 10000] [--keys 100000] [--ttl 25]
#
# Needs an idle machine, and root or sudo.
#
# It measures the latency and total memory of watchers on separate keys and on one key, and how late 300
# sampled keys expire. It also measures the longest gap between lock renewals, sent every 5 ms, while each
# node is killed in turn. A hang would add the client's timeout of 250 ms to that gap.
campaign_coordination() {
  run_isolated speed/coordination.py "$@"
}

# etcdctl's v2 commands and python-etcd's lock, on etcd and on Raft
#
#   bin/campaign etcd-clients [--stores etcd raft]
#
# Needs root or sudo.
campaign_etcd-clients() {
  install_packages etcdctl:etcd-client
  install_python python-etcd==0.4.5
  run_isolated etcd_api/etcd_clients.py "$@"
}

# etcdctl 3.5's v3 commands, with the same expectations on etcd and Raft
#
#   bin/campaign etcdctl [--stores etcd raft]
#
# Takes under a minute. Needs root or sudo.
campaign_etcdctl() {
  fetch_etcd_35
  run_isolated etcd_api/etcdctl.py "$@"
}

# memory and disk while 5,000,000 keys with a TTL are written, expire and are collected
#
#   bin/campaign expiring-keys [--keys 5000000] [--stores embedded redis] [--outage 60]
#                              [--retain 60] [--connections 240]
#
# Redis acceptors get a tenth of the keys. Midway, one node and its acceptor are down for
# --outage seconds. --retain is collection.retain_ms in seconds. Needs root or sudo.
campaign_expiring-keys() {
  install_packages redis-server:redis-server
  run_isolated overload/expiring_keys.py "$@"
}

# A modest client beside each of eleven abusers, on both protocols, etcd and Redis
#
#   bin/campaign fairness [--systems raft caspaxos etcd redis] [--abusers NAME...]
#                         [--variants apart shared container] [--seconds 4]
#   bin/campaign fairness --crowds [--systems raft caspaxos] [--connections 10000] [--visits 100000]
#
# Abusers: watchers, streams, small-requests, large-values, slow-readers, slow-uploaders,
# connections, passwords, quota, scripts and pipelines. Each case gets a new cluster of one node.
# `quota` runs on gryadka-etcd, and only in the variants where the abuser has its own user.
#
# In the variant `apart`, the abuser has its own address and user. In `shared`, it has those of the
# modest client, and the node has the smallest memory budget, 64 MiB. `container` is like
# `shared`, but the node has the default budget and a memory limit of 512 MiB. The variants
# same-address, same-user and small-memory separate these conditions. etcd and Redis run only `apart`.
#
# --crowds keeps many connections open, and measures the memory that short visits leave behind.
campaign_fairness() {
  install_packages redis-server:redis-server prlimit:util-linux
  fetch_etcd_35
  run_isolated overload/fairness.py "$@"
}

# The CPU time of each feature beside etcd or Redis, at a usual size and at ten times that
#
#   bin/campaign feature-costs [--rows 'lease-*' restart] [--rounds 3] [--scale 1] [--list]
#
# tests/README.md has the method and the goals, which need an optimized build:
#
#   bin/optimize && GRYADKA_BIN=target/optimized/bin bin/campaign feature-costs
#
# A round of all rows takes about 15 minutes. Needs an idle machine, and root or sudo. It builds etcd
# 3.7 with Go 1.27, unless ETCD_V3_BIN names a directory with etcd, etcdctl and etcdutl.
campaign_feature-costs() {
  install_packages redis-server:redis-server prlimit:util-linux
  fetch_etcd_35
  etcd=${ETCD_V3_BIN:-$(build_etcd 3.7)}
  run_isolated feature_costs/main.py "$(absolute "$etcd")" "$@"
}

# the image runs the plain StatefulSet, whose pods lose their volumes in turn
#
#   bin/campaign image
#
# It needs root, and no container engine. buildah builds configs/Dockerfile on a minimal Debian, with
# the programs of this checkout in place of its build stage. bubblewrap runs the containers.
campaign_image() {
  # shellcheck source=tests/campaigns/deployment/images.sh
  source "$campaigns/deployment/images.sh"
  ((EUID == 0)) || refuse "run it as root"
  install_packages curl:curl
  use_debian_python yaml:python3-yaml
  fetch_etcd_35
  install_kubernetes
  prepare_images
  build_image current "$(dirname "$(binary gryadka)")" "$root/configs/Dockerfile"
  rm -rf "$images/configs"
  cp -r "$root/configs" "$images/configs"
  git -C "$root" show "$previous_release:configs/statefulset.yaml" >"$images/configs/previous-statefulset.yaml"
  cd "$images"
  run_isolated deployment/image.py "$images" "$images/configs" "$kube_bin"
}

# kubeadm joins and upgrades three control-plane nodes, also after they have lost their etcd data
#
#   bin/campaign kubeadm
#
# It runs kubeadm's own phases with configs/kubeadm-patches, and a stand-in for the kubelet.
# Takes about three minutes. Needs root or sudo. The first run needs micromamba, to install
# Kubernetes from conda-forge into KUBE_PREFIX (default: ~/.cache/kube).
campaign_kubeadm() {
  read_arguments 0 0 -- "$@"
  install_packages bwrap:bubblewrap ip:iproute2 pgrep:procps
  use_debian_python yaml:python3-yaml
  install_kubernetes
  run_isolated kube/kubeadm.py "$(binary gryadka-etcd)" "$kube_bin" "$root/configs/kubeadm-patches"
}

# Kubernetes' control plane on three nodes: plain, with the leader killed, and over mutual TLS
#
#   bin/campaign kubernetes [--stores raft etcd]
#     [--scenarios plain leader-kill mutual-tls ten-leader-kills undo]
#
# ten-leader-kills runs gryadka-etcd with default flags, and allows the API server's clients no error.
# undo deletes a namespace, and brings it back from an archive.
# Takes about a minute per scenario. Needs root or sudo. The first run needs micromamba, to
# install Kubernetes from conda-forge into KUBE_PREFIX (default: ~/.cache/kube).
campaign_kubernetes() {
  fetch_etcd_35
  install_kubernetes
  run_isolated kube/apiserver.py "$kube_bin" "$@"
}

# Kubernetes moves from three etcd members to gryadka-etcd and back, without a restart
#
#   bin/campaign kubernetes-switch [--keys 1000000] [--one-by-one]
#
# --keys adds that many keys of 256 bytes first. --one-by-one stops etcd's members in turn, so that
# their data differs. It has the needs of `bin/campaign kubernetes`.
campaign_kubernetes-switch() {
  fetch_etcd_35
  install_kubernetes
  run_isolated kube/round_trip.py "$kube_bin" "$@"
}

# memory and time to sum, list, back up and delete a directory of 1,000,000 keys
#
#   bin/campaign large-directory [--keys 1000000] [--stores raft caspaxos] [--nodes 3] [--only-du]
#
# `gryadkactl du` sums as many v3 keys, and should take at most a second for a million. Needs root or sudo.
campaign_large-directory() {
  run_isolated speed/large_directory.py "$@"
}

# 100,000 leases on one keep-alive stream outlast a leader kill on disks with 250 ms syncs
#
#   bin/campaign leases [--leases 100000] [--ttl 30] [--sync-ms 250] [--store raft|etcd]
#       [--through leader follower]
#
# Needs root or sudo, and strace.
campaign_leases() {
  run_isolated speed/leases.py "$@"
}

# Both protocols and etcd on links with random delay, loss and bandwidth
#
#   bin/campaign links [--rounds 100] [--first 0] [--jobs 6] [--kinds etcd,raft,caspaxos]
#   bin/campaign links --scenes [NAME...]
#
# A round's number is its seed, and odd rounds use IPv6 and TLS. The scenes measure fixed set-ups:
# reads, large-values, narrow, rivals, regions, standby, handshakes and proxies. Our checker and Porcupine
# both judge each history. It needs /dev/net/tun and Go 1.27.
#
# Values have up to 1 MiB. Every member must catch up, and CASPaxos's longest catch-up should be within
# twice Raft's.
campaign_links() {
  install_packages socat:socat
  fetch_etcd_35
  build_go "$campaigns/links/porcupine" "$root/target/porcupine"
  run_isolated links/rounds.py "$root/target/porcupine" "$@"
}

# Clients of other members see no error while leaders fail, or while all hosts are replaced in turn
#
#   bin/campaign members [--parts kills resets raft-hosts caspaxos-hosts] [--rounds 50]
#
# kills and resets: gRPC clients put, read, watch and renew through the followers, and never retry.
# The leader is killed, or its connections to the other members are reset.
#
# raft-hosts and caspaxos-hosts: each host is lost as soon as the replacement of the previous one
# passes /readyz. A CASPaxos node comes back empty at a new address, which its name gets later.
#
# Needs root or sudo.
campaign_members() {
  install_packages iptables:iptables
  run_isolated members/leader_faults.py "$@"
}

# Members of 256 MiB are flooded with keys, versions, leases and TTLs on every API
#
#   bin/campaign memory-flood [--systems raft caspaxos] [--floods NAME...] [--mib 256]
#                             [--key-bytes 200] [--seconds 900] [--cgroup DIRECTORY]
#
# Floods: v3-keys, v3-jobs, v3-versions, v3-leases, v3-watchers, raw-keys, v2-keys, v2-ttls,
# redis-keys and redis-ttls. Each gets a new cluster of three. One member is away during the second
# half of the flood, and then returns. Every member is restarted while it is full. Then the flooder
# lists all its keys, and frees the memory as the manual says. A modest client holds a lock and
# writes throughout. Each member's account of its memory must stay within a fifth of the measured one.
#
# v3-jobs has short, numbered keys, which are deleted by name in random order, with restarts halfway.
# v3-watchers adds no data: 2,000 watchers reconnect together, one large event behind.
#
# --seconds bounds each phase of a flood.
#
# Each member runs in a cgroup of its own, below the campaign's. On cgroup v2, --cgroup must name a
# group whose children have the memory controller.
#
# A short run:
#
#   bin/campaign memory-flood --mib 128 --floods v3-versions redis-ttls
campaign_memory-flood() {
  run_isolated overload/memory_flood.py "$@"
}

# rates of gryadka-etcd and etcd 3.7 with an ordinary gRPC client, and mutual TLS on every connection
#
#   bin/campaign mutual-tls
#
# Both run as three members with the same flags, and a second gryadka-etcd cluster without TLS shows
# its cost. examples/v3_load.rs loads the leader for 3 s a run, in five alternating rounds. V3_LOAD
# names that program instead of building it.
campaign_mutual-tls() {
  provide_etcds 3.7
  export ETCD_BIN=${etcds[0]}
  if [[ -z ${V3_LOAD:-} ]]; then
    cargo build --release --example v3_load --manifest-path "$root/Cargo.toml"
    V3_LOAD=$root/target/release/examples/v3_load
  fi
  run_isolated speed/mutual_tls.py "$(absolute "$V3_LOAD")"
}

# gryadka-etcd is started, probed and restored as etcd's deployers do it, with etcd's own tools
#
#   bin/campaign operator [SERVER]
#
# SERVER defaults to gryadka-etcd; etcd 3.5 passes all 30 checks too. They run with the tools of etcd
# 3.5, 3.6 and 3.7; ETCD_RELEASES="3.6 3.7" chooses some. Each release takes about two minutes. Needs
# Go 1.27, and 40 ports from BASE_PORT (default: 11800) on 127.0.0.1 and 127.0.0.2.
campaign_operator() {
  provide_etcds 3.5 3.6 3.7
  install_packages curl:curl jq:jq openssl:openssl python3:python3
  server=${1:-$(binary gryadka-etcd)}
  status=0
  for etcd in "${etcds[@]}"; do
    echo "with $etcd"
    ETCD_BIN=$etcd "$campaigns/kube/operator.sh" "$server" || status=$?
  done
  exit "$status"
}

# Reboots, renewals and other ordinary events cost no more than on etcd 3.7
#
#   bin/campaign ordinary-events [--events NAME...] [--systems raft caspaxos] [--variants alone one-down]
#                                [--victim leader|follower] [--repeats 2] [--jobs 5] [--logs DIRECTORY]
#
# Events: reboot, kill, rolling-restart, renewal, wrong-usage, wrong-name, wrong-issuer, key-not-copied,
# deleted-directory, moved-directory, moved-volume, new-address, paused-host, full-quota and shared-quota.
#
# Each event hits a new cluster of three, with TLS, users and a steady Go client. gryadka must not need an
# operator where etcd does not, nor fail requests for over a second longer. A row that misses only the
# time gets --repeats more trials, and the medians decide. tests/README.md has the method
# and the exceptions. --logs keeps the logs of the members and the client, even if all rows hold.
#
# Takes about ten minutes. Needs Go 1.27, and root or sudo.
#
# Examples:
#
#   bin/campaign ordinary-events --events wrong-usage --systems raft --variants alone
campaign_ordinary-events() {
  install_packages ip:iproute2 nsenter:util-linux openssl:openssl
  ETCD_BIN=$(build_etcd 3.7)
  build_go "$campaigns/ordinary_events/client" "$root/target/ordinary-events/client"
  run_isolated ordinary_events/main.py "$root/target/ordinary-events/client" "$@"
}

# One CASPaxos node is away while ten times the memory limit passes through short-lived keys and locks
#
#   bin/campaign outage [--sizes 3 5] [--faults dead hung half-reachable] [--times 10] [--rate 500]
#
# The nodes have 128 MiB, and remember a deleted key for a second. --rate keys with long names are written
# each second, until their tombstones would have filled the memory --times over. The other nodes' clients
# must see no error. Then the node returns and is refilled, others die, and no key may be lost or back.
# Each size and fault takes six minutes. Needs root or sudo.
campaign_outage() {
  run_isolated overload/outage.py "$@"
}

# Patroni on etcd, Raft and CASPaxos: failover time, and no failover when a store node fails
#
#   bin/campaign patroni [--stores etcd raft caspaxos] [--faults kill partition] [--failovers 3]
#                        [--apis v2 v3]
#
# Takes about five minutes per API. Needs root or sudo.
#
# Killing or partitioning any node of the store for 22 s must not make PostgreSQL fail over. Patroni has
# ttl 20, loop_wait 2 and retry_timeout 9, and PostgreSQL's fsync is off. To time a real failover, the
# primary is killed just after Patroni has renewed its lock. The result is the median time until the
# standby's first write.
campaign_patroni() {
  install_packages pg_ctlcluster:postgresql
  fetch_etcd_35
  use_debian_python ensurepip:python3-venv
  install_python 'patroni[etcd]==4.1.5' psycopg2-binary
  run_isolated applications/patroni_failover.py "$@"
}

# python-etcd3's own tests pass on etcd 3.5 and on gryadka-etcd
#
#   bin/campaign python-etcd3
#
# Takes a few minutes. Needs root or sudo.
campaign_python-etcd3() {
  install_packages pgrep:procps
  fetch_etcd_35
  # It fails with a current protobuf or tenacity, and only its source archive has the tests.
  use_debian_python ensurepip:python3-venv
  install_python etcd3==0.12.0 protobuf==3.20.3 tenacity==6.1.0 pytest==9.2.0 hypothesis==6.178.0 \
    mock==5.2.0
  "$python" -m pip download --quiet --disable-pip-version-check --no-deps --no-binary :all: \
    --no-build-isolation --dest "$CAMPAIGN_VENV" etcd3==0.12.0
  tar -xf "$CAMPAIGN_VENV/etcd3-0.12.0.tar.gz" -C "$CAMPAIGN_VENV"
  run_isolated etcd_api/python_etcd3.py "$(absolute "$CAMPAIGN_VENV")/etcd3-0.12.0"
}

# 20 seeded command sequences get the same replies from Redis or Valkey and from three nodes
#
#   bin/campaign redis-differential [--first 1] [--seeds 20]
#
# Runs every seed on embedded acceptors and on Redis acceptors. The system's Redis 7 is the reference
# for the older commands. Redis 8.8 is that for DELEX, DIGEST, INCREX and the conditions of SET, and
# Valkey 9.1 for DELIFEQ and SET with IFEQ.
#
# Needs root or sudo. The first run needs micromamba, to install those two from conda-forge into
# KUBE_PREFIX-redis and KUBE_PREFIX-valkey (default: ~/.cache/kube-redis and ~/.cache/kube-valkey).
campaign_redis-differential() {
  # Both packages have a program named redis-server, so they cannot share a prefix.
  prefix=$(absolute "${KUBE_PREFIX:-$HOME/.cache/kube}")
  KUBE_PREFIX=$prefix-redis install_from_conda redis-server:redis-server=8.8
  redis=$kube_bin/redis-server
  KUBE_PREFIX=$prefix-valkey install_from_conda valkey-server:valkey-server=9.1
  run_isolated redis_api/differential.py "$redis" "$kube_bin/valkey-server" "$@"
}

# Five members with TLS get 1% of a core for 15 s, and must serve soon after they get 8%
#
#   bin/campaign starvation [--rounds 5] [--cgroup DIRECTORY]
#
# etcd, Raft and CASPaxos take turns. All five members share one limit. A client then writes to the
# first member until it succeeds, for at most a minute. The median time of each protocol should be
# within twice etcd's. The campaign also counts the connections that are opened meanwhile.
#
# On cgroup v2, --cgroup must name a group whose children have the CPU controller.
campaign_starvation() {
  fetch_etcd_35
  run_isolated overload/starvation.py "$@"
}

# 200 random switches of three members from etcd 3.4 to 3.7 and back, under writes and a watch
#
#   bin/campaign switch [--runs 200] [--first SEED] [--jobs 4]
#
# Members are killed as the guide says, or stop in any order by SIGTERM or SIGKILL. There may be a
# learner, a dead member or authentication.
# Some are killed during the conversion or the restore. As under Debian's unit, only a member that
# dies of a signal is started again. The seeds take the releases in turn; ETCD_RELEASES="3.6 3.7"
# chooses some. Needs Go 1.27.
campaign_switch() {
  fetch_etcd_35
  provide_etcds 3.4 3.5 3.6 3.7
  run_isolated members/switch.py "${etcds[@]}" "$@"
}

# The workloads of bin/optimize succeed on plain programs
#
#   bin/campaign training
#
# No other test runs them, and the package, the image and a release depend on them. Takes about
# three minutes.
campaign_training() {
  read_arguments 0 0 -- "$@"
  bench=$(binary gryadka-bench)
  directory=$(mktemp -d)
  "$bench" train --directory "$directory"
  rm -r "$directory"
}

# rolling upgrade from the previous release, rollback and upgrade finish, under load
#
#   bin/campaign upgrade
#
# It builds the release before from git. GRYADKA_BEFORE names a directory in which its
# programs are already.
#
# On Raft and both CASPaxos stores, the history must be linearizable, and no request may fail. A Raft
# cluster of both releases must also survive leadership transfers, kills and snapshots.
campaign_upgrade() {
  cd "$root"
  build_previous_release
  export GRYADKA_BEFORE CAMPAIGN=1
  cargo test --profile campaign --test it -- upgrade:: --include-ignored --nocapture --test-threads 1
}

# Locks, elections, leases and watches of etcd's Go client 3.7 and of jetcd, under faults
#
#   bin/campaign v3-clients [--libraries go jetcd] [--rounds 5] [--server PROGRAM]
#
# A round kills, pauses and cuts off the leader and a follower, and takes about a minute for each
# library. PROGRAM defaults to gryadka-etcd, and may be an etcd. Needs Go 1.27, and root or sudo.
campaign_v3-clients() {
  installed=$root/target/v3-workers
  build_go "$campaigns/etcd_api/v3_workers/go" "$installed/go-worker"
  build_java "$campaigns/etcd_api/v3_workers/java" "$installed/java"
  run_isolated etcd_api/v3_clients.py "$installed" "$(command -v java)" "$@"
}

# 100 seeded v3 request sequences get the same responses from etcd 3.5 to 3.7 and Raft
#
#   bin/campaign v3-differential [--first 1] [--seeds 100] [--steps 2000] [--jobs 3]
#
# The seeds take the releases in turn; ETCD_RELEASES=3.7 chooses some. Takes about ten minutes.
# Needs Go 1.27, and root or sudo.
#
# gryadka follows 3.5 in two details: 3.7 omits `lease` under keys_only, and both later releases may report
# another error for a request with two faults.
campaign_v3-differential() {
  provide_etcds 3.5 3.6 3.7
  run_isolated etcd_api/v3_differential.py "${etcds[@]}" "$@"
}

# the verdicts of `gryadka-etcd --check-return` hold on real etcd 3.5 and 3.7
#
#   bin/campaign way-back
#
# For each case of tests/campaigns/way_back/cases.txt, it runs the check, and then starts etcd with the
# same settings on the restored directory. Takes about two minutes. Needs Go 1.27, and root or sudo.
campaign_way-back() {
  provide_etcds 3.5 3.7
  run_isolated way_back/main.py "${etcds[@]}"
}

# a year of unattended operation on real hosts, and a quarter of Redis locks
#
#   bin/campaign year [locks] [etcd] [--weeks N] [--daily N] [--batch N] [--day-seconds S]
#                     [--disk-mib N] [--leaked-keys N]
#
# By default, the part `etcd` has 52 weeks, whose days have 82,500 writes and take at least 6 s. A
# much shorter run ends before the leak's effects do. It batches 125 writes in each transaction, and
# tries to leak 700,000 keys. 17 more days follow, with 150,000 extra keys and a shortage of memory.
# The part `locks` has 13 weeks, with 3,000 locks in a day of 2 s. The shortened periods scale with the
# day. Each disk has 1,024 MiB. GRYADKA_DEB names a package to use.
#
# tests/campaigns/year/main.py has the method. Plots, samples and journals go to target/year.
# It needs what `bin/campaign real-hosts` needs, five loop devices and Go 1.27.
#
# Examples:
#
#   bin/campaign year locks --weeks 52
campaign_year() {
  "$campaigns/hosts/real-node.sh" check
  build_go "$campaigns/year/client" "$root/target/year/client"
  server=$(binary gryadka)
  GRYADKA_BIN=$(dirname "$server") exec "$python" -u -m year.main "$@"
}

name=${1:-}
if ! declare -F "campaign_$name" >/dev/null; then
  help_if_asked "$@"
  refuse "there is no campaign \"$name\" in this table; bin/campaign lists all of them"
fi
shift

# From here on, help and errors are those of the entry.
BASH_ARGV0="bin/campaign $name"
usage() {
  awk -v entry="campaign_$name() {" '
    $0 == entry { printf "%s", help; exit }
    { help = sub(/^# ?/, "") ? help $0 "\n" : "" }' "$script"
}
help_if_asked "$@"
"campaign_$name" "$@"

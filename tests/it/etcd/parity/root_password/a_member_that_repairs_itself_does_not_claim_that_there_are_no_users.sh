# shellcheck shell=bash
# shellcheck disable=SC2086 # Some variables hold several arguments.
set -x
echo secret >password
member() {
  exec gryadka-etcd --name=m$1 --root-password-file=password --bcrypt-cost=4 \
    --{listen,advertise}-client-urls=http://127.0.0.$1:2379 \
    --{listen,initial-advertise}-peer-urls=http://127.0.0.$1:2380 \
    --initial-cluster=m1=http://127.0.0.1:2380,m2=http://127.0.0.2:2380,m3=http://127.0.0.3:2380
}
for n in 1 2 3; do member $n 2>$n.log & pids[n]=$!; done
gryadkactl status --wait 100s --user root:secret --endpoints 127.0.0.1:2379,127.0.0.2:2379,127.0.0.3:2379
kill -KILL "${pids[@]:2}"; wait "${pids[@]:2}" || true
rm -r m3.etcd
# The line comes when a read has timed out.
GRYADKA_REQUEST_TIMEOUT=3s member 3 2>repair.log &
grep -m1 'clients are rejected' <(tail -Fn +1 repair.log) >line
grep 'until this member has caught up' line

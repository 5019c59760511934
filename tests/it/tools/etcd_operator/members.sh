# shellcheck shell=bash
cluster=m1=http://127.0.0.1:2380,m2=http://127.0.0.2:2380,m3=http://127.0.0.3:2380
for n in 1 2 3; do member $n --initial-cluster $cluster; done
third=$!
reports=(status 'top --count 1 --every 10ms' scrub 'upgrade status' clients)
# The first member is given by another address than it advertises.
export GRYADKA_ENDPOINTS=localhost:2379
# shellcheck disable=SC2086 # A report has several arguments.
report() { gryadkactl $1 --dial-timeout 20s; }
gryadkactl status --wait 100s
for words in "${reports[@]::4}"; do
  eventually exits 0 '^m3' report "$words"
  [[ $(grep -o '^m[0-9]' out | xargs) == 'm1 m2 m3' ]]
done
exits 0 '^m3: connections closed' gryadkactl clients --disconnect-address 192.0.2.1

# A standby does not fail the report, but a member that has not started is not left out of it.
eventually etcdctl member add m4 --learner --peer-urls http://127.0.0.4:2380
for words in "${reports[@]}"; do eventually exits 1 'has not started' report "$words"; done
member 4 --initial-cluster $cluster,m4=http://127.0.0.4:2380 --initial-cluster-state existing
eventually exits 0 '^m4 .* learner' report status

kill -9 $third
for words in "${reports[@]}"; do eventually exits 1 'm3.*127.0.0.3:2379' report "$words"; done
eventually exits 0 '^m1 ' report 'status --no-discovery'
grep '^m2 ' out && exit 1

# What the last member knows is not shown as current.
kill -9 %2
eventually exits 1 '^v3, as last known without a quorum' report 'status --no-discovery'
eventually exits 1 '^m1 .* - *[0-9]*[sm] ' report 'status --no-discovery'

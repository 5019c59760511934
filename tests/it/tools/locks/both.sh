# shellcheck shell=bash
# shellcheck disable=SC2034,SC2154 # The prelude sets `v2`, and uses `holder`.
member 1 --enable-v2
gryadkactl status --wait 100s
for n in 1 2 3 4 5; do etcdctl put other $n; done

hold gryadkactl lock job
[[ $(<token) == "$(created job)" ]]
is_held lock job
is_held v3 lock job
is_held elect job me
exits 0 '"errorCode":105' curl -s -XPUT "$v2/job?prevExist=false" -d value=recipe
etcdctl lock job touch ran &
eventually queue_has job 2
[[ ! -e ran ]]
resign
wait $!

hold gryadkactl v3 lock job
is_held lock job
resign
etcdctl lock job >key &
holder=$!
eventually test -s key
is_held lock job
resign

# A contender that waits for the v2 lock leaves the v3 lock to that holder, which may need it.
curl -sf -XPUT "$v2/job?prevExist=false" -d value=recipe -d ttl=600
is_held lock job
gryadkactl lock job --ttl 600 -- touch waited &
is_watching() { curl -s 127.0.0.1:2379/v2/stats/store | grep '"watchers":[1-9]'; }
eventually is_watching
gryadkactl v3 lock job -- test ! -e waited
curl -sf -XDELETE "$v2/job?prevValue=recipe"
wait $!

# Neither data under the name nor a longer name blocks the lock, or hides its holder.
etcdctl put job/older 1
hold gryadkactl v3 lock job/part
gryadkactl lock job --wait 0s -- true
resign
etcdctl del job/older
hold gryadkactl v3 lock job
etcdctl put job/newer 1
etcdctl put job/newest 1
is_held lock job

# shellcheck shell=bash
# shellcheck disable=SC2016 # It writes scripts, which expand their own variables.
set -x
echo 127.0.0.1 localhost g-0.g.n.svc g-client.n.svc >hosts; mount --bind hosts /etc/hosts
mkdir -p pod hook/passwords
for user in root ann bob; do echo "$user-secret" >hook/passwords/$user; done
printf '%s write ""\n' ann bob >hook/users
cp -r hook/* pod
cat >hook/pod.json <<<'{"spec": {"volumes": [{"name": "passwords"}],
    "containers": [{"name": "gryadka", "ports": [{"name": "redis"}]}]},
  "metadata": {"labels": {"controller-revision-hash": "1", "gryadka-serving": "true"}},
  "status": {"containerStatuses": [{"name": "gryadka", "state": {"running": {}}}]}}'
cat >hook/kubernetes.sh <<<'case $1:$2 in
  PATCH:*/pods/g-0*) cp -r users passwords ../pod ;;
  GET:*/pods/*) cat pod.json ;;
  PATCH:*/statefulsets/*) grep -oE "[0-9a-f]{16}" <<<"$3" >hook-id ;;
  GET:*) sed "s/HOOK/$(<hook-id)/" set.json ;;
esac'
cat >hook/set.json <<<'{"spec": {"replicas": 1}, "status": {"updateRevision": "1"},
  "metadata": {"annotations": {"gryadka/values": "v", "gryadka/hook": "HOOK"}}}'
touch hook/hook-id
chart() {
  env -C "$1" gryadkactl chart --name=g --namespace=n --protocol=caspaxos --scheme=http \
    --replicas=1 --restores=false --forgets-users=false \
    --{files,secrets,volume,scratch}="$PWD/$1" "${@:2}"
}
chart pod start 0 -- gryadka 2>server.log &
chart hook apply 1 100 0 '' v
[[ $(redis-cli AUTH ann ann-secret) == OK ]]

echo 'bob write ""' >hook/users; echo changed >hook/passwords/bob
chart hook apply 1 100 0 '' v
[[ $(redis-cli AUTH ann ann-secret) == WRONGPASS* ]]
[[ $(redis-cli AUTH bob changed) == OK ]]

echo changed too >hook/passwords/root
chart hook apply 1 100 0 '' v
[[ $(redis-cli AUTH root root-secret) == WRONGPASS* ]]

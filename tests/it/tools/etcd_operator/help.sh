# shellcheck shell=bash
gryadka-etcd 2>log &
etcdctl put color green
etcdctl del color
gryadkactl revert color --to 2 --yes --endpoints 127.0.0.1:2379
[[ $(gryadkactl get color) == green ]]
gryadkactl --help | sed '/^USAGE:/q' | grep '^ *gryadkactl [a-z]' >examples
for command in put get lock revert; do grep "gryadkactl $command " examples; done
bash -ex examples
[[ $(etcdctl get color --print-value-only) == green ]]

# shellcheck shell=bash
member 1 --quota-backend-bytes 2000000
etcdctl put /registry/pods/a small
gryadkactl status --wait 100s >out
grep 'largest v3 prefix' out && exit 1
head -c 100000 /dev/zero >value
n=0
while gryadkactl put "/registry/events/$((++n))" @value; do :; done
names_it() { gryadkactl status | grep "^largest v3 prefix: /registry/events/, with .* in $((n - 1)) keys"; }
eventually names_it
gryadkactl status -w json | grep '"largestPrefix": "/registry/events/'

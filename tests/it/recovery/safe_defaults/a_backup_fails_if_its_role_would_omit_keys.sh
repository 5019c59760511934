# shellcheck shell=bash
# shellcheck disable=SC2086 # Some variables hold several arguments.
unset ETCDCTL_ENDPOINTS; export GRYADKA_ENDPOINTS=127.0.0.1:2379
admin=$(gryadkactl user ops users.json --role admin)
reader=$(gryadkactl user nightly users.json --role read)
limited=$(gryadkactl user shop users.json --role read --keys shop)
save() { GRYADKA_TOKEN=$1 gryadkactl backup --etcd $GRYADKA_ENDPOINTS saved; }
export GRYADKA_TOKEN=$admin
fresh raftkvd --port 2379 --users ../users.json; soon gryadkactl put k v
[[ $(save $reader) == '1 keys' ]]
cp saved listed
fails 'would omit any v3 keys' save $limited
gryadkactl v3 put k v
fails 'would omit 1 v3 keys' save $reader
cmp saved listed
[[ $(save $admin) == '2 keys' ]]

# A backup does not have the users file.
fresh raftkvd --port 2379 --users ../users.json; soon gryadkactl ls
gryadkactl restore saved
unset GRYADKA_TOKEN; fresh raftkvd --port 2379; soon gryadkactl ls
for file in saved listed; do fails --allow-open gryadkactl restore $file; done
gryadkactl restore saved --allow-open

# shellcheck shell=bash
member 1 --enable-v2 --bcrypt-cost 4
gryadkactl status --wait 100s
etcdctl role add app
etcdctl role grant-permission app --prefix readwrite app/
etcdctl user add ann:secret
etcdctl user grant-role ann app
etcdctl user add root:secret
etcdctl auth enable
for user in ann root; do gryadkactl elect app/job --observe --user $user:secret >$user & done

hold gryadkactl elect app/job mine --user ann:secret
for user in ann root; do
  is_held lock app/job --user $user:secret
  eventually grep "^$(<token)"$'\tmine$' $user
done
resign
hold gryadkactl lock app/job --user root:secret
is_held lock app/job --user ann:secret
exits 2 'status 40[13]' gryadkactl lock other --user ann:secret -- touch ran
exits 2 'login is wrong' gryadkactl lock app/job --user ann:wrong -- touch ran
[[ ! -e ran ]]

# shellcheck shell=bash
# shellcheck disable=SC2086 # Some variables hold several arguments.
echo tulip >password
member '' http --root-password-file=password --listen-dashboard-urls=http://127.0.0.1:8200
gryadkactl status --wait 100s
etcdctl --user root:tulip user add ann:rose
for words in 'v3 get k' 'backup saved'; do
  fails 'a login is needed' gryadkactl $words
  fails 'the login is wrong' gryadkactl $words --user root:tulpi
  fails 'permission denied\|the role root' gryadkactl $words --user ann:rose
  if grep 'login\|listener' out; then exit 1; fi
  # The note is left out if the node is slow.
  says() {
    until gryadkactl $words --command-timeout 1s --endpoints :$1 --user root:tulip 2>&1 |
      grep "is not a client listener, but $2"; do ((SECONDS < 100)); done
  }
  says 8200 'a dashboard listener'
  says 2380 'a peer'
done

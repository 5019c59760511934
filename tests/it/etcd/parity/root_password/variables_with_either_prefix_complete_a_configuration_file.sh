# shellcheck shell=bash
set -x
echo secret >password; echo 'bcrypt-cost: 4' >settings
GRYADKA_ROOT_PASSWORD_FILE=password GRYADKA_LISTEN_DASHBOARD_URLS=http://127.0.0.1:8200 \
  ETCD_DASHBOARD_WRITES=true GRYADKA_PORT=tcp://127.0.0.1:1 \
  gryadka-etcd --config-file settings 2>server.log &
gryadkactl status --wait 100s
gryadkactl v3 put k v 2>&1 | grep 'a login is needed'
curl -fsS -u root:secret 127.0.0.1:8200/viewer | grep '"v3Writes":true'
grep -m1 'unknown variable.*GRYADKA_PORT' <(tail -Fn +1 server.log)

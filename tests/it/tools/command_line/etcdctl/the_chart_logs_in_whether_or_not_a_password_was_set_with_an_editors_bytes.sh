# shellcheck shell=bash
echo 127.0.0.1 localhost g-0.g.n.svc g-client.n.svc >hosts; mount --bind hosts /etc/hosts
mkdir passwords; printf '\xef\xbb\xbfsecret\r\n' >passwords/root
gryadka-etcd --root-password-file=passwords/root --bcrypt-cost=4 2>server.log &
ctl() {
  gryadkactl chart --name=g --namespace=n --protocol=raft --scheme=http --replicas=1 \
    --restores=false --forgets-users=false --{files,secrets,volume,scratch}=. ctl -- "$@"
}
gryadkactl status --wait 100s --user root:secret
ctl v3 put k v
curl -fsS -u root:secret 127.0.0.1:2379/v3/auth/user/changepw \
  -d '{"name": "root", "password": "\ufeffsecret\r"}'
ctl v3 get k
gryadkactl v3 get k --user "root:$(<passwords/root)"
fails GRYADKA_PLAINTEXT_TOKEN gryadkactl v3 get k --endpoints g-0.g.n.svc:2379 --user root:x

# shellcheck shell=bash
save() { gryadkactl import-etcd "$ETCDCTL_ENDPOINTS" --output saved; }
fresh etcd; soon etcdctl put a 1; etcdctl put b 1; save
etcdctl del a; etcdctl put a 2; etcdctl put b 2; save; kept saved 0
fresh etcd; soon etcdctl put c 1; for key in d e f g h i; do etcdctl put $key 1; done
save; kept saved 1

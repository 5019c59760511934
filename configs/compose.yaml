# Two clusters of three nodes, without authentication (docs/etcd/containers.md):
#
#   docker compose -f configs/compose.yaml build p1
#   docker compose -f configs/compose.yaml up
#
# p1 to p3 serve Redis locks on localhost:6379 to 6381, v2 on 8001 to 8003, and a dashboard on 8201.
# e1 to e3 serve etcd v3 on localhost:2379, 22379 and 32379.
x-node: &node
  image: gryadka:0.10.0
  build: {context: .., dockerfile: configs/Dockerfile, args: [GRYADKA_BUILD]}
  # Unlike on-failure, this also starts the nodes after the engine or the machine has restarted.
  restart: unless-stopped
  stop_grace_period: 15s

x-cluster: &cluster ./compose-cluster.json:/etc/gryadka/cluster.json:ro

x-caspaxos: &caspaxos
  <<: *node
  # The command is the node's name.
  entrypoint: [sh, -c, 'gryadkactl deploy /etc/gryadka/cluster.json --out /tmp && exec gryadka "/tmp/$$0.json"']
  environment:
    # With "key", pipelined commands on different keys commit concurrently.
    GRYADKA_REDIS_ORDER: ${GRYADKA_REDIS_ORDER:-}
    # This keeps web pages out. Add any name with dots that your clients use, after a comma.
    GRYADKA_HOST_WHITELIST: local

x-etcd: &etcd
  <<: *node
  entrypoint: [etcd]
  environment:
    ETCD_DATA_DIR: /var/lib/gryadka/etcd
    ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
    ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
    ETCD_INITIAL_CLUSTER: e1=http://e1:2380,e2=http://e2:2380,e3=http://e3:2380
    ETCD_AUTO_COMPACTION_RETENTION: 1h
    ETCD_HOST_WHITELIST: local

services:
  p1:
    <<: *caspaxos
    command: [p1]
    ports: ["127.0.0.1:6379:6379", "127.0.0.1:8001:8001", "127.0.0.1:8201:8201"]
    volumes: [*cluster, "p1:/var/lib/gryadka"]
  p2:
    <<: *caspaxos
    command: [p2]
    ports: ["127.0.0.1:6380:6379", "127.0.0.1:8002:8001"]
    volumes: [*cluster, "p2:/var/lib/gryadka"]
  p3:
    <<: *caspaxos
    command: [p3]
    ports: ["127.0.0.1:6381:6379", "127.0.0.1:8003:8001"]
    volumes: [*cluster, "p3:/var/lib/gryadka"]
  e1:
    <<: *etcd
    command: [--name=e1, "--advertise-client-urls=http://e1:2379", "--initial-advertise-peer-urls=http://e1:2380"]
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["e1:/var/lib/gryadka"]
  e2:
    <<: *etcd
    command: [--name=e2, "--advertise-client-urls=http://e2:2379", "--initial-advertise-peer-urls=http://e2:2380"]
    ports: ["127.0.0.1:22379:2379"]
    volumes: ["e2:/var/lib/gryadka"]
  e3:
    <<: *etcd
    command: [--name=e3, "--advertise-client-urls=http://e3:2379", "--initial-advertise-peer-urls=http://e3:2380"]
    ports: ["127.0.0.1:32379:2379"]
    volumes: ["e3:/var/lib/gryadka"]

volumes:
  p1:
  p2:
  p3:
  e1:
  e2:
  e3:

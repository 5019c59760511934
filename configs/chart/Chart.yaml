apiVersion: v2
name: gryadka
description: A replicated key-value server with etcd's v3 API (Raft) or Redis locks (CASPaxos)
type: application
version: 0.10.0
appVersion: 0.10.0
kubeVersion: ">=1.27.0-0"
keywords: [etcd, redis, raft, caspaxos, key-value, locks]
annotations:
  licenses: MIT OR Apache-2.0

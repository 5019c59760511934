//! The etcd v3 keyspace as a pure state machine.

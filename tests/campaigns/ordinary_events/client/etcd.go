package main

import (
	"context"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
)

type etcdStore struct{ client *etcd.Client }

func connectEtcd(to target) store {
	// gRPC's own pauses between attempts to connect grow to many seconds, and would hide the servers' times.
	pauses := backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1, MaxDelay: 100 * time.Millisecond}
	reconnect := grpc.WithConnectParams(grpc.ConnectParams{Backoff: pauses, MinConnectTimeout: deadline})
	return etcdStore{must(etcd.New(etcd.Config{
		Endpoints:   to.addresses,
		TLS:         to.tls,
		Username:    to.user,
		Password:    to.password,
		DialOptions: []grpc.DialOption{reconnect},
		Logger:      zap.NewNop(),
	}))}
}

func (s etcdStore) write(ctx context.Context, key, value string) error {
	_, err := s.client.Put(ctx, key, value)
	return err
}

func (s etcdStore) read(ctx context.Context, key string) error {
	_, err := s.client.Get(ctx, key)
	return err
}

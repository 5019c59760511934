package main

import (
	"context"
	"crypto/rand"
	"strings"

	etcd "go.etcd.io/etcd/client/v3"
)

const (
	dailyConnections = 12
	keysPerLease     = 100
	leakedTTL        = 60
)

// A leak never lets go of its connections, watches, leases or keys. They end with the process.
type leak struct{}

func newLeak() workload { return leak{} }

func (leak) finish() {}

func (leak) day(today order) {
	var clients [dailyConnections]*etcd.Client
	for i := range clients {
		clients[i] = connect(hosts()...)
	}
	spread(today.Count/keysPerLease, dailyConnections, today.Seconds, func(worker, _ int) {
		client := clients[worker]
		attempt(func(ctx context.Context) error {
			lease, err := client.Grant(ctx, leakedTTL)
			if err != nil {
				return err
			}
			if _, err = client.KeepAlive(context.Background(), lease.ID); err != nil {
				return err
			}
			puts := make([]etcd.Op, keysPerLease)
			for i := range puts {
				puts[i] = etcd.OpPut("/app/leak/"+strings.Repeat(rand.Text(), 7), "", etcd.WithLease(lease.ID))
			}
			if _, err = client.Txn(ctx).Then(puts...).Commit(); err == nil {
				note("leaked", keysPerLease)
				go client.Watch(context.Background(), string(puts[0].KeyBytes()))
			}
			return err
		})
	})
}

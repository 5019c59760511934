package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"syscall"

	"github.com/redis/go-redis/v9"
)

// A Sentinel client stays with one node. So that an event on any node meets a client, one starts
// on each node, and they take the requests in turn.
type redisStore struct {
	clients []*redis.Client
	turn    atomic.Uint64
}

// go-redis checks that an idle connection is still open only if it can reach the socket. Otherwise
// each connection in its pool fails one request after a restart, whatever the server does.
type inspectable struct{ *tls.Conn }

func (c inspectable) SyscallConn() (syscall.RawConn, error) {
	return c.NetConn().(syscall.Conn).SyscallConn()
}

func connectRedis(to target) store {
	cluster := &redisStore{}
	for _, first := range to.addresses {
		cluster.clients = append(cluster.clients, startOn(first, to))
	}
	return cluster
}

// startOn returns a client that knows all nodes, and has found the node `first`.
func startOn(first string, to target) *redis.Client {
	var hasStarted atomic.Bool
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: deadline / 2}, Config: to.tls}
	client := redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName:       "gryadka",
		SentinelAddrs:    to.addresses,
		Username:         to.user,
		Password:         to.password,
		SentinelUsername: to.user,
		SentinelPassword: to.password,
		// As docs/gryadka/redis-clients.md advises, it has a socket timeout and resends no command.
		ReadTimeout:           deadline / 2,
		MaxRetries:            -1,
		DialerRetries:         1,
		ContextTimeoutEnabled: true,
		Dialer: func(ctx context.Context, network, address string) (net.Conn, error) {
			if address != first && !hasStarted.Load() {
				return nil, errors.New("this client starts on another node")
			}
			connection, err := dialer.DialContext(ctx, network, address)
			if err != nil {
				// go-redis takes a wrapped timeout for the caller's deadline, and then asks no other Sentinel.
				return nil, fmt.Errorf("%v", err)
			}
			return inspectable{connection.(*tls.Conn)}, nil
		},
	})
	must(client.Ping(context.Background()).Result())
	hasStarted.Store(true)
	return client
}

func (s *redisStore) next() *redis.Client {
	return s.clients[s.turn.Add(1)%uint64(len(s.clients))]
}

func (s *redisStore) write(ctx context.Context, key, value string) error {
	return s.next().Set(ctx, key, value, 0).Err()
}

func (s *redisStore) read(ctx context.Context, key string) error {
	if err := s.next().Get(ctx, key).Err(); !errors.Is(err, redis.Nil) {
		return err
	}
	return nil
}

package main

import (
	"context"
	"errors"

	"github.com/bsm/redislock"
	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
)

func newGoRedis(target servers) *redis.Client {
	if target.areSentinels {
		return redis.NewFailoverClient(&redis.FailoverOptions{MasterName: master, SentinelAddrs: target.addresses})
	}
	return redis.NewClient(&redis.Options{Addr: target.addresses[0]})
}

func connectGoRedis(target servers) (actions, error) {
	client, ctx := newGoRedis(target), context.Background()
	return actions{
		"lock": func(key, token string) (bool, error) {
			return client.SetNX(ctx, key, token, ttl).Result()
		},
		"unlock": func(key, token string) (bool, error) {
			return client.Eval(ctx, release, []string{key}, token).Bool()
		},
	}, nil
}

func connectRedsync(target servers) (actions, error) {
	locks := redsync.New(goredis.NewPool(newGoRedis(target)))
	held := map[string]*redsync.Mutex{}
	return actions{
		"lock": func(key, _ string) (bool, error) {
			held[key] = locks.NewMutex(key, redsync.WithExpiry(ttl))
			err := held[key].TryLock()
			if taken := new(redsync.ErrTaken); errors.As(err, &taken) {
				return false, nil
			}
			return err == nil, err
		},
		"unlock": func(key, _ string) (bool, error) {
			return held[key].Unlock()
		},
	}, nil
}

func connectRedislock(target servers) (actions, error) {
	locks, ctx := redislock.New(newGoRedis(target)), context.Background()
	held := map[string]*redislock.Lock{}
	return actions{
		"lock": func(key, _ string) (_ bool, err error) {
			if held[key], err = locks.Obtain(ctx, key, ttl, nil); errors.Is(err, redislock.ErrNotObtained) {
				return false, nil
			}
			return err == nil, err
		},
		"unlock": func(key, _ string) (bool, error) {
			err := held[key].Release(ctx)
			return err == nil, err
		},
	}, nil
}

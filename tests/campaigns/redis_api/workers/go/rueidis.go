package main

import (
	"context"

	"github.com/redis/rueidis"
)

func connectRueidis(target servers) (actions, error) {
	// The client-side cache needs CLIENT TRACKING, which gryadka lacks.
	options := rueidis.ClientOption{InitAddress: target.addresses[:1], DisableCache: true}
	if target.areSentinels {
		options.InitAddress, options.Sentinel.MasterSet = target.addresses, master
	}
	client, err := rueidis.NewClient(options)
	if err != nil {
		return nil, err
	}
	script, ctx := rueidis.NewLuaScript(release), context.Background()
	return actions{
		"lock": func(key, token string) (bool, error) {
			err := client.Do(ctx, client.B().Set().Key(key).Value(token).Nx().Px(ttl).Build()).Error()
			if rueidis.IsRedisNil(err) {
				return false, nil
			}
			return err == nil, err
		},
		"unlock": func(key, token string) (bool, error) {
			return script.Exec(ctx, client, []string{key}, []string{token}).AsBool()
		},
	}, nil
}

// etcd's traffic, and the record of what its clients saw.

package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.uber.org/zap"
	"golang.org/x/time/rate"
)

const (
	keyCount = 10
	// With etcd's 200 ms, most requests fail on a busy machine. Most faults still last longer.
	requestTimeout = time.Second
)

type recording struct {
	endpoints []string
	// The collectors watch all keys, one on each member.
	users, collectors *client.ClientSet
	running           sync.WaitGroup
	finish            chan struct{}
	cancelRequests    context.CancelFunc
	lastRevision      chan int64
	collected         chan struct{}
	// Valid once collected is closed.
	collectorError error
}

func startTraffic(w workload, endpoints []string) (*recording, error) {
	traffic.RequestTimeout = requestTimeout
	ids, began, quiet := identity.NewIDProvider(), time.Now(), zap.NewNop()
	r := &recording{
		endpoints: endpoints, users: client.NewSet(ids, began), collectors: client.NewSet(ids, began),
		finish: make(chan struct{}), lastRevision: make(chan int64, 1), collected: make(chan struct{}),
	}
	// The validators require a recorded read of the empty store.
	reader, err := r.users.NewClient(endpoints)
	must(err)
	if err := retry("the first read", func(ctx context.Context) error {
		_, err := reader.Get(ctx, "key")
		return err
	}); err != nil {
		return nil, err
	}
	go func() {
		defer close(r.collected)
		r.collectorError = client.CollectClusterWatchEvents(context.Background(), client.CollectClusterWatchEventsParam{
			Lg: quiet, Endpoints: endpoints, MaxRevisionChan: r.lastRevision, ClientSet: r.collectors,
		})
	}()

	var ctx context.Context
	ctx, r.cancelRequests = context.WithCancel(context.Background())
	// Many short rounds meet more faults for their CPU time than a few busy ones.
	profile := &traffic.KeyValueVeryLow
	limiter := rate.NewLimiter(rate.Limit(profile.MaximalQPS), profile.BurstableQPS)
	keys, storage := traffic.NewKeyStore(keyCount, "key"), traffic.NewKubernetesStorage()
	must(traffic.SimulateKeyValueTraffic(ctx, &r.running, profile, endpoints, r.users, w, traffic.RunTrafficLoopParam{
		QPSLimiter: limiter, IDs: ids, LeaseIDStorage: identity.NewLeaseIDStorage(), KeyStore: keys, Storage: storage,
		NonUniqueRequestConcurrencyLimiter: traffic.NewConcurrencyLimiter(profile.MaxNonUniqueRequestConcurrency),
		Finish:                             r.finish,
	}))
	// Half of etcd's number, which still gives each member a watcher of its own.
	watch := traffic.WatchDefault
	watch.MemberClientCount, watch.ClusterClientCount = clusterSize, 1
	must(traffic.SimulateWatchTraffic(ctx, &r.running, &watch, endpoints, r.users, w, traffic.RunWatchLoopParam{
		Config: watch, QPSLimiter: limiter, KeyStore: keys, Storage: storage, Finish: r.finish, Logger: quiet,
	}))
	must(traffic.SimulateCompactionTraffic(ctx, &r.running, &traffic.CompactionDefault, endpoints, r.users, w,
		traffic.RunCompactLoopParam{Period: traffic.CompactionDefault.Period, Finish: r.finish}))
	return r, nil
}

// stop ends the traffic. It returns the history even if the verdict on the recording is not ok.
func (r *recording) stop() ([]report.ClientReport, verdict) {
	close(r.finish)
	// Some requests have no timeout of their own.
	timer := time.AfterFunc(attemptTimeout, r.cancelRequests)
	r.running.Wait()
	timer.Stop()

	// The validators require that the last write succeeds.
	writer, err := r.users.NewClient(r.endpoints)
	must(err)
	attempt := 0
	err = retry("the last write", func(ctx context.Context) error {
		attempt++
		_, err := writer.Put(ctx, "tombstone", fmt.Sprint("last-", attempt))
		return err
	})
	reports := r.users.Reports()
	r.lastRevision <- report.OperationsMaxRevision(reports)
	if late := await("each member's watch to reach the last write", r.collected); late != nil {
		// etcd's collectors cannot be stopped, so their reports cannot be read.
		return reports, inconclusiveIf(errors.Join(err, late))
	}
	return append(reports, r.collectors.Reports()...), worst(inconclusiveIf(err), violationIf(r.collectorError))
}

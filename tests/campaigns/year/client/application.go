package main

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	keys          = 10_000
	writers       = 8
	dailySessions = 24
	sessionTTL    = 5
	eventTimeout  = 5 * time.Minute
)

func connect(hosts ...string) *etcd.Client {
	config := etcd.Config{TLS: security(), Logger: zap.NewNop(),
		DialKeepAliveTime: requestTimeout, DialKeepAliveTimeout: requestTimeout}
	for _, host := range hosts {
		config.Endpoints = append(config.Endpoints, "https://"+host+":2379")
	}
	return must(etcd.New(config))
}

func attempt(request func(context.Context) error) bool {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	err := request(ctx)
	if err != nil {
		note("errors", err.Error())
		time.Sleep(retryPause)
	}
	return err == nil
}

// A block is a group of keys that one writer always writes together.
type block struct {
	Keys    []string
	Version int64
}

// write raises each key's version by one. The comparison makes a retry harmless, and shows a lost
// write before it is overwritten.
func (b *block) write(client *etcd.Client) {
	puts := make([]etcd.Op, len(b.Keys))
	for i, key := range b.Keys {
		sum := sha256.Sum256(fmt.Appendf(nil, "%s %d", key, b.Version+1))
		puts[i] = etcd.OpPut(key, hex.EncodeToString(sum[:]))
	}
	var response *etcd.TxnResponse
	isRetry := false
	for !attempt(func(ctx context.Context) (err error) {
		response, err = client.Txn(ctx).If(etcd.Compare(etcd.Version(b.Keys[0]), "=", b.Version)).
			Then(puts...).Else(etcd.OpGet(b.Keys[0])).Commit()
		return err
	}) {
		isRetry = true
	}
	if response.Succeeded {
		b.Version++
		return
	}
	var found int64
	for _, pair := range response.Responses[0].GetResponseRange().Kvs {
		found = pair.Version
	}
	note("mismatches", []any{b.Keys[0], b.Version, found, isRetry})
	b.Version = found
}

// An application keeps one client for the whole year, and another for each day's sessions.
type application struct {
	client *etcd.Client
	blocks [writers][]*block
	turns  [writers]int
	today  atomic.Int64
	// The key of each day's single writes. It then has to last for the rest of the year.
	diary   map[int64]*block
	watched atomic.Int64
	pending sync.WaitGroup
}

func newApplication() workload {
	a := &application{client: connect(hosts()...), diary: map[int64]*block{}}
	go a.watchDiary()
	a.pending.Go(func() {
		probe(func() {
			day := a.today.Load()
			if a.diary[day] == nil {
				a.diary[day] = &block{Keys: []string{fmt.Sprintf("/app/diary/%03d", day)}}
			}
			a.diary[day].write(a.client)
		})
	})
	return a
}

func (a *application) watchDiary() {
	for next := int64(1); ; time.Sleep(retryPause) {
		for response := range a.client.Watch(context.Background(), "/app/diary/", etcd.WithPrefix(),
			etcd.WithRev(next)) {
			if response.CompactRevision != 0 {
				note("events", nil)
				next = response.CompactRevision
			}
			for _, event := range response.Events {
				note("events", []any{string(event.Kv.Key), event.Kv.Version})
				a.watched.Store(event.Kv.ModRevision)
				next = event.Kv.ModRevision + 1
			}
		}
	}
}

// session puts a key with a lease, and watches it until the lease has been revoked or has expired.
func session(client *etcd.Client, key string, revokes bool) string {
	var lease *etcd.LeaseGrantResponse
	var put *etcd.PutResponse
	asked := now()
	if !attempt(func(ctx context.Context) (err error) {
		if lease, err = client.Grant(ctx, sessionTTL); err == nil {
			put, err = client.Put(ctx, key, "", etcd.WithLease(lease.ID))
		}
		return err
	}) {
		return "not started"
	}
	ctx, cancel := context.WithTimeout(context.Background(), eventTimeout)
	defer cancel()
	responses := client.Watch(ctx, key, etcd.WithRev(put.Header.Revision+1), etcd.WithFilterPut())
	attempt(func(ctx context.Context) (err error) {
		if _, err = client.KeepAliveOnce(ctx, lease.ID); err == nil && revokes {
			_, err = client.Revoke(ctx, lease.ID)
		}
		return err
	})
	switch response := <-responses; {
	case response.CompactRevision != 0:
		return "compacted"
	case len(response.Events) == 0:
		return fmt.Sprint("no event: ", response.Err())
	case revokes:
		return "revoked"
	case now()-asked < sessionTTL:
		return "expired early"
	}
	return "expired"
}

func (a *application) day(today order) {
	a.today.Store(int64(today.Day))
	for number := 0; today.Day == 0 && number < keys/today.Batch; number++ {
		b := &block{}
		for i := range today.Batch {
			b.Keys = append(b.Keys, fmt.Sprintf("/app/data/%04d", number*today.Batch+i))
		}
		a.blocks[number%writers] = append(a.blocks[number%writers], b)
	}
	a.pending.Go(func() {
		client := connect(hosts()...)
		defer client.Close()
		var sessions sync.WaitGroup
		spread(dailySessions, 1, today.Seconds, func(_, number int) {
			key := fmt.Sprintf("/app/sessions/%d/%d", today.Day, number)
			sessions.Go(func() { note("sessions", session(client, key, number%2 == 0)) })
		})
		sessions.Wait()
	})
	spread((today.Count+today.Batch-1)/today.Batch, writers, today.Seconds, func(writer, _ int) {
		a.blocks[writer][a.turns[writer]%len(a.blocks[writer])].write(a.client)
		a.turns[writer]++
	})
}

func (a *application) finish() {
	a.pending.Wait()
	last := must(a.client.Get(context.Background(), "/app/diary/", etcd.WithLastRev()...)).Kvs[0]
	for end := time.Now().Add(eventTimeout); a.watched.Load() < last.ModRevision && time.Now().Before(end); {
		time.Sleep(retryPause)
	}
	for _, b := range a.diary {
		note("blocks", b)
	}
	for _, blocks := range a.blocks {
		for _, b := range blocks {
			note("blocks", b)
		}
	}
}

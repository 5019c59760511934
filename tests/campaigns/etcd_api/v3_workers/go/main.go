// Uses etcd's Go client until it is killed, and prints the reports that v3_verdicts.py judges.
//
//	worker ENDPOINT...
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

const (
	patience = 10 * time.Second
	shortTTL = 3
	// No fault lasts this long.
	longTTL = 30
)

var forever = context.Background()

func connect(endpoints ...string) *etcd.Client {
	client, err := etcd.New(etcd.Config{Endpoints: endpoints, Logger: zap.NewNop()})
	if err != nil {
		panic(err)
	}
	return client
}

func repeat(job string, step func() error) {
	for {
		if err := step(); err != nil {
			fmt.Println("error", job, err)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// hold reads the recipe's key and later overwrites it. The write only requires that the holder's own
// key still exists, so nothing but the recipe keeps another holder from writing in between.
func hold(ctx context.Context, client *etcd.Client, recipe, ownKey string) error {
	own, err := client.Get(ctx, ownKey)
	if err != nil || len(own.Kvs) == 0 {
		return err
	}
	token := own.Kvs[0].CreateRevision
	before, err := client.Get(ctx, recipe)
	if err != nil {
		return err
	}
	time.Sleep(20 * time.Millisecond)
	isOwner := etcd.Compare(etcd.CreateRevision(ownKey), "=", token)
	put, err := client.Txn(ctx).If(isOwner).Then(etcd.OpPut(recipe, ownKey)).Commit()
	if err == nil && put.Succeeded {
		fmt.Println("held", recipe, token, before.Header.Revision, put.Header.Revision)
	}
	return err
}

func lock(ctx context.Context, session *concurrency.Session) error {
	mutex := concurrency.NewMutex(session, "locks")
	if err := mutex.Lock(ctx); err != nil {
		return err
	}
	if err := hold(ctx, session.Client(), "lock", mutex.Key()); err != nil {
		return err
	}
	return mutex.Unlock(ctx)
}

func lead(ctx context.Context, session *concurrency.Session) error {
	election := concurrency.NewElection(session, "elections")
	if err := election.Campaign(ctx, "elected"); err != nil {
		return err
	}
	if err := election.Proclaim(ctx, "proclaimed"); err != nil {
		return err
	}
	if err := hold(ctx, session.Client(), "election", election.Key()); err != nil {
		return err
	}
	return election.Resign(ctx)
}

// contend takes turns in one session until there is an error.
func contend(client *etcd.Client, turn func(context.Context, *concurrency.Session) error) error {
	session, err := concurrency.NewSession(client, concurrency.WithTTL(shortTTL))
	if err != nil {
		return err
	}
	defer session.Close()
	for err == nil {
		ctx, cancel := context.WithTimeout(forever, patience)
		err = turn(ctx, session)
		cancel()
	}
	return err
}

func observe(client *etcd.Client) error {
	session, err := concurrency.NewSession(client)
	if err != nil {
		return err
	}
	defer session.Close()
	for leader := range concurrency.NewElection(session, "elections").Observe(forever) {
		fmt.Println("observed election", leader.Kvs[0].CreateRevision)
	}
	return fmt.Errorf("the observation ended")
}

func keep(client *etcd.Client) {
	session, err := concurrency.NewSession(client, concurrency.WithTTL(longTTL))
	if err != nil {
		panic(err)
	}
	fmt.Println("keeps lease", int64(session.Lease()))
	<-session.Done()
	fmt.Println("ended lease")
}

// abandon grants a lease, and reports how long its key lasts without a renewal.
func abandon(client *etcd.Client) error {
	ctx, cancel := context.WithTimeout(forever, patience)
	defer cancel()
	began := time.Now()
	lease, err := client.Grant(ctx, shortTTL)
	if err != nil {
		return err
	}
	key := fmt.Sprint("abandoned/", lease.ID)
	if _, err := client.Put(ctx, key, "", etcd.WithLease(lease.ID)); err != nil {
		return err
	}
	for {
		found, err := client.Get(ctx, key)
		if err != nil {
			return err
		}
		if found.Count == 0 {
			fmt.Println("expired lease", shortTTL*1000, time.Since(began).Milliseconds())
			return nil
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// watch leaves it to the library to resume after a fault.
func watch(client *etcd.Client, endpoint string) {
	for response := range client.Watch(forever, "", etcd.WithPrefix(), etcd.WithRev(1)) {
		for _, event := range response.Events {
			fmt.Println("saw", endpoint, event.Kv.ModRevision, event.Type, string(event.Kv.Key))
		}
	}
	fmt.Println("ended watch", endpoint)
}

func main() {
	endpoints := os.Args[1:]
	for _, endpoint := range endpoints {
		client := connect(endpoint)
		go repeat("lock", func() error { return contend(client, lock) })
		go repeat("election", func() error { return contend(client, lead) })
		go repeat("lease", func() error { return abandon(client) })
		go watch(client, endpoint)
	}
	client := connect(endpoints...)
	go keep(client)
	go watch(client, "all")
	repeat("observer", func() error { return observe(client) })
}

// Adds keys, and then writes, watches and holds locks until it is killed. It takes etcdctl's
// variables, and prints the reports that hosts/round_trip.py judges.
//
//	steady KEYS
package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	etcd "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

const (
	keysPerTxn = 125
	lockTTL    = 5
)

var forever = context.Background()

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func connect() *etcd.Client {
	files := transport.TLSInfo{
		TrustedCAFile: os.Getenv("ETCDCTL_CACERT"),
		CertFile:      os.Getenv("ETCDCTL_CERT"),
		KeyFile:       os.Getenv("ETCDCTL_KEY"),
	}
	name, password, _ := strings.Cut(os.Getenv("ETCDCTL_USER"), ":")
	return must(etcd.New(etcd.Config{
		Endpoints: strings.Split(os.Getenv("ETCDCTL_ENDPOINTS"), ","),
		TLS:       must(files.ClientConfig()),
		Username:  name,
		Password:  password,
		Logger:    zap.NewNop(),
	}))
}

func fill(client *etcd.Client, count int) {
	const writers = 4
	var group sync.WaitGroup
	for writer := range writers {
		group.Go(func() {
			for first := writer * keysPerTxn; first < count; first += writers * keysPerTxn {
				var puts []etcd.Op
				for number := first; number < min(first+keysPerTxn, count); number++ {
					key := fmt.Sprintf("/app/bulk/%09d", number)
					puts = append(puts, etcd.OpPut(key, fmt.Sprintf("%-256s", key)))
				}
				must(client.Txn(forever).Then(puts...).Commit())
			}
		})
	}
	group.Wait()
}

// hold keeps a lock, and reports when its session ends or its key is gone.
func hold(client *etcd.Client, name string) {
	session := must(concurrency.NewSession(client, concurrency.WithTTL(lockTTL)))
	mutex := concurrency.NewMutex(session, name)
	if err := mutex.Lock(forever); err != nil {
		panic(err)
	}
	fmt.Println("holds", mutex.Key())
	<-session.Done()
	fmt.Println("lost", mutex.Key())
}

// watch leaves it to the library to resume after a switch.
func watch(client *etcd.Client, revision int64) {
	for response := range client.Watch(forever, "/app/written/", etcd.WithPrefix(), etcd.WithRev(revision)) {
		for _, event := range response.Events {
			fmt.Println("saw", string(event.Kv.Key), event.Kv.ModRevision)
		}
		if err := response.Err(); err != nil {
			fmt.Println("error in the watch:", err)
		}
	}
	fmt.Println("ended the watch")
}

func main() {
	client := connect()
	fill(client, must(strconv.Atoi(os.Args[1])))
	go watch(connect(), must(client.Get(forever, "/app/")).Header.Revision+1)
	for number := range 3 {
		go hold(connect(), fmt.Sprint("/app/locks/", number))
	}
	for number, began := 0, time.Now(); ; number++ {
		key := fmt.Sprint("/app/written/", number)
		ctx, cancel := context.WithTimeout(forever, time.Second)
		if put, err := client.Put(ctx, key, ""); err == nil {
			fmt.Println("wrote", key, put.Header.Revision, time.Since(began).Seconds())
		} else {
			fmt.Println("error", time.Since(began).Seconds(), err)
		}
		cancel()
		time.Sleep(20 * time.Millisecond)
	}
}

// The client of the campaign ordinary-events. It runs until it is killed.
//
//	client etcd|redis steady|large CA_FILE USER:PASSWORD HOST:PORT...
//
// steady starts a write or a read every 50 ms, whether or not the earlier ones have ended. large
// writes values of 1 MB, one after another. Both print a line for each request: the Unix time at
// which it started, followed by the error if it failed.
package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
)

const (
	interval = 50 * time.Millisecond
	deadline = time.Second
)

type store interface {
	write(ctx context.Context, key, value string) error
	read(ctx context.Context, key string) error
}

type target struct {
	addresses      []string
	tls            *tls.Config
	user, password string
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func report(request func(context.Context) error) {
	ctx, cancel := context.WithTimeout(context.Background(), deadline)
	defer cancel()
	started, outcome := time.Now(), ""
	if err := request(ctx); err != nil {
		outcome = fmt.Sprintf(" %q", err)
	}
	fmt.Printf("%.3f%s\n", float64(started.UnixMilli())/1e3, outcome)
}

func steady(cluster store) {
	value := strings.Repeat("s", 100)
	for turn, ticks := 0, time.Tick(interval); ; turn++ {
		<-ticks
		// Each write adds a key, because a full quota may still let a value be replaced.
		key := fmt.Sprint("app/steady/", turn/2)
		go report(func(ctx context.Context) error {
			if turn%2 == 0 {
				return cluster.write(ctx, key, value)
			}
			return cluster.read(ctx, key)
		})
	}
}

func large(cluster store) {
	value := strings.Repeat("l", 1_000_000)
	for {
		report(func(ctx context.Context) error { return cluster.write(ctx, "app/large", value) })
	}
}

func main() {
	if len(os.Args) < 6 {
		log.Fatal("usage: client etcd|redis steady|large CA_FILE USER:PASSWORD HOST:PORT...")
	}
	connect := map[string]func(target) store{"etcd": connectEtcd, "redis": connectRedis}[os.Args[1]]
	load := map[string]func(store){"steady": steady, "large": large}[os.Args[2]]
	if connect == nil || load == nil {
		log.Fatalf("unknown API or load: %s %s", os.Args[1], os.Args[2])
	}
	files := transport.TLSInfo{TrustedCAFile: os.Args[3]}
	user, password, _ := strings.Cut(os.Args[4], ":")
	load(connect(target{os.Args[5:], must(files.ClientConfig()), user, password}))
}

// redsync's lock as a holder of main.py. Argument: the node's port.
package main

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
)

var (
	client = redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + os.Args[1], ReadTimeout: 2 * time.Second, MaxRetries: -1})
	locks  = redsync.New(goredis.NewPool(client))
	lock   *redsync.Mutex
	kept   int64
)

func run(action string, words []string) (any, error) {
	switch action {
	case "acquire":
		ttl, err := time.ParseDuration(words[0] + "s")
		if err != nil {
			return nil, err
		}
		// The default time-out, a twentieth of the TTL, is too short for a busy machine.
		lock, kept = locks.NewMutex("lock", redsync.WithExpiry(ttl), redsync.WithTimeoutFactor(0.5)), 0
		return true, lock.TryLock()
	case "token":
		token, err := client.Do(context.Background(), "GRYADKA.TOKEN", lock.Name(), lock.Value()).Int64()
		kept = cmp.Or(kept, token)
		return token, err
	case "write":
		url := fmt.Sprintf("http://127.0.0.1:%s/?token=%d", words[0], kept)
		request, err := http.NewRequest(http.MethodPut, url, strings.NewReader(words[1]))
		if err != nil {
			return nil, err
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return nil, err
		}
		return response.StatusCode, response.Body.Close()
	case "extend":
		return lock.Extend()
	case "release":
		return lock.Unlock()
	}
	panic("unknown action " + action)
}

func main() {
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		words := strings.Fields(input.Text())
		result, err := run(words[0], words[1:])
		if err != nil {
			log.Println(words[0], err)
			result = "null"
		}
		fmt.Println(result)
	}
}

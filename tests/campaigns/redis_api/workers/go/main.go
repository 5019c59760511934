// Go's libraries as workers of workers.py.
package main

import (
	"bufio"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"
)

const master = "mymaster"

var (
	ttl     = time.Duration(number("TTL")) * time.Second
	release = os.Getenv("RELEASE")
)

type actions map[string]func(key, token string) (bool, error)

// The addresses are those of Sentinels, or else the first one is the server's.
type servers struct {
	areSentinels bool
	addresses    []string
}

var libraries = map[string]func(servers) (actions, error){
	"go-redis":  connectGoRedis,
	"redsync":   connectRedsync,
	"redislock": connectRedislock,
	"rueidis":   connectRueidis,
}

func number(variable string) int {
	value, err := strconv.Atoi(os.Getenv(variable))
	if err != nil {
		log.Fatalf("%s: %v", variable, err)
	}
	return value
}

func main() {
	target := servers{areSentinels: os.Args[2] == "sentinel"}
	for _, port := range os.Args[3:] {
		target.addresses = append(target.addresses, "127.0.0.1:"+port)
	}
	var library actions
	run := func(words []string) (isDone bool, err error) {
		if library == nil {
			if library, err = libraries[os.Args[1]](target); err != nil {
				return false, err
			}
		}
		return library[words[0]](words[1], words[2])
	}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		switch isDone, err := run(strings.Fields(input.Text())); {
		case err != nil:
			fmt.Printf("error %q\n", err)
		case isDone:
			fmt.Println("yes")
		default:
			fmt.Println("no")
		}
	}
}

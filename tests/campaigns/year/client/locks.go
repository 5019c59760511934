package main

import (
	"bufio"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	contenders  = 96
	rivals      = 6
	sharedLocks = 2
	lockTTL     = time.Second
	holdTime    = 3 * time.Millisecond
	release     = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) end return 0`
)

// A connection to the Redis API. It never resends a command, and turns to the next node on an error.
type connection struct {
	node   int
	socket net.Conn
	reader *bufio.Reader
}

// exchange is only for commands whose reply is one line.
func (c *connection) exchange(words []string) (string, error) {
	if c.socket == nil {
		address := hosts()[c.node%len(hosts())] + ":6379"
		socket, err := tls.DialWithDialer(&net.Dialer{Timeout: time.Second}, "tcp", address, security())
		if err != nil {
			return "", err
		}
		c.socket, c.reader = socket, bufio.NewReader(socket)
	}
	request := fmt.Appendf(nil, "*%d\r\n", len(words))
	for _, word := range words {
		request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(word), word)
	}
	c.socket.SetDeadline(time.Now().Add(requestTimeout))
	if _, err := c.socket.Write(request); err != nil {
		return "", err
	}
	return c.reader.ReadString('\n')
}

func (c *connection) moveTo(node int) {
	if c.socket != nil {
		c.socket.Close()
	}
	*c = connection{node: node}
}

// call returns "" after an error.
func (c *connection) call(words ...string) string {
	reply, err := c.exchange(words)
	if err != nil {
		reply = "-" + err.Error()
	}
	if reply = strings.TrimSpace(reply); reply[0] != '-' {
		return reply
	}
	note("errors", reply[1:])
	c.moveTo(c.node + 1)
	time.Sleep(retryPause)
	return ""
}

type locks struct {
	connections [contenders]connection
	counting    sync.WaitGroup
}

func newLocks() workload {
	l := &locks{}
	for i := range l.connections {
		l.connections[i].node = i
	}
	var counter connection
	l.counting.Go(func() {
		probe(func() {
			reply := counter.call("INCR", "counter")
			for ; reply == ""; reply = counter.call("INCR", "counter") {
				note("counts", nil)
			}
			note("counts", must(strconv.Atoi(reply[1:])))
		})
	})
	return l
}

// The rivals contend for the shared locks in every other round. Each other lock has a new name,
// which is long so that the nodes' caches are full before the early period.
func (l *locks) day(today order) {
	spread(today.Count, contenders, today.Seconds, func(worker, number int) {
		c, token := &l.connections[worker], rand.Text()
		name, abandons := "lock:"+strings.Repeat(token, 7), number%10 == 0
		if worker < rivals && number/contenders%2 == 0 {
			name, abandons = fmt.Sprint("lock:", number%sharedLocks), number == 0
		}
		asked := now()
		for {
			reply := c.call("SET", name, token, "NX", "PX", fmt.Sprint(lockTTL.Milliseconds()))
			if reply == "+OK" {
				break
			} else if reply != "" {
				note("refusals", 1)
			}
			time.Sleep(3 * holdTime)
			asked = now()
		}
		granted := now()
		released := granted + lockTTL.Seconds()
		if !abandons {
			time.Sleep(holdTime)
			released = now()
			c.call("EVAL", release, "1", name, token)
		}
		note("holds", []any{name, asked, granted, lockTTL.Seconds(), released})
	})
	// Each client returns to its own node, or they would all gather on the one that never restarts.
	for i := range l.connections {
		if c := &l.connections[i]; c.node != i || i == today.Day%contenders {
			c.moveTo(i)
		}
	}
}

func (l *locks) finish() { l.counting.Wait() }

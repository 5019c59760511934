// Runs go-zero's service discovery on the endpoints in its arguments.
//
// For each line of input, it registers an instance of that name and withdraws it again. It then
// prints "ok" if a subscriber saw both changes, and otherwise the error.
package main

import (
	"bufio"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/zeromicro/go-zero/core/discov"
	"github.com/zeromicro/go-zero/core/logx"
)

const (
	service = "orders"
	// This instance must stay registered through all faults.
	permanent = "permanent"
	// Twice the TTL of go-zero's leases.
	patience = 20 * time.Second
)

func await(subscriber *discov.Subscriber, instance string, isListed bool) error {
	deadline := time.Now().Add(patience)
	for slices.Contains(subscriber.Values(), instance) != isListed {
		if time.Now().After(deadline) {
			return fmt.Errorf("the subscriber missed a change of %s: %v", instance, subscriber.Values())
		}
		time.Sleep(10 * time.Millisecond)
	}
	if !slices.Contains(subscriber.Values(), permanent) {
		return fmt.Errorf("a live instance is missing: %v", subscriber.Values())
	}
	return nil
}

func round(endpoints []string, subscriber *discov.Subscriber, instance string) error {
	publisher := discov.NewPublisher(endpoints, service, instance)
	err := publisher.KeepAlive()
	if err == nil {
		err = await(subscriber, instance, true)
	}
	publisher.Stop()
	if err != nil {
		return err
	}
	return await(subscriber, instance, false)
}

func main() {
	logx.SetWriter(logx.NewWriter(os.Stderr))
	endpoints := os.Args[1:]
	logx.Must(discov.NewPublisher(endpoints, service, permanent).KeepAlive())
	subscriber, err := discov.NewSubscriber(endpoints, service)
	logx.Must(err)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if err := round(endpoints, subscriber, lines.Text()); err != nil {
			fmt.Printf("%q\n", err)
		} else {
			fmt.Println("ok")
		}
	}
}

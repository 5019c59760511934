// Waiting. A timeout makes a round inconclusive, because a slow machine can cause it.

package main

import (
	"context"
	"fmt"
	"time"
)

const (
	waitTimeout    = time.Minute
	attemptTimeout = 5 * time.Second
	pollInterval   = 100 * time.Millisecond
)

// retry repeats an attempt until it succeeds.
func retry(what string, attempt func(context.Context) error) error {
	for deadline := time.Now().Add(waitTimeout); ; time.Sleep(pollInterval) {
		ctx, cancel := context.WithTimeout(context.Background(), attemptTimeout)
		err := attempt(ctx)
		cancel()
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("timed out waiting for %s: %w", what, err)
		}
	}
}

// await waits until a channel is closed.
func await(what string, done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-time.After(waitTimeout):
		return fmt.Errorf("timed out waiting for %s", what)
	}
}

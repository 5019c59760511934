// The three members of a round, and what the driver asks them outside the recorded history.

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	loopback        = "127.0.0.1"
	clusterSize     = 3
	firstClientPort = 23791
	firstPeerPort   = 23801
	firstGroup      = 61000
)

type cluster struct {
	members []*member
	variant variant
	random  *rand.Rand
}

func newCluster(p plan) *cluster {
	c, scheme := &cluster{variant: p.variant, random: p.random}, "http"
	if p.variant == withTLS {
		scheme = "https"
	}
	var names, peers []string
	for i := range clusterSize {
		m := &member{name: fmt.Sprint("m", i), peerPort: firstPeerPort + i, group: uint32(firstGroup + i), program: *server}
		m.clientURL = fmt.Sprintf("%s://%s:%d", scheme, loopback, firstClientPort+i)
		m.peerURL = fmt.Sprintf("%s://%s:%d", scheme, loopback, m.peerPort)
		c.members, names, peers = append(c.members, m), append(names, m.name), append(peers, m.name+"="+m.peerURL)
	}
	for _, m := range c.members {
		m.flags = []string{
			"--name=" + m.name, "--data-dir=" + m.name, "--initial-cluster=" + strings.Join(peers, ","),
			"--listen-client-urls=" + m.clientURL, "--advertise-client-urls=" + m.clientURL,
			"--listen-peer-urls=" + m.peerURL, "--initial-advertise-peer-urls=" + m.peerURL,
			// A member that has been away for a second needs a snapshot.
			"--snapshot-count=50", "--snapshot-catchup-entries=10",
			"--watch-progress-notify-interval=100ms", fmt.Sprint("--self-repair=", p.needsSelfRepair()),
		}
		if p.variant == withTLS {
			m.flags = append(m.flags, "--cert-file="+certificateFile(m.name), "--key-file="+keyFile(m.name),
				"--peer-cert-file="+certificateFile(m.name), "--peer-key-file="+keyFile(m.name),
				"--peer-trusted-ca-file="+certificateFile("ca"), "--peer-client-cert-auth")
		}
	}
	if p.variant == withTLS {
		issueCertificates(names)
	}
	return c
}

// start bootstraps the cluster. A mixed cluster starts on the previous release, because a new
// cluster must have only one, and then upgrades one or two members.
func (c *cluster) start() error {
	for _, m := range c.members {
		if c.variant == mixed {
			m.program = *previous
		}
		m.start()
	}
	if err := c.awaitReady(); err != nil || c.variant != mixed {
		return err
	}
	for _, m := range c.members[:1+c.random.IntN(clusterSize-1)] {
		if err := m.terminate(); err != nil {
			return err
		}
		m.program = *server
		m.start()
		if err := c.awaitReady(); err != nil {
			return err
		}
	}
	return nil
}

// stop kills all members, and returns the crashes of the whole round.
func (c *cluster) stop() (crashes error) {
	for _, m := range c.members {
		m.kill()
		crashes = errors.Join(crashes, m.crash)
	}
	return crashes
}

func (c *cluster) awaitReady() error {
	for _, m := range c.members {
		if err := m.awaitReady(); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) endpoints() (urls []string) {
	for _, m := range c.members {
		urls = append(urls, m.clientURL)
	}
	return urls
}

func (c *cluster) anyMember() *member { return c.members[c.random.IntN(clusterSize)] }

func (c *cluster) anyMemberExcept(excluded *member) *member {
	for {
		if m := c.anyMember(); m != excluded {
			return m
		}
	}
}

func (c *cluster) leader() (leader *member, err error) {
	err = retry("a leader", func(ctx context.Context) error {
		for _, m := range c.members {
			if status, err := m.status(ctx); err == nil && status.Leader == status.Header.MemberId {
				leader = m
				return nil
			}
		}
		return errors.New("no member leads")
	})
	return leader, err
}

func (m *member) status(ctx context.Context) (status *clientv3.StatusResponse, err error) {
	err = m.call(func(client *clientv3.Client) error {
		status, err = client.Status(ctx, m.clientURL)
		return err
	})
	return status, err
}

// awaitWrites waits until the revision has risen by count, so a slow machine does not thin out the
// traffic between faults.
func (c *cluster) awaitWrites(count int64) error {
	client := connect(c.endpoints()...)
	defer client.Close()
	var goal int64
	return retry("writes", func(ctx context.Context) error {
		response, err := client.Get(ctx, "progress")
		if err != nil {
			return err
		}
		if goal == 0 {
			goal = response.Header.Revision + count
		}
		if response.Header.Revision < goal {
			return fmt.Errorf("the revision is %d, and not yet %d", response.Header.Revision, goal)
		}
		return nil
	})
}

func connect(endpoints ...string) *clientv3.Client {
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop()})
	must(err)
	return client
}

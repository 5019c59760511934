// The faults. Each returns once it has been undone, and fails only if a wait times out.

package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Faults last for less and for more than the election timeout of one second.
const (
	shortestFault = 500 * time.Millisecond
	longestFault  = 3 * time.Second
)

type fault struct {
	// The probability of choosing the leader as the victim. Otherwise, any member is chosen.
	leaderBias float64
	inject     func(c *cluster, victim *member) error
}

var faults = map[string]fault{
	"kill":        {0, kill},
	"kill-leader": {1, kill},
	"kill-all":    {0, killAll},
	"term":        {1, terminate},
	"pause":       {1, pause},
	"isolate":     {0.5, isolate},
	"deafen":      {0.5, deafen},
	"move-leader": {1, moveLeader},
	"defragment":  {0, defragment},
	"replace":     {0.25, replace},
	"wipe":        {0.25, repairAfter((*member).wipe)},
	"corrupt":     {0.25, repairAfter((*member).corrupt)},
}

func (c *cluster) inject(name string) (err error) {
	victim := c.anyMember()
	if c.random.Float64() < faults[name].leaderBias {
		if victim, err = c.leader(); err != nil {
			return err
		}
	}
	log.Printf("injecting %s into %s", name, victim.name)
	if err := faults[name].inject(c, victim); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

func (c *cluster) holdFault() {
	time.Sleep(shortestFault + time.Duration(c.random.Int64N(int64(longestFault-shortestFault))))
}

func kill(c *cluster, victim *member) error {
	victim.kill()
	c.holdFault()
	victim.start()
	return nil
}

func killAll(c *cluster, _ *member) error {
	for _, m := range c.members {
		m.signal(syscall.SIGKILL)
	}
	for _, m := range c.members {
		m.kill()
		m.start()
	}
	return nil
}

func terminate(c *cluster, victim *member) error {
	err := victim.terminate()
	c.holdFault()
	victim.start()
	return err
}

func pause(c *cluster, victim *member) error {
	victim.signal(syscall.SIGSTOP)
	c.holdFault()
	victim.signal(syscall.SIGCONT)
	return nil
}

func isolate(c *cluster, victim *member) error {
	outgoing := fmt.Sprintf("meta skgid %d tcp dport %d-%d drop;", victim.group, firstPeerPort, firstPeerPort+clusterSize-1)
	c.dropPackets(acceptedBy(victim) + outgoing)
	return nil
}

func deafen(c *cluster, victim *member) error {
	c.dropPackets(acceptedBy(victim))
	return nil
}

func acceptedBy(m *member) string {
	return fmt.Sprintf("tcp dport %[1]d drop; tcp sport %[1]d drop;", m.peerPort)
}

func (c *cluster) dropPackets(rules string) {
	run("nft", "table inet cut { chain out { type filter hook output priority 0; "+rules+" }; }")
	c.holdFault()
	run("nft", "delete table inet cut")
}

func run(program string, arguments ...string) {
	if output, err := exec.Command(program, arguments...).CombinedOutput(); err != nil {
		log.Panicf("%s %q: %v: %s", program, arguments, err, output)
	}
}

func moveLeader(c *cluster, leader *member) error {
	successor := c.anyMemberExcept(leader)
	return retry(successor.name+" to lead", func(ctx context.Context) error {
		status, err := successor.status(ctx)
		if err != nil || status.Leader == status.Header.MemberId {
			return err
		}
		if leader, err = c.leader(); err != nil {
			return err
		}
		return leader.call(func(client *clientv3.Client) error {
			_, err := client.MoveLeader(ctx, status.Header.MemberId)
			return err
		})
	})
}

func defragment(_ *cluster, victim *member) error {
	return retry("the defragmentation", func(ctx context.Context) error {
		return victim.call(func(client *clientv3.Client) error {
			_, err := client.Defragment(ctx, victim.clientURL)
			return err
		})
	})
}

// replace removes a member, which is dead in half of the cases, and adds an empty one.
func replace(c *cluster, victim *member) error {
	if err := c.awaitReady(); err != nil {
		return err
	}
	if c.random.IntN(2) == 0 {
		victim.kill()
	}
	client := connect(c.anyMemberExcept(victim).clientURL)
	defer client.Close()
	err := setMembership(client, victim, false)
	victim.end(true)
	if err != nil {
		return err
	}
	victim.wipe()
	if err := setMembership(client, victim, true); err != nil {
		return err
	}
	victim.wasAdded = true
	victim.start()
	return victim.awaitReady()
}

// setMembership reads the list before each attempt, because a failed attempt may have taken effect.
func setMembership(client *clientv3.Client, m *member, shouldBeListed bool) error {
	return retry("the change of members", func(ctx context.Context) error {
		list, err := client.MemberList(ctx)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(list.Members, func(listed *etcdserverpb.Member) bool {
			return slices.Contains(listed.PeerURLs, m.peerURL)
		})
		if i < 0 && shouldBeListed {
			_, err = client.MemberAdd(ctx, []string{m.peerURL})
		} else if i >= 0 && !shouldBeListed {
			_, err = client.MemberRemove(ctx, list.Members[i].ID)
		}
		return err
	})
}

// repairAfter makes a fault that harms a member's disk while the other members are intact.
func repairAfter(harm func(*member)) func(*cluster, *member) error {
	return func(c *cluster, victim *member) error {
		if err := c.awaitReady(); err != nil {
			return err
		}
		victim.kill()
		before := victim.repairs()
		harm(victim)
		victim.start()
		return retry(victim.name+" to repair itself", func(context.Context) error {
			if victim.repairs() == before {
				return errors.New("it has logged no repair")
			}
			return nil
		})
	}
}

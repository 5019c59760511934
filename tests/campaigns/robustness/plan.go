// What each round does, as a function of the seed and the round's number.

package main

import (
	"maps"
	"math/rand/v2"
	"slices"

	"go.etcd.io/etcd/tests/v3/robustness/traffic"
)

const faultsPerRound = 3

type variant string

const (
	plain   variant = "plain"
	withTLS variant = "tls"
	mixed   variant = "mixed"
)

type workload struct {
	name string
	traffic.Traffic
}

// The two lengths and plantEvery are coprime, so that all combinations occur.
var (
	variants  = []variant{plain, withTLS, mixed}
	workloads = []workload{
		{"put-delete-lease", traffic.EtcdPutDeleteLease},
		{"kubernetes", traffic.Kubernetes},
		{"put", traffic.EtcdPut},
		{"kubernetes-create-delete", traffic.KubernetesCreateDelete},
	}
)

const plantEvery = 5

type plan struct {
	number   int
	variant  variant
	workload workload
	faults   []string
	// Chooses the faults' victims and durations.
	random *rand.Rand
}

// newPlan takes the faults from successive permutations of all faults, so they are equally frequent.
func newPlan(seed uint64, number int) plan {
	p := plan{
		number:   number,
		variant:  variants[number%len(variants)],
		workload: workloads[number%len(workloads)],
		random:   rand.New(rand.NewPCG(^seed, uint64(number))),
	}
	names := slices.Sorted(maps.Keys(faults))
	for i := number * faultsPerRound; i < (number+1)*faultsPerRound; i++ {
		permutation := rand.New(rand.NewPCG(seed, uint64(i/len(names)))).Perm(len(names))
		p.faults = append(p.faults, names[permutation[i%len(names)]])
	}
	return p
}

// needsSelfRepair is false where possible, so that members without self-repair are tested too.
func (p plan) needsSelfRepair() bool {
	return slices.Contains(p.faults, "wipe") || slices.Contains(p.faults, "corrupt")
}

// Narrows the search for a linearization with what the order of writes has established.
//
// The search is exponential in the number of concurrent operations, and a failed write is concurrent
// with everything after it. The steps here only take choices away from the search. Any linearization
// of the narrowed history is also one of the recorded history, so they cannot hide a violation.

package main

import (
	"fmt"
	"maps"
	"slices"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// A position orders operations: the write of a revision precedes the operations that saw it.
type position int64

func writing(revision int64) position { return position(2 * revision) }
func seeing(revision int64) position  { return position(2*revision + 1) }

// narrow returns a narrowed copy of the history, and an error if its revisions contradict its times.
func narrow(reports []report.ClientReport, o *order) ([]report.ClientReport, error) {
	reports = slices.Clone(reports)
	positions := map[position][]*porcupine.Operation{}
	for i, r := range reports {
		// The capacity keeps the pointers valid.
		kept := make([]porcupine.Operation, 0, len(r.KeyValue))
		for j := range r.KeyValue {
			c := asCall(&r.KeyValue[j])
			if isIneffective(c, o) {
				continue
			}
			kept = append(kept, *c.operation)
			if p, isKnown := positionOf(c, o); isKnown {
				positions[p] = append(positions[p], &kept[len(kept)-1])
			}
		}
		reports[i].KeyValue = kept
	}
	contradiction := delayCalls(positions)
	delayCompactions(reports)
	return reports, contradiction
}

// isIneffective says whether a call is a failed write that took no revision. The search was free to
// assume that it had no effect, and without the call it must.
func isIneffective(c call, o *order) bool {
	return c.hasFailed() && !c.request.IsRead() && c.request.Type != model.Compact && o.taken[c.operation] == 0
}

func positionOf(c call, o *order) (p position, isKnown bool) {
	if revision, hasTaken := o.taken[c.operation]; hasTaken {
		return writing(revision), true
	}
	return seeing(c.response.Revision), c.response.Revision > 0
}

// delayCalls lets no operation begin before those at earlier positions have begun, since it cannot
// have taken effect by then. The search tries operations in the order of their calls, so its first
// choice is now almost always right.
func delayCalls(positions map[position][]*porcupine.Operation) (contradiction error) {
	var latestCall int64
	for _, p := range slices.Sorted(maps.Keys(positions)) {
		earliest := latestCall + 1
		for _, operation := range positions[p] {
			if asCall(operation).hasFailed() {
				// The validators ignore when a failed write returned, but require that to follow its call.
				operation.Return = max(operation.Return, earliest+1)
			}
			if earliest < operation.Return {
				operation.Call = max(operation.Call, earliest)
			} else if contradiction == nil {
				contradiction = fmt.Errorf("a response with revision %d preceded a request that saw an earlier state", p/2)
			}
			latestCall = max(latestCall, operation.Call)
		}
	}
	return contradiction
}

// delayCompactions does the same for compactions, which report no revision. A compaction follows
// the successful reads of the revisions that it discarded.
func delayCompactions(reports []report.ClientReport) {
	var reads, compactions []call
	for _, r := range reports {
		for i := range r.KeyValue {
			if c := asCall(&r.KeyValue[i]); c.response.Compact != nil {
				compactions = append(compactions, c)
			} else if c.response.Range != nil && c.request.Range.Revision > 0 {
				reads = append(reads, c)
			}
		}
	}
	for _, compaction := range compactions {
		for _, read := range reads {
			earliest := read.operation.Call + 1
			if read.request.Range.Revision < compaction.request.Compact.Revision && earliest < compaction.operation.Return {
				compaction.operation.Call = max(compaction.operation.Call, earliest)
			}
		}
	}
}

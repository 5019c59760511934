// The order of writes, which etcd's own tests read from the WAL.
//
// Every change of keys takes the next revision. An acknowledged transaction reports its revision.
// For any other revision, the watch events identify the request: a put by its unique value, and a
// deletion by its keys. A request whose response was lost is called failed, as in etcd's tests.

package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// The empty store has revision 1.
const firstWriteRevision = 2

// A call is a recorded operation with its types restored.
type call struct {
	operation *porcupine.Operation
	request   model.EtcdRequest
	response  model.MaybeEtcdResponse
}

func asCall(operation *porcupine.Operation) call {
	return call{operation, operation.Input.(model.EtcdRequest), operation.Output.(model.MaybeEtcdResponse)}
}

func (c call) hasFailed() bool { return c.response.Error != "" }

// A change is what the first watch to see a revision received.
type change struct {
	events []model.Event
	seenAt time.Duration
}

type order struct {
	// What the validators replay.
	requests []model.EtcdRequest
	// The calls that took a revision.
	taken map[*porcupine.Operation]int64

	acknowledged map[int64][]call
	// Failed transactions, and all revocations: their responses do not say whether keys were deleted.
	unplaced []call
	changes  map[int64]change
	// The keys that exist at the last placed revision.
	keys map[string]keyState
}

type keyState struct{ modRevision, lease int64 }

// findOrder accounts for every revision. Its verdict is ok only if it has succeeded.
func findOrder(reports []report.ClientReport) (*order, verdict) {
	o := &order{
		taken:        map[*porcupine.Operation]int64{},
		acknowledged: map[int64][]call{}, changes: map[int64]change{}, keys: map[string]keyState{},
	}
	var compactions []model.EtcdRequest
	for _, r := range reports {
		for i := range r.KeyValue {
			switch c := asCall(&r.KeyValue[i]); {
			case c.request.Type == model.LeaseGrant && !c.hasFailed():
				// Grants take no revision, and only have to precede the puts that use them.
				o.requests = append(o.requests, c.request)
			case c.request.Type == model.Compact && c.hasFailed():
				// Nothing shows whether these took effect. Listed last, they are left to the search.
				compactions = append(compactions, c.request)
			case c.request.Type == model.LeaseRevoke, c.request.Type == model.Txn && c.hasFailed():
				o.unplaced = append(o.unplaced, c)
			case c.request.Type == model.Txn && len(writesOf(c)) > 0:
				o.acknowledged[c.response.Revision] = append(o.acknowledged[c.response.Revision], c)
			}
		}
		o.addChanges(r.Watch)
	}
	last := report.OperationsMaxRevision(reports)
	for revision := range o.changes {
		last = max(last, revision)
	}
	for revision, calls := range o.acknowledged {
		if len(calls) > 1 {
			return nil, violationIf(fmt.Errorf("%d writes were acknowledged with revision %d", len(calls), revision))
		}
	}
	for revision := int64(firstWriteRevision); revision <= last; revision++ {
		if v := o.place(revision); v.Status != ok {
			return nil, v
		}
	}
	o.requests = append(o.requests, compactions...)
	return o, verdict{}
}

func (o *order) addChanges(watches []model.WatchOperation) {
	for _, watch := range watches {
		for _, response := range watch.Responses {
			events := map[int64][]model.Event{}
			for _, event := range response.Events {
				events[event.Revision] = append(events[event.Revision], event.Event)
			}
			for revision := range events {
				if known, isKnown := o.changes[revision]; !isKnown || response.Time < known.seenAt {
					o.changes[revision] = change{events[revision], response.Time}
				}
			}
		}
	}
}

// writesOf returns the operations by which a transaction changed keys, or may have if it failed.
// etcd's traffic never writes in the branch for failed conditions.
func writesOf(c call) (writes []model.EtcdOperation) {
	if !c.hasFailed() && c.response.Txn.Failure {
		return nil
	}
	for i, operation := range c.request.Txn.OperationsOnSuccess {
		isDelete := operation.Type == model.DeleteOperation
		if operation.Type == model.PutOperation || isDelete && (c.hasFailed() || c.response.Txn.Results[i].Deleted > 0) {
			writes = append(writes, operation)
		}
	}
	return writes
}

// place appends the request that took a revision.
func (o *order) place(revision int64) verdict {
	if calls := o.acknowledged[revision]; len(calls) > 0 {
		o.append(calls[0], revision)
		return verdict{}
	}
	seen, wasSeen := o.changes[revision]
	if !wasSeen {
		return inconclusiveIf(fmt.Errorf("no client saw revision %d", revision))
	}
	var candidates []call
	for _, c := range o.unplaced {
		couldBeNow := c.operation.Call < seen.seenAt.Nanoseconds() && (c.hasFailed() || c.response.Revision == revision)
		if couldBeNow && o.taken[c.operation] == 0 && o.explains(c, seen.events) {
			candidates = append(candidates, c)
		}
	}
	if len(candidates) == 0 {
		return violationIf(fmt.Errorf("no request explains the events %+v of revision %d", seen.events, revision))
	}
	if slices.ContainsFunc(candidates, func(c call) bool { return c.request.Type != candidates[0].request.Type }) {
		return inconclusiveIf(fmt.Errorf("either a delete or a revocation took revision %d", revision))
	}
	// A lease is revoked only once, so an acknowledged revocation is the cause. Failed calls with the
	// same effect are interchangeable, and the earliest fits wherever a later one does.
	chosen := slices.MinFunc(candidates, func(a, b call) int { return cmp.Compare(a.operation.Call, b.operation.Call) })
	if i := slices.IndexFunc(candidates, func(c call) bool { return !c.hasFailed() }); i >= 0 {
		chosen = candidates[i]
	}
	o.append(chosen, revision)
	return verdict{}
}

// explains says whether a call could have caused these events.
func (o *order) explains(c call, events []model.Event) bool {
	var possible []model.Event
	if c.request.Type == model.LeaseRevoke {
		for key, state := range o.keys {
			if state.lease == c.request.LeaseRevoke.LeaseID {
				possible = append(possible, model.Event{Type: model.DeleteOperation, Key: key})
			}
		}
		return len(possible) == len(events) && containsAll(possible, events)
	}
	for _, condition := range c.request.Txn.Conditions {
		// Only puts compare versions, and their values identify them.
		if condition.ExpectedVersion == 0 && condition.ExpectedRevision != o.keys[condition.Key].modRevision {
			return false
		}
	}
	for _, write := range writesOf(c) {
		event := model.Event{Type: write.Type, Key: write.Delete.Key}
		if write.Type == model.PutOperation {
			event.Key, event.Value = write.Put.Key, write.Put.Value
			// Unlike a delete, a put always causes an event.
			if !slices.Contains(events, event) {
				return false
			}
		}
		possible = append(possible, event)
	}
	return containsAll(possible, events)
}

func containsAll(all, some []model.Event) bool {
	return !slices.ContainsFunc(some, func(event model.Event) bool { return !slices.Contains(all, event) })
}

func (o *order) append(c call, revision int64) {
	o.requests, o.taken[c.operation] = append(o.requests, c.request), revision
	if c.request.Type == model.LeaseRevoke {
		maps.DeleteFunc(o.keys, func(_ string, state keyState) bool { return state.lease == c.request.LeaseRevoke.LeaseID })
		return
	}
	for _, write := range writesOf(c) {
		if write.Type == model.DeleteOperation {
			delete(o.keys, write.Delete.Key)
		} else {
			o.keys[write.Put.Key] = keyState{revision, write.Put.LeaseID}
		}
	}
}

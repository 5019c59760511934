// Faults that are planted in a valid history, to show that the validators are still effective.

package main

import (
	"errors"
	"log"
	"slices"

	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// Each returns a changed copy of a client's report, or false if that offers no opportunity.
var plants = map[string]func(report.ClientReport) (report.ClientReport, bool){
	"lost watch event": loseEvent,
	"stale read":       makeReadStale,
}

func judgePlanted(w workload, reports []report.ClientReport) map[string]verdict {
	verdicts := map[string]verdict{}
	for name, plant := range plants {
		verdicts[name] = inconclusiveIf(errors.New("the history has no place for it"))
		for i, r := range reports {
			if changed, isPlanted := plant(r); isPlanted {
				log.Printf("validating with a planted %s", name)
				verdicts[name] = judge(w, slices.Replace(slices.Clone(reports), i, i+1, changed))
				break
			}
		}
	}
	return verdicts
}

// loseEvent removes a watch response from between two others that have events.
func loseEvent(r report.ClientReport) (report.ClientReport, bool) {
	isEmpty := func(response model.WatchResponse) bool { return len(response.Events) == 0 }
	for i, watch := range r.Watch {
		for j := 1; j+1 < len(watch.Responses); j++ {
			if !slices.ContainsFunc(watch.Responses[j-1:j+2], isEmpty) {
				r.Watch = slices.Clone(r.Watch)
				r.Watch[i].Responses = slices.Delete(slices.Clone(watch.Responses), j, j+1)
				return r, true
			}
		}
	}
	return r, false
}

// makeReadStale gives a read the response to an earlier one, after its client has seen a later revision.
func makeReadStale(r report.ClientReport) (report.ClientReport, bool) {
	earliest, latestRevision := map[model.RangeRequest]model.MaybeEtcdResponse{}, int64(0)
	for i := range r.KeyValue {
		c := asCall(&r.KeyValue[i])
		if c.request.Type == model.Range && c.request.Range.Revision == 0 && !c.hasFailed() {
			if old, isRepeated := earliest[*c.request.Range]; !isRepeated {
				earliest[*c.request.Range] = c.response
			} else if old.Revision < latestRevision {
				r.KeyValue = slices.Clone(r.KeyValue)
				r.KeyValue[i].Output = old
				return r, true
			}
		}
		latestRevision = max(latestRevision, c.response.Revision)
	}
	return r, false
}

package main

import (
	"errors"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

const (
	key   = "key"
	lease = 7
	// In place of a revision: the response was lost.
	lost = 0
)

// A script is the history of one client that works on one key, and watches it.
type script struct {
	history *model.AppendableHistory
	watch   model.WatchOperation
	now     time.Duration
}

func (s *script) tick() time.Duration {
	s.now += time.Millisecond
	return s.now
}

func respond(revision int64) (*etcdserverpb.ResponseHeader, error) {
	if revision == lost {
		return nil, errors.New("timeout")
	}
	return &etcdserverpb.ResponseHeader{Revision: revision}, nil
}

func (s *script) get(revision int64, found ...*mvccpb.KeyValue) {
	header, err := respond(revision)
	response := &clientv3.GetResponse{Header: header, Kvs: found, Count: int64(len(found))}
	s.history.AppendRange(key, "", 0, 0, false, s.tick(), s.tick(), response, err)
}

func (s *script) put(value string, revision int64) {
	header, err := respond(revision)
	s.history.AppendPut(key, value, s.tick(), s.tick(), &clientv3.PutResponse{Header: header}, err)
}

// putLeased takes revision 2.
func (s *script) putLeased() {
	before, _ := respond(1)
	after, _ := respond(2)
	s.history.AppendLeaseGrant(s.tick(), s.tick(), &clientv3.LeaseGrantResponse{ResponseHeader: before, ID: lease}, nil)
	s.history.AppendPutWithLease(key, "a", lease, s.tick(), s.tick(), &clientv3.PutResponse{Header: after}, nil)
	s.see("a", 2, true)
}

func (s *script) revoke(revision int64) {
	header, err := respond(revision)
	s.history.AppendLeaseRevoke(lease, s.tick(), s.tick(), &clientv3.LeaseRevokeResponse{Header: header}, err)
}

func (s *script) loseDelete() {
	_, err := respond(lost)
	s.history.AppendDelete(key, s.tick(), s.tick(), nil, err)
}

// see records an event, which is a deletion if the value is empty.
func (s *script) see(value string, revision int64, isCreate bool) {
	event := model.Event{Type: model.PutOperation, Key: key, Value: model.ToValueOrHash(value)}
	if value == "" {
		event.Type = model.DeleteOperation
	}
	events := []model.WatchEvent{{PersistedEvent: model.PersistedEvent{Event: event, Revision: revision, IsCreate: isCreate}}}
	s.watch.Responses = append(s.watch.Responses, model.WatchResponse{Events: events, Revision: revision, Time: s.tick()})
}

func TestJudge(t *testing.T) {
	for _, test := range []struct {
		name string
		want status
		play func(*script)
	}{
		{"a failed put took effect", ok, func(s *script) { s.put("a", lost); s.see("a", 2, true); s.put("b", 3) }},
		{"a failed put had no effect", ok, func(s *script) { s.put("a", lost); s.put("b", 2) }},
		{"a failed put took effect late", ok, func(s *script) {
			s.put("a", lost)
			s.put("b", 2)
			s.see("b", 2, true)
			s.see("a", 3, false)
			s.put("c", 4)
		}},
		{"a failed delete took effect", ok, func(s *script) { s.putLeased(); s.loseDelete(); s.see("", 3, false); s.put("b", 4) }},
		{"one of two failed deletes took effect", ok, func(s *script) {
			s.putLeased()
			s.loseDelete()
			s.get(3)
			s.loseDelete()
			s.see("", 3, false)
			s.put("b", 4)
		}},
		{"a failed delete followed a revocation", ok, func(s *script) {
			s.putLeased()
			s.revoke(3)
			s.see("", 3, false)
			s.put("b", 4)
			s.loseDelete()
			s.put("c", 5)
		}},
		{"a delete or a revocation took effect", inconclusive, func(s *script) {
			s.putLeased()
			s.loseDelete()
			s.revoke(lost)
			s.see("", 3, false)
			s.put("b", 4)
		}},
		{"no client saw a revision", inconclusive, func(s *script) { s.put("a", lost); s.put("b", 3) }},
		{"no request can have taken a revision", violation, func(s *script) { s.put("a", 3) }},
		{"a revision was taken twice", violation, func(s *script) { s.put("a", 2); s.put("b", 2) }},
		{"revisions went backwards", violation, func(s *script) { s.put("a", 3); s.put("b", 2) }},
		{"nobody wrote a value", violation, func(s *script) { s.put("a", lost); s.see("x", 2, true); s.put("b", 3) }},
		{"a key vanished", violation, func(s *script) { s.putLeased(); s.see("", 3, false); s.put("b", 4) }},
		{"a read was stale", violation, func(s *script) { s.put("a", 2); s.get(1) }},
		{"a write was lost", violation, func(s *script) { s.put("a", 2); s.get(2) }},
		{"a read saw a failed put that took no revision", violation, func(s *script) {
			s.put("a", lost)
			s.put("b", 2)
			s.get(2, &mvccpb.KeyValue{Key: []byte(key), Value: []byte("a"), ModRevision: 2, Version: 1})
		}},
		{"a watch skipped an event", violation, func(s *script) { s.putLeased(); s.put("b", 3); s.put("c", 4); s.see("c", 4, false) }},
	} {
		s := &script{history: model.NewAppendableHistory(identity.NewIDProvider())}
		s.watch.Request = model.WatchRequest{Key: key, Revision: firstWriteRevision}
		s.get(1)
		test.play(s)
		reports := []report.ClientReport{{KeyValue: s.history.Operations(), Watch: []model.WatchOperation{s.watch}}}
		if got := judge(workloads[0], reports); got.Status != test.want {
			t.Errorf("%s: the verdict is %v, and not %v", test.name, got, test.want)
		}
	}
}

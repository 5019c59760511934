// One round, from the empty cluster to its verdict.

package main

import (
	"log"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
)

const (
	// The cluster takes this many writes before each fault, and after the last one.
	writesPerPhase = 60
	historyFile    = "history.json"
)

// An outcome is what a round's process reports.
type outcome struct {
	verdict
	Succeeded, Failed int
	Revisions         int64
	// The verdicts on the history with each planted fault.
	Planted map[string]verdict
}

func runRound(p plan) (o outcome) {
	run("ip", "link", "set", "lo", "up")
	c := newCluster(p)
	reports, recorded := record(c, p)
	o.verdict = worst(violationIf(c.stop()), recorded)
	if reports == nil {
		return o
	}
	// A validator can panic, and the history is then needed too.
	isJudged := false
	defer func() {
		if !isJudged || !o.isClean() {
			writeJSON(historyFile, reports)
		}
	}()
	statistics := traffic.CalculateStats(reports, 0, time.Duration(1<<63-1))
	o.Succeeded, o.Failed, o.Revisions = statistics.Successes, statistics.Failures, report.OperationsMaxRevision(reports)
	log.Print("validating")
	o.verdict = worst(o.verdict, judge(p.workload, reports))
	if o.Status == ok && *plant {
		o.Planted = judgePlanted(p.workload, reports)
	}
	isJudged = true
	return o
}

// record returns the history of the plan's traffic and faults. After a timeout, it returns the
// history so far, which may still show a violation.
func record(c *cluster, p plan) ([]report.ClientReport, verdict) {
	if err := c.start(); err != nil {
		return nil, inconclusiveIf(err)
	}
	r, err := startTraffic(p.workload, c.endpoints())
	if err != nil {
		return nil, inconclusiveIf(err)
	}
	err = injectAll(c, p.faults)
	log.Print("stopping the traffic")
	reports, stopped := r.stop()
	return reports, worst(inconclusiveIf(err), stopped)
}

func injectAll(c *cluster, names []string) error {
	for _, name := range names {
		if err := c.awaitWrites(writesPerPhase); err != nil {
			return err
		}
		if err := c.inject(name); err != nil {
			return err
		}
	}
	if err := c.awaitReady(); err != nil {
		return err
	}
	return c.awaitWrites(writesPerPhase)
}

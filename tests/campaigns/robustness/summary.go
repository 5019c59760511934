// The campaign's output, and whether it has passed.

package main

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"
)

// At most one in this many rounds may be inconclusive.
const roundsPerInconclusive = 10

var noGoal = math.Inf(1)

type result struct {
	plan
	outcome
	elapsed, cpu time.Duration
	// The round's directory, if it was kept.
	evidence string
}

// isClean says whether the round has passed, and no planted fault has.
func (o outcome) isClean() bool {
	for _, planted := range o.Planted {
		if planted.Status == ok {
			return false
		}
	}
	return o.Status == ok
}

func (r result) String() string {
	line := fmt.Sprintf("%3d %-5s %-24s %-34s %4d succeeded, %4d failed, %4d revisions, %4.1f s, %3.1f s of CPU: %v",
		r.number, r.variant, r.workload.name, strings.Join(r.faults, ","),
		r.Succeeded, r.Failed, r.Revisions, r.elapsed.Seconds(), r.cpu.Seconds(), r.Status)
	if r.Reason != "" {
		line += ": " + r.Reason
	}
	for _, name := range slices.Sorted(maps.Keys(r.Planted)) {
		planted := r.Planted[name]
		reason, _, _ := strings.Cut(planted.Reason, " - ")
		noticed := map[status]string{ok: "NOT NOTICED", inconclusive: "inconclusive: ", violation: "noticed: "}[planted.Status]
		line += fmt.Sprintf("\n      planted %s: %s%s", name, noticed, reason)
	}
	if r.evidence != "" {
		line += "\n      evidence: " + r.evidence
	}
	return line
}

// A figure must not exceed its goal.
type figure struct {
	what        string
	value, goal float64
}

func summarize(results []result) []figure {
	var elapsed, cpu time.Duration
	var requests, unnoticed float64
	count, noticed := map[status]float64{}, map[string]bool{}
	planned, concluded := map[string]bool{}, map[string]bool{}
	for _, r := range results {
		count[r.Status]++
		elapsed, cpu, requests = elapsed+r.elapsed, cpu+r.cpu, requests+float64(r.Succeeded)
		for _, name := range append([]string{string(r.variant), r.workload.name}, r.faults...) {
			planned[name] = true
			if r.Status == ok || r.Status == violation {
				concluded[name] = true
			}
		}
		for name, planted := range r.Planted {
			if planted.Status == violation {
				noticed[name] = true
			} else if planted.Status == ok {
				unnoticed++
			}
		}
	}
	total := float64(len(results))
	return []figure{
		{"rounds that passed", count[ok], noGoal},
		{"rounds with a violation", count[violation], 0},
		{"rounds that could not be run", count[broken], 0},
		{"inconclusive rounds", count[inconclusive], float64(len(results) / roundsPerInconclusive)},
		{"kinds of fault, traffic or cluster without a conclusive round", float64(len(planned) - len(concluded)), 0},
		{"planted faults that passed the validators", unnoticed, 0},
		{"kinds of planted fault that were never noticed", float64(len(plants) - len(noticed)), 0},
		{"successful requests per round", math.Round(requests / total), noGoal},
		{"seconds per round", elapsed.Seconds() / total, noGoal},
		{"CPU seconds per round", cpu.Seconds() / total, noGoal},
	}
}

// printFigures prints the lines that bin/campaign collects, and says whether all goals hold.
func printFigures(figures []figure) bool {
	allHold := true
	for _, f := range figures {
		judged := fmt.Sprintf("%g\tholds", f.goal)
		if f.goal == noGoal {
			judged = "-\t"
		} else if f.value > f.goal {
			judged, allHold = fmt.Sprintf("%g\tMISSED", f.goal), false
		}
		fmt.Printf("figure\t%s\t%g\t%s\n", f.what, math.Round(f.value*10)/10, judged)
	}
	return allHold
}

package main

import (
	"slices"
	"testing"
)

func TestSummary(t *testing.T) {
	for _, test := range []struct {
		name   string
		misses bool
		change func([]result)
	}{
		{"all rounds pass", false, func([]result) {}},
		{"a tenth are inconclusive", false, func(r []result) { r[1].Status, r[2].Status = inconclusive, inconclusive }},
		{"more are inconclusive", true, func(r []result) { r[1].Status, r[2].Status, r[3].Status = inconclusive, inconclusive, inconclusive }},
		{"a violation", true, func(r []result) { r[1].Status = violation }},
		{"a broken round", true, func(r []result) { r[1].Status = broken }},
		{"a fault is never conclusive", true, func(r []result) { r[1].Status, r[1].faults = inconclusive, []string{"rare"} }},
		{"a planted fault passes", true, func(r []result) { r[5].Planted = map[string]verdict{"stale read": {}} }},
		{"a fault is never planted", true, func(r []result) { delete(r[0].Planted, "stale read") }},
	} {
		results := make([]result, 20)
		for i := range results {
			results[i].plan = newPlan(1, i)
		}
		results[0].Planted = map[string]verdict{"lost watch event": {Status: violation}, "stale read": {Status: violation}}
		test.change(results)
		if slices.ContainsFunc(summarize(results), func(f figure) bool { return f.value > f.goal }) != test.misses {
			t.Errorf("%s: a goal should be missed: %v", test.name, test.misses)
		}
	}
}

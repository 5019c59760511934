// What can be said about a round.

package main

type status int

// In the order of severity.
const (
	ok status = iota
	inconclusive
	// The driver has failed.
	broken
	violation
)

func (s status) String() string { return [...]string{"ok", "inconclusive", "BROKEN", "VIOLATION"}[s] }

type verdict struct {
	Status status
	Reason string
}

func inconclusiveIf(err error) verdict { return verdictIf(inconclusive, err) }
func violationIf(err error) verdict    { return verdictIf(violation, err) }

func verdictIf(s status, err error) verdict {
	if err == nil {
		return verdict{}
	}
	return verdict{s, err.Error()}
}

// worst returns the more severe verdict, or the first if they are equally severe.
func worst(a, b verdict) verdict {
	if b.Status > a.Status {
		return b
	}
	return a
}

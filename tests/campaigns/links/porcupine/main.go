// Checks a history of reads and writes with Porcupine, as a second opinion beside `perseus check`.
//
//	porcupine FILE
//
// FILE has Jepsen's events as JSON lines, with a field "key" and numbers as values. The exit status is
// 0 if the history is linearizable, 1 if it is not, and 2 if it cannot be judged.
package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

type event struct {
	Process      int
	Type, F, Key string
	// A float64, or nil for a key that is not there.
	Value any
}

var register = porcupine.Model{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		byKey := map[string][]porcupine.Operation{}
		for _, operation := range history {
			key := operation.Input.(event).Key
			byKey[key] = append(byKey[key], operation)
		}
		return slices.Collect(maps.Values(byKey))
	},
	Init: func() any { return nil },
	Step: func(state, input, output any) (bool, any) {
		if call := input.(event); call.F == "write" {
			return true, call.Value
		}
		return output == state, state
	},
}

func giveUp(why ...any) {
	fmt.Fprintln(os.Stderr, why...)
	os.Exit(2)
}

// read takes an event's position in the file as its time.
func read(file *os.File) (history []porcupine.Operation) {
	open := map[int]porcupine.Operation{}
	for decoder, now := json.NewDecoder(file), int64(0); decoder.More(); now++ {
		var it event
		if err := decoder.Decode(&it); err != nil {
			giveUp(err)
		}
		operation, isOpen := open[it.Process]
		delete(open, it.Process)
		switch {
		case it.F != "read" && it.F != "write", isOpen == (it.Type == "invoke"):
			giveUp("unexpected event", it)
		case it.Type == "invoke":
			open[it.Process] = porcupine.Operation{Input: it, Call: now}
		case it.Type == "ok":
			operation.Output, operation.Return = it.Value, now
			history = append(history, operation)
		case it.Type == "info" && it.F == "write":
			// It may take effect at any later time. After all others is the same as never.
			operation.Return = math.MaxInt64
			history = append(history, operation)
		}
	}
	if len(open) > 0 || len(history) == 0 {
		giveUp("the history is empty or incomplete")
	}
	return history
}

func main() {
	if len(os.Args) != 2 {
		giveUp("usage: porcupine FILE")
	}
	file, err := os.Open(os.Args[1])
	if err != nil {
		giveUp(err)
	}
	switch porcupine.CheckOperationsTimeout(register, read(file), time.Minute) {
	case porcupine.Illegal:
		fmt.Println("not linearizable")
		os.Exit(1)
	case porcupine.Unknown:
		giveUp("undecided after a minute")
	}
}

// Checks a history recorded by support/cluster/registers.py, read from standard input as one JSON
// call per line. If it is not linearizable, writes a visualization to the given file and exits with 1.
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"os"
	"time"

	"github.com/anishathalye/porcupine"
)

// Call is one operation of a client on one document, with its result. "" means no document.
type Call struct {
	Client     int
	Key        string
	Act        string
	Begin, End int64
	Value      string
	Expected   string
	Found      string
	Unknown    bool // the outcome is unknown, so Found is not set
}

const timeout = 5 * time.Minute

// step reports whether the call's result is possible for this value, and returns the next value.
func step(state, input, _ any) (bool, any) {
	value, call := state.(string), input.(Call)
	after := value
	if call.Act == "put" || call.Act == "swap" && value == call.Expected {
		after = call.Value
	}
	return call.Unknown || call.Found == after, after
}

// byKey partitions the calls by document. A history is linearizable if each partition is.
func byKey(history []porcupine.Operation) [][]porcupine.Operation {
	keys := map[string][]porcupine.Operation{}
	for _, each := range history {
		key := each.Input.(Call).Key
		keys[key] = append(keys[key], each)
	}
	parts := make([][]porcupine.Operation, 0, len(keys))
	for _, part := range keys {
		parts = append(parts, part)
	}
	return parts
}

func read(from io.Reader) ([]porcupine.Operation, error) {
	var history []porcupine.Operation
	lines := json.NewDecoder(from)
	for {
		var call Call
		if err := lines.Decode(&call); err == io.EOF {
			return history, nil
		} else if err != nil {
			return nil, err
		}
		if call.Unknown { // it may take effect at any time
			call.End = math.MaxInt64
		}
		history = append(history, porcupine.Operation{
			ClientId: call.Client, Input: call, Call: call.Begin, Return: call.End,
		})
	}
}

func main() {
	history, err := read(os.Stdin)
	if err != nil {
		fmt.Fprintln(os.Stderr, "invalid history:", err)
		os.Exit(2)
	}
	model := porcupine.Model{
		Init:      func() any { return "" },
		Step:      step,
		Partition: byKey,
		DescribeOperation: func(input, _ any) string {
			call := input.(Call)
			return fmt.Sprintf("%s %s %s (%s): %s", call.Act, call.Key, call.Value, call.Expected, call.Found)
		},
	}
	result, info := porcupine.CheckOperationsVerbose(model, history, timeout)
	switch result {
	case porcupine.Ok:
		return
	case porcupine.Unknown:
		fmt.Fprintln(os.Stderr, "the linearizability check timed out")
		os.Exit(2)
	}
	if err := porcupine.VisualizePath(model, info, os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	os.Exit(1)
}

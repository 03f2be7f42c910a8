package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"strings"
)

// event is a line of go test -json.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64
}

func (e event) ends() bool { return e.Action == "pass" || e.Action == "fail" || e.Action == "skip" }

// events turns a line that is not JSON into output.
func events(r io.Reader) iter.Seq[event] {
	return func(yield func(event) bool) {
		for lines := bufio.NewReader(r); ; {
			line, err := lines.ReadBytes('\n')
			var e event
			if json.Unmarshal(line, &e) != nil {
				e = event{Output: string(line)}
			}
			if !yield(e) || err != nil {
				return
			}
		}
	}
}

// printer prints what go test would without -json: the result of each package, and the output of the tests
// that failed or never ended.
type printer struct {
	out     io.Writer
	verbose bool
	held    map[string]map[string][]string // by package and test
}

func (p *printer) print(e event) {
	if p.verbose || e.Package == "" {
		fmt.Fprint(p.out, e.Output)
		return
	}
	if p.held[e.Package] == nil {
		p.held[e.Package] = map[string][]string{}
	}
	tests := p.held[e.Package]
	switch {
	case e.Output != "" && !strings.HasPrefix(e.Output, "=== "):
		tests[e.Test] = append(tests[e.Test], e.Output)
	case e.Action == "fail" && e.Test != "":
		fmt.Fprint(p.out, strings.Join(tests[e.Test], ""))
	case e.Action == "fail":
		for _, test := range slices.Backward(slices.Sorted(maps.Keys(tests))) { // the package's own lines come last
			fmt.Fprint(p.out, strings.Join(tests[test], ""))
		}
	case e.ends() && e.Test == "" && len(tests[""]) > 0:
		fmt.Fprint(p.out, tests[""][len(tests[""])-1])
	}
	if e.ends() {
		delete(tests, e.Test)
	}
}

package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"sort"
	"strings"
	"sync"
)

// longestTests is how many of the slowest tests are named at the end.
const longestTests = 10

// recapLines is how many lines of a failed test are repeated at the end.
const recapLines = 10

// message matches the first line of what a test says, and of a panic.
var message = regexp.MustCompile(`^( {4}\S+\.go:\d+: |panic: |fatal error: )`)

// event is one line of `go test -json`, see `go doc test2json`.
type event struct {
	Action  string
	Package string
	// ImportPath stands in for Package in build events: "example.org/pkg [example.org/pkg.test]".
	ImportPath string
	Test       string
	Elapsed    float64
	Output     string
}

// report gathers the events of all packages.
type report struct {
	mu                      sync.Mutex // held by read
	out                     io.Writer
	output                  map[string][]string // "package test" → lines
	begun                   map[string][]string // package → its tests that have not ended
	skipped, recap          []string
	passed, failed, ignored int
	build                   []string
	slow                    []event // tests of their own, not parts of one, that passed
}

func newReport(out io.Writer) *report {
	return &report{out: out, output: map[string][]string{}, begun: map[string][]string{}}
}

func main() {
	r := newReport(os.Stdout)
	var wg sync.WaitGroup
	for _, path := range os.Args[1:] {
		wg.Go(func() {
			if err := r.read(path); err != nil {
				fmt.Fprintln(os.Stderr, "read test output:", err)
				os.Exit(1)
			}
		})
	}
	wg.Wait()
	if !r.close() {
		os.Exit(1)
	}
}

// read takes the output of one go test, while others are read.
func (r *report) read(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	in := bufio.NewScanner(f)
	in.Buffer(make([]byte, 1<<20), 16<<20)
	for in.Scan() {
		var e event
		err := json.Unmarshal(in.Bytes(), &e)
		r.mu.Lock()
		if err != nil {
			fmt.Fprintln(r.out, in.Text())
		} else {
			r.add(e)
		}
		r.mu.Unlock()
	}
	return in.Err()
}

func (r *report) add(e event) {
	if e.Package == "" {
		e.Package = e.ImportPath
	}
	key := e.Package + " " + e.Test
	switch e.Action {
	case "output", "build-output":
		r.output[key] = append(r.output[key], e.Output)
	case "build-fail":
		r.build = append(r.build, e.Package)
	case "run":
		r.begun[e.Package] = append(r.begun[e.Package], e.Test)
	case "pass":
		r.end(e, "ok  ")
	case "fail":
		r.end(e, "FAIL")
		fmt.Fprint(r.out, strings.Join(r.output[key], ""))
	case "skip":
		r.forget(e)
		r.skip(e, key)
	}
}

// forget notes that a test has ended.
func (r *report) forget(e event) {
	r.begun[e.Package] = slices.DeleteFunc(r.begun[e.Package], func(name string) bool { return name == e.Test })
}

func (r *report) end(e event, word string) {
	r.forget(e)
	switch {
	case e.Test == "":
		r.died(e.Package)
		fmt.Fprintf(r.out, "%s  %-60s %6.1fs\n", word, e.Package, e.Elapsed)
	case word == "FAIL":
		r.fail(e.Package, e.Test)
		fmt.Fprintf(r.out, "FAIL  %s %s\n", e.Package, e.Test)
	default:
		r.passed++
		delete(r.output, e.Package+" "+e.Test)
		if !strings.Contains(e.Test, "/") {
			r.slow = append(r.slow, e)
		}
	}
	if word == "FAIL" && e.Test == "" && r.failed == 0 {
		r.failed++ // a package that did not build, or died outside a test
	}
}

// fail counts a failed test and keeps its first messages for the end: a CI shows only the tail of a long log.
func (r *report) fail(pkg, test string) {
	r.failed++
	said := slices.Clone(r.output[pkg+" "+test])
	said = slices.DeleteFunc(said, func(line string) bool { return !message.MatchString(line) })
	said = said[:min(recapLines, len(said))]
	r.recap = append(r.recap, fmt.Sprintf("FAIL  %s %s\n%s", pkg, test, strings.Join(said, "")))
}

// died names the tests that a package took with it when it ended, and prints what they said: a panic is among it, and
// test2json gives them no end of their own.
func (r *report) died(pkg string) {
	for _, test := range r.begun[pkg] {
		r.fail(pkg, test)
		fmt.Fprintf(r.out, "FAIL  %s %s: did not end\n%s", pkg, test, strings.Join(r.output[pkg+" "+test], ""))
	}
	delete(r.begun, pkg)
}

func (r *report) skip(e event, key string) {
	if e.Test == "" {
		return // a package without tests
	}
	r.ignored++
	reason := "no reason given"
	for _, line := range r.output[key] {
		if text := strings.TrimSpace(line); text != "" && !strings.HasPrefix(text, "=== ") &&
			!strings.HasPrefix(text, "--- ") {
			reason = text
		}
	}
	r.skipped = append(r.skipped, fmt.Sprintf("skip  %s %s: %s", e.Package, e.Test, reason))
}

// longest names the tests that took longest: the first place to look when the suite gets slow.
func (r *report) longest() {
	slices.SortStableFunc(r.slow, func(a, b event) int { return cmp.Compare(b.Elapsed, a.Elapsed) })
	for _, e := range r.slow[:min(longestTests, len(r.slow))] {
		fmt.Fprintf(r.out, "slow  %s %s: %.1fs\n", e.Package, e.Test, e.Elapsed)
	}
}

func (r *report) close() bool {
	sort.Strings(r.skipped)
	for _, line := range r.skipped {
		fmt.Fprintln(r.out, line)
	}
	for _, pkg := range r.build {
		fmt.Fprintln(r.out, "FAIL  does not build:", pkg)
		fmt.Fprint(r.out, strings.Join(r.output[pkg+" "], ""))
	}
	r.longest()
	fmt.Fprint(r.out, strings.Join(r.recap, ""))
	fmt.Fprintf(r.out, "%d passed, %d failed, %d skipped\n", r.passed, r.failed, r.ignored)
	return r.failed == 0 && len(r.build) == 0 && r.passed > 0
}

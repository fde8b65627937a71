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

// slowestTests is the number of slowest tests listed in the summary.
const slowestTests = 10

// recapLines is the number of lines of each failed test that are repeated in the summary.
const recapLines = 10

// message matches the first line of a test log message or a panic.
var message = regexp.MustCompile(`^( {4}\S+\.go:\d+: |panic: |fatal error: )`)

// event is one line of `go test -json`, see `go doc test2json`.
type event struct {
	Action  string
	Package string
	// ImportPath replaces Package in build events, as in "example.org/pkg [example.org/pkg.test]".
	ImportPath string
	Test       string
	Elapsed    float64
	Output     string
}

// report gathers the events of all packages.
type report struct {
	mu                         sync.Mutex // held by read
	out                        io.Writer
	output                     map[string][]string // "package test" → lines
	running                    map[string][]string // package → tests that have not finished
	skipped, recap             []string
	passed, failed, numSkipped int
	buildFailures              []string
	slow                       []event // top-level tests that passed
}

func newReport(out io.Writer) *report {
	return &report{out: out, output: map[string][]string{}, running: map[string][]string{}}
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
	if !r.summarize() {
		os.Exit(1)
	}
}

// read processes the output of one go test run. It may be called concurrently.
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
		r.buildFailures = append(r.buildFailures, e.Package)
	case "run":
		r.running[e.Package] = append(r.running[e.Package], e.Test)
	case "pass":
		r.finish(e, "ok  ")
	case "fail":
		r.finish(e, "FAIL")
		fmt.Fprint(r.out, strings.Join(r.output[key], ""))
	case "skip":
		r.markFinished(e)
		r.skip(e, key)
	}
}

// markFinished removes a test from the list of running tests.
func (r *report) markFinished(e event) {
	r.running[e.Package] = slices.DeleteFunc(r.running[e.Package], func(name string) bool { return name == e.Test })
}

func (r *report) finish(e event, result string) {
	r.markFinished(e)
	switch {
	case e.Test == "":
		r.failUnfinished(e.Package)
		fmt.Fprintf(r.out, "%s  %-60s %6.1fs\n", result, e.Package, e.Elapsed)
	case result == "FAIL":
		r.fail(e.Package, e.Test)
		fmt.Fprintf(r.out, "FAIL  %s %s\n", e.Package, e.Test)
	default:
		r.passed++
		delete(r.output, e.Package+" "+e.Test)
		if !strings.Contains(e.Test, "/") {
			r.slow = append(r.slow, e)
		}
	}
	if result == "FAIL" && e.Test == "" && r.failed == 0 {
		r.failed++ // the package failed to build, or crashed outside a test
	}
}

// fail counts a failed test and saves its first messages for the summary, because CI systems show only the tail of a
// long log.
func (r *report) fail(pkg, test string) {
	r.failed++
	messages := slices.Clone(r.output[pkg+" "+test])
	messages = slices.DeleteFunc(messages, func(line string) bool { return !message.MatchString(line) })
	messages = messages[:min(recapLines, len(messages))]
	r.recap = append(r.recap, fmt.Sprintf("FAIL  %s %s\n%s", pkg, test, strings.Join(messages, "")))
}

// failUnfinished fails the tests that were still running when their package exited, and prints their output, which
// includes any panic. test2json emits no result for such tests.
func (r *report) failUnfinished(pkg string) {
	for _, test := range r.running[pkg] {
		r.fail(pkg, test)
		fmt.Fprintf(r.out, "FAIL  %s %s: did not finish\n%s", pkg, test, strings.Join(r.output[pkg+" "+test], ""))
	}
	delete(r.running, pkg)
}

func (r *report) skip(e event, key string) {
	if e.Test == "" {
		return // a package without tests
	}
	r.numSkipped++
	reason := "no reason given"
	for _, line := range r.output[key] {
		if text := strings.TrimSpace(line); text != "" && !strings.HasPrefix(text, "=== ") &&
			!strings.HasPrefix(text, "--- ") {
			reason = text
		}
	}
	r.skipped = append(r.skipped, fmt.Sprintf("skip  %s %s: %s", e.Package, e.Test, reason))
}

// printSlowest lists the slowest tests.
func (r *report) printSlowest() {
	slices.SortStableFunc(r.slow, func(a, b event) int { return cmp.Compare(b.Elapsed, a.Elapsed) })
	for _, e := range r.slow[:min(slowestTests, len(r.slow))] {
		fmt.Fprintf(r.out, "slow  %s %s: %.1fs\n", e.Package, e.Test, e.Elapsed)
	}
}

func (r *report) summarize() bool {
	sort.Strings(r.skipped)
	for _, line := range r.skipped {
		fmt.Fprintln(r.out, line)
	}
	for _, pkg := range r.buildFailures {
		fmt.Fprintln(r.out, "FAIL  build failed:", pkg)
		fmt.Fprint(r.out, strings.Join(r.output[pkg+" "], ""))
	}
	r.printSlowest()
	fmt.Fprint(r.out, strings.Join(r.recap, ""))
	fmt.Fprintf(r.out, "%d passed, %d failed, %d skipped\n", r.passed, r.failed, r.numSkipped)
	return r.failed == 0 && len(r.buildFailures) == 0 && r.passed > 0
}

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
)

const (
	module   = "github.com/drover-io/drover"
	slowFile = "bin/slow-tests.json" // the tests that the first tier skipped as slow
)

func main() {
	name, patterns, ok := parseArgs(os.Args[1:])
	if !ok {
		fmt.Fprintln(os.Stderr, "usage: testrun first | rest | full | race PACKAGE...")
		os.Exit(2)
	}

	if err := runTier(name, patterns); err != nil {
		fmt.Fprintf(os.Stderr, "FAIL\n%v\n", err)
		os.Exit(1)
	}
	fmt.Println("PASS")
}

func parseArgs(args []string) (name string, patterns []string, ok bool) {
	switch {
	case len(args) == 1 && slices.Contains([]string{"first", "rest", "full"}, args[0]):
		return args[0], nil, true
	case len(args) > 1 && args[0] == "race":
		return args[0], args[1:], true
	}
	return "", nil, false
}

func runTier(name string, patterns []string) error {
	if name == "first" {
		if err := os.RemoveAll(slowFile); err != nil {
			return err
		}
	}

	if name == "race" {
		packages, err := matchPackages(patterns)
		if err != nil {
			return err
		}
		return displayed(name, func(r *runner) error { return r.runWithDetector(".", "-race", packages) })
	}

	queues, err := plan(name)
	if err != nil {
		return err
	}
	if name == "first" {
		return displayed(name, func(r *runner) error { return r.runAndSaveSlow(queues, slowFile) })
	}
	return displayed(name, func(r *runner) error { return r.run(queues) })
}

// displayed calls run with a runner whose results gotestsum displays and saves.
func displayed(name string, run func(*runner) error) error {
	// Build it before the tests start, because go test fails a package whose output is not read in time.
	build := exec.Command("go", "tool", "-modfile=dist/tools.mod", "-n", "gotestsum")
	build.Stderr = os.Stderr
	path, err := build.Output()
	if err != nil {
		return fmt.Errorf("build gotestsum: %w", err)
	}

	display := exec.Command(strings.TrimSpace(string(path)), "--format-hide-empty-pkg", "--format-icons=text",
		"--hide-summary=skipped", "--jsonfile=bin/test-"+name+".json", "--raw-command", "--", "cat")
	display.Stdout, display.Stderr = os.Stdout, os.Stderr
	events, err := display.StdinPipe()
	if err != nil {
		return err
	}
	if err := display.Start(); err != nil {
		return err
	}

	r := newRunner(events)
	err = errors.Join(run(r), events.Close(), display.Wait())
	r.summarize(os.Stdout)
	return err
}

// runAndSaveSlow also saves the list of slow tests after a failure, so that the second tier can still run.
func (r *runner) runAndSaveSlow(queues []queue, path string) error {
	failure := r.run(queues)

	slow, err := json.Marshal(r.slow)
	if err == nil {
		err = os.WriteFile(path, slow, 0o644)
	}
	return errors.Join(failure, err)
}

// plan returns the commands of a tier.
func plan(name string) ([]queue, error) {
	packages, cacheable, err := listPackages(".")
	if err != nil {
		return nil, err
	}
	packages = testOrder(packages)

	switch name {
	case "first":
		return firstTier(packages, cacheable), nil
	case "full":
		return bothTiers(packages), nil
	}

	var slow map[string][]string
	text, err := os.ReadFile(slowFile)
	if err == nil {
		err = json.Unmarshal(text, &slow)
	}
	if err != nil {
		return nil, fmt.Errorf("read the list of slow tests, which `make test` writes: %w", err)
	}
	return secondTier(packages, slow), nil
}

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
)

const (
	module   = "github.com/drover-io/drover"
	slowFile = "bin/slow-tests.json" // the tests that the first tier skipped as slow
)

func main() {
	if len(os.Args) != 2 || !slices.Contains([]string{"first", "rest", "full"}, os.Args[1]) {
		fmt.Fprintln(os.Stderr, "usage: testrun first|rest|full")
		os.Exit(2)
	}

	if err := runTier(os.Args[1]); err != nil {
		fmt.Fprintf(os.Stderr, "FAIL\n%v\n", err)
		os.Exit(1)
	}
	fmt.Println("PASS")
}

func runTier(name string) error {
	if name == "first" {
		if err := os.RemoveAll(slowFile); err != nil {
			return err
		}
	}

	queues, err := plan(name)
	if err != nil {
		return err
	}

	display := exec.Command("go", "tool", "-modfile=dist/tools.mod", "gotestsum", "--format-hide-empty-pkg",
		"--format-icons=text", "--hide-summary=skipped", "--jsonfile=bin/test-"+name+".json",
		"--raw-command", "--", "cat")
	display.Stdout, display.Stderr = os.Stdout, os.Stderr
	events, err := display.StdinPipe()
	if err != nil {
		return err
	}
	if err := display.Start(); err != nil {
		return err
	}

	r := newRunner(events)
	err = errors.Join(r.run(queues), events.Close(), display.Wait())
	r.summarize(os.Stdout)
	if err != nil || name != "first" {
		return err
	}

	slow, err := json.Marshal(r.slow)
	if err != nil {
		return err
	}
	return os.WriteFile(slowFile, slow, 0o644)
}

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
		return nil, fmt.Errorf("read the list of slow tests, which a successful `make test` writes: %w", err)
	}
	return secondTier(packages, slow), nil
}

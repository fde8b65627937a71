package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/drover-io/drover/e2e/released/record/probe"
	"github.com/drover-io/drover/internal/testing/replay"
	"github.com/drover-io/drover/state"
)

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: choose LEVEL-CHECKS SCENARIOS CAPTURE...")
		os.Exit(2)
	}

	debug.SetGCPercent(200)
	if err := run(os.Args[1], os.Args[2], os.Args[3:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(checksFile, scenariosFile string, captureFiles []string) error {
	text, err := os.ReadFile(checksFile)
	if err != nil {
		return err
	}
	var levelChecks map[int]string
	if err := json.Unmarshal(text, &levelChecks); err != nil {
		return fmt.Errorf("read %s: %w", checksFile, err)
	}

	candidates, err := readScenarios(scenariosFile)
	if err != nil {
		return err
	}
	for _, file := range captureFiles {
		captured, err := readCapture(file)
		if err != nil {
			return err
		}
		candidates = append(candidates, captured...)
	}
	belowLevel, err := belowLevelLog()
	if err != nil {
		return err
	}

	logs, covered := selectLogs(belowLevel, candidates, levelChecks)
	if err := record(logs); err != nil {
		return err
	}

	covered.report(logs)
	_, err = os.Stdout.Write(replay.Format(logs))
	return err
}

// selectLogs returns the required log and a small set of the candidates that covers as much as all of them.
func selectLogs(required replay.Log, candidates []replay.Log, levelChecks map[int]string) ([]replay.Log, *coverage) {
	slices.SortStableFunc(candidates, func(a, b replay.Log) int { return cmp.Compare(size(a), size(b)) })

	first := newCoverage(levelChecks, nil)
	first.add(required)
	var useful []replay.Log
	for i, candidate := range candidates {
		if i%500 == 0 {
			fmt.Fprintf(os.Stderr, "tried %d of %d logs\n", i, len(candidates))
		}
		for _, variant := range atEachLevel(candidate) {
			if log := first.add(variant); len(log.Entries) > 0 {
				useful = append(useful, log)
			}
		}
	}

	// The long logs came last, and cover much of what the short ones were kept for.
	second := newCoverage(levelChecks, first.detected)
	second.add(required)
	logs := []replay.Log{required}
	for _, log := range slices.Backward(useful) {
		if log = second.add(log); len(log.Entries) > 0 {
			logs = append(logs, log)
		}
	}

	slices.SortStableFunc(logs, func(a, b replay.Log) int { return cmp.Compare(a.Name, b.Name) }) // compresses better
	return logs, second
}

func size(log replay.Log) int {
	n := len(log.Snapshot)
	for _, e := range log.Entries {
		n += len(e.Data)
	}
	return n
}

// record numbers the logs and stores their results. It checks that the results repeat, and that no command is missing.
func record(logs []replay.Log) error {
	effective := map[string]bool{}
	for i := range logs {
		logs[i].Name = fmt.Sprintf("%d: %s", i+1, logs[i].Name)
		if err := logs[i].Record(); err != nil {
			return err
		}
		if err := logs[i].Check(effective); err != nil {
			return fmt.Errorf("the release is not deterministic: %w", err)
		}
	}

	missing := slices.DeleteFunc(state.Kinds(), func(kind string) bool { return effective[kind] })
	if len(missing) > 0 {
		slices.Sort(missing)
		return fmt.Errorf("these commands have no effect in any log; add them to testdata/scenarios.txt: %s",
			strings.Join(missing, " "))
	}
	return nil
}

// report prints the level checks that the logs do not protect, and the totals.
func (c *coverage) report(logs []replay.Log) {
	reached, protected := 0, 0
	for _, id := range slices.Sorted(maps.Keys(c.levelChecks)) {
		isTrue, isFalse := probe.Branch{Condition: id, Value: true}, probe.Branch{Condition: id}
		if !c.branches[isTrue] && !c.branches[isFalse] {
			fmt.Fprintf(os.Stderr, "not reached: %s\n", c.levelChecks[id])
			continue
		}

		reached++
		for _, constant := range []probe.Branch{isTrue, isFalse} {
			if c.detected[constant] != "" {
				protected++
			} else {
				fmt.Fprintf(os.Stderr, "may become %t: %s\n", constant.Value, c.levelChecks[id])
			}
		}
	}

	entries := 0
	for _, log := range logs {
		entries += len(log.Entries)
	}
	fmt.Fprintf(os.Stderr, "%d logs with %d entries cover %d commands and %d branches.\n",
		len(logs), entries, len(state.Kinds()), len(c.branches))
	fmt.Fprintf(os.Stderr, "They reach %d of %d level checks, and detect %d of the %d replacements of those by true "+
		"or false.\n", reached, len(c.levelChecks), protected, 2*reached)
}

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/e2e/released/record/probe"
	"github.com/drover-io/drover/internal/testing/replay"
	"github.com/drover-io/drover/state"
)

// readCapture returns the logs in a file that probe.Capture wrote, one for each leaf.
func readCapture(file string) ([]replay.Log, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}

	nodes, hasChild := []probe.Node{{}}, map[int]bool{} // indexed by ID
	for line := range bytes.Lines(text) {
		var n probe.Node
		if err := json.Unmarshal(line, &n); err != nil {
			return nil, fmt.Errorf("read %s: %w", file, err)
		}
		nodes, hasChild[n.Parent] = append(nodes, n), true
	}

	var logs []replay.Log
	for _, n := range nodes {
		if n.Parent == 0 || hasChild[n.ID] {
			continue
		}

		log := replay.Log{Name: n.Test}
		for ; n.Parent != 0; n = nodes[n.Parent] {
			log.Entries = append(log.Entries, replay.Entry{Index: n.Index, Term: n.Term, Data: n.Data})
		}
		slices.Reverse(log.Entries)
		log.Snapshot = n.Data
		logs = append(logs, log)
	}
	return logs, nil
}

// The term of the logs that this program makes, and the index before their first entry.
const (
	ownTerm    = 1
	startIndex = 100
)

// newLog returns the log of a cluster that has a leader and is at level 1.
func newLog(name string) replay.Log {
	log := replay.Log{Name: name}
	propose(&log, "InitCluster", 1, `{"ClusterID":"c"}`)
	propose(&log, "Lead", 1, `{"NodeID":"s1"}`)
	return log
}

func propose(log *replay.Log, kind string, level int, body string) {
	index, data := startIndex+uint64(len(log.Entries))+1, replay.Encoded(kind, level, []byte(body))
	log.Entries = append(log.Entries, replay.Entry{Index: index, Term: ownTerm, Data: data})
}

func proposeLevel(log *replay.Log, level int) {
	propose(log, "RaiseLevel", 1, fmt.Sprintf(`{"Term":%d,"Level":%d}`, ownTerm, level))
}

// readScenarios reads the logs in testdata/scenarios.txt, which describes its format.
func readScenarios(file string) ([]replay.Log, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}

	sections := strings.Split(strings.ReplaceAll(string(text), "\n  ", ""), "\nscenario ")

	definitions := map[string]string{}
	for line := range strings.Lines(sections[0]) {
		if definition, ok := strings.CutPrefix(strings.TrimSpace(line), "define "); ok {
			name, value, _ := strings.Cut(definition, " ")
			definitions[name] = expand(value, definitions)
		}
	}

	var logs []replay.Log
	for _, scenario := range sections[1:] {
		name, lines, _ := strings.Cut(scenario, "\n")
		log, err := parseScenario(name, lines, definitions)
		if err != nil {
			return nil, fmt.Errorf("%s: scenario %s: %w", file, name, err)
		}
		logs = append(logs, log)
	}
	return logs, nil
}

func parseScenario(name, lines string, definitions map[string]string) (replay.Log, error) {
	log := newLog("scenario " + name)
	proposeLevel(&log, state.MaxLevel)

	var rows []snapshotRecord
	for line := range strings.Lines(lines) {
		kind, body, _ := strings.Cut(strings.TrimSpace(line), " ")
		if kind == "" || kind == "#" {
			continue
		}

		table, isRow := strings.CutPrefix(kind, "row:")
		definitions["previous"] = strconv.Itoa(startIndex + len(log.Entries))
		body = expand(body, definitions)
		if !json.Valid([]byte(body)) {
			return log, fmt.Errorf("the body of %s is not valid JSON", kind)
		}
		if isRow {
			rows = append(rows, snapshotRecord{Kind: table, Row: []byte(body)})
			continue
		}

		// A scenario may have commands that are newer than the release. Selection drops them.
		level := 1
		if cmd, err := state.Decode(replay.Encoded(kind, level, []byte(body))); err == nil {
			level = replay.LevelOf(cmd)
		} else {
			fmt.Fprintf(os.Stderr, "scenario %s: skipping a command: %v\n", name, err)
		}
		propose(&log, kind, level, body)
	}

	if len(rows) > 0 {
		log.Snapshot = snapshotWith(rows)
	}
	if _, err := log.Open(); err != nil {
		fmt.Fprintf(os.Stderr, "scenario %s: skipping it: %v\n", name, err)
	}
	return log, nil
}

func expand(text string, definitions map[string]string) string {
	return os.Expand(text, func(name string) string { return definitions[name] })
}

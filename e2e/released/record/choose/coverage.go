package main

import (
	"github.com/drover-io/drover/e2e/released/record/probe"
	"github.com/drover-io/drover/internal/testing/replay"
	"github.com/drover-io/drover/state"
)

// maxAttempts limits how often one replacement of a level check is tried with one kind of command at one level. Many
// checks run for every entry, and matter for few.
const maxAttempts = 5

// coverage is what a set of logs has shown about the state machine.
type coverage struct {
	levelChecks map[int]string
	witnesses   map[probe.Branch]string // if set, a replacement is tried only with the command that detected it before

	uses     map[use]bool
	branches map[probe.Branch]bool
	detected map[probe.Branch]string // a command whose outcome changes if the level check is replaced by this constant
	attempts map[attempt]int
	decoded  map[string]state.Command // nil for a command that the release cannot decode
	applied  map[stepKey]version      // many logs start alike
}

// version is a snapshot with its hashes.
type version struct {
	*state.Snapshot
	hashes state.Hashes
}

type stepKey struct {
	before      state.Hashes
	index, term uint64
	data        string
}

// use is a command that had an effect at a level.
type use struct {
	kind     string
	level    int
	encoding byte
}

type attempt struct {
	constant probe.Branch
	use      use
}

// outcome is what a recording stores about an entry.
type outcome struct {
	level  int
	result replay.Result
	hashes state.Hashes
}

// step is a command with the state that it is applied to.
type step struct {
	replay.Entry
	cmd    state.Command
	before *state.Snapshot
}

func newCoverage(levelChecks map[int]string, witnesses map[probe.Branch]string) *coverage {
	return &coverage{
		levelChecks: levelChecks, witnesses: witnesses,
		uses: map[use]bool{}, branches: map[probe.Branch]bool{}, detected: map[probe.Branch]string{},
		attempts: map[attempt]int{}, decoded: map[string]state.Command{}, applied: map[stepKey]version{},
	}
}

// add applies a log, and returns it with only the entries that are needed for what it covers first. A log from the
// tests of a later commit loses the entries that the release cannot decode, and all of them if that is its snapshot.
func (c *coverage) add(log replay.Log) replay.Log {
	kept := replay.Log{Name: log.Name, Snapshot: log.Snapshot}
	store, err := log.Open()
	if err != nil {
		return kept
	}

	current, needed := version{store.Snapshot(), store.Snapshot().Hash()}, 0
	for _, e := range log.Entries {
		cmd := c.decode(e.Data)
		if cmd == nil {
			continue
		}

		key, isNew := stepKey{current.hashes, e.Index, e.Term, string(e.Data)}, false
		after, known := c.applied[key]
		if !known {
			after, isNew = c.apply(step{Entry: e, cmd: cmd, before: current.Snapshot})
			c.applied[key] = after
		}

		if isNew || after.hashes != current.hashes {
			kept.Entries = append(kept.Entries, e)
			current = after
		}
		if isNew {
			needed = len(kept.Entries)
		}
	}

	kept.Entries = kept.Entries[:needed]
	return kept
}

func (c *coverage) decode(data []byte) state.Command {
	cmd, known := c.decoded[string(data)]
	if !known {
		if decoded, err := state.Decode(data); err == nil {
			cmd = decoded
		}
		c.decoded[string(data)] = cmd
	}
	return cmd
}

// apply returns the state after a step, and whether the step covers something new.
func (c *coverage) apply(s step) (_ version, isNew bool) {
	var after *state.Snapshot
	var value any
	taken := probe.Conditions.Trace(func() { after, value = s.before.With(s.Index, s.Term, s.cmd) })
	want := outcome{level: replay.LevelOf(s.cmd), result: replay.ResultOf(value), hashes: after.Hash()}

	u := use{kind: state.KindOf(s.Data), level: s.before.Level(), encoding: s.Data[0]}
	if !c.uses[u] && replay.HasEffect(u.kind, s.before, after) {
		c.uses[u], isNew = true, true
	}
	for _, b := range taken {
		if !c.branches[b] {
			c.branches[b], isNew = true, true
		}
	}

	for _, b := range taken {
		opposite := probe.Branch{Condition: b.Condition, Value: !b.Value}
		if c.levelChecks[b.Condition] == "" || c.detected[opposite] != "" {
			continue
		}

		key := attempt{opposite, u}
		c.attempts[key]++
		worthTrying := isNew || c.attempts[key] <= maxAttempts
		if c.witnesses != nil {
			worthTrying = c.witnesses[opposite] == string(s.Data)
		}
		if worthTrying && s.outcomeWith(opposite) != want {
			c.detected[opposite], isNew = string(s.Data), true
		}
	}
	return version{after, want.hashes}, isNew
}

// outcomeWith applies the step with a condition replaced by a constant. It returns the zero outcome if that panics.
func (s step) outcomeWith(constant probe.Branch) (o outcome) {
	defer func() { _ = recover() }()

	probe.Conditions.Force(constant, func() {
		after, value := s.before.With(s.Index, s.Term, s.cmd)
		o = outcome{level: replay.LevelOf(s.cmd), result: replay.ResultOf(value), hashes: after.Hash()}
	})
	return o
}

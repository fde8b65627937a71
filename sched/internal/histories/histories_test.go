package histories

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

var (
	lengthFlag  = flag.Int("length", 3, "the number of events in the histories of TestHistories")
	everyStep   = flag.Bool("every-step", false, "let the next event arrive at every step, not only at one")
	historyFlag = flag.String("history", "", "the history that TestReplay replays: a scenario and its events")
)

func TestShortHistories(t *testing.T) { enumerate(t, 1) }

func TestHistories(t *testing.T) {
	tier.Slow(t, "it simulates tens of thousands of histories")
	enumerate(t, *lengthFlag)
}

// These histories are longer than those that the short tests cover.
func TestLongHistories(t *testing.T) {
	for _, history := range []string{
		"one/full scale-up crash scale-down@1 update-too-large",
		"one/full scale-up update@1 update-too-large@1 update",
		"canary/spare update@0 compete@3 crash@0",
		"system/full update@1 crash@0 crash@0 update-too-large",
		"system/full drain@0 node-down@0 update@1 update-too-large",
		"system/full update-crashing@1 stop@0 start@1 update-too-large",
		"system/spare update@1 stop@0 start@1 wrong-constraint",
		"snapshots/full update@2 wrong-check@1 compete",
		"snapshots/full update stop@0 revert-data",
		"no-deployment/spare update-unpreparable scale-down node-down@0",
		"no-deployment/spare scale-up@0 node-down@0 change-check update",
		"no-deployment/spare crash crash@0 scale-down drain",
		"no-deployment/spare scale-up@0 node-down scale-down change-check",
		"no-deployment/spare update-unpreparable drain update",
		"recreate/full scale-down@0 node-down@0 update@1",
		"recreate/full scale-up crash scale-down@1 update-unpreparable",
		"recreate/full scale-up crash scale-down@1 update-too-large",
		"recreate/full drain node-down@0 update@1 node-up",
		"manual-canary/full scale-down@0 update crash@0 drain",
		"manual-canary/spare update@0 scale-down crash@0 drain",
		"together/spare scale-up@0 crash node-down@0 change-check",
		"three/full update@1 node-down@0 update-too-large update",
		"two/full scale-up update@1 update-too-large@1 update",
		"system/full update@1 update-too-large@1 stop@0 start",
		"recreate/full update@1 update-too-large",
		"default/spare update@5 power-cut",
		"default/spare update-crashing@6 stop start",
		"default/spare scale-to-0 update-crashing",
		"default/spare scale-to-0@0 update-crashing@2 update-crashing",
		"default/spare update@5 update-crashing",
		"default/spare update@5 update@4 power-cut",
		"ordered/spare update@6 update-crashing@5 crash",
		"revert-data/spare update-unready crash",
		"ordered/spare update@6 pause drain",
		"ordered/spare update@3 crash@6 stop@0",
		"ordered/spare update-crashing@6 stop@0 start crash",
		"default/spare update@5 pause crash@0 update-unpreparable",
		"default/spare update-failing@5 update-crashing update@1 revert-data",
		"default/spare update-failing@5 update-crashing revert@2 revert-data",
		"default/spare scale-to-0@0 update@2 revert-data update-crashing",
		"default/spare scale-to-0@0 update-crashing@2 revert@1 power-cut",
		"default/spare scale-to-0@0 update-unpreparable@2 revert@1 update-unpreparable",
		"default/spare scale-to-0@0 update-crashing revert@0 update-crashing",
		"migration/spare scale-to-0 update",
		"only-canary/spare update crash@0 update",
		"all-at-once/full update-too-large force-drain",
		"no-deployment/spare update@1 wrong-constraint@1 stop start",
		"database/full update@1 update@1 update-too-large@5 update-too-large",
		"volume/spare update@1 update@1 wrong-constraint@5 wrong-constraint",
	} {
		if o := replayNamed(t, history); len(o.violations) > 0 {
			t.Errorf("%s:\n%s", history, o.trace.String())
		}
	}
}

// The stable version must not start on the volume, and the newest one fits nowhere.
func TestUnprovenVersionIsHealedBeforeTheDeadline(t *testing.T) {
	trace := replayNamed(t, "database/full update@3 update-too-large@1 crash").trace.String()
	_, afterCrash, _ := strings.Cut(trace, "EVENT crash")
	beforeDeadline, _, _ := strings.Cut(afterCrash, "deployment failed")
	if !strings.Contains(beforeDeadline, "v1 on a: ready") {
		t.Error(trace)
	}
}

func TestReplay(t *testing.T) {
	o := replayNamed(t, cmp.Or(*historyFlag, "one/spare update@1 update"))
	t.Log("\n" + o.trace.String())
	if len(o.violations) > 0 {
		t.Fail()
	}
}

// replayNamed replays a history that is given as a scenario and its events.
func replayNamed(t *testing.T, history string) *observer {
	name, events, _ := strings.Cut(history, " ")
	i := slices.IndexFunc(scenarios(), func(s *scenario) bool { return s.id == name })
	if i < 0 {
		t.Fatalf("there is no scenario %q", name)
	}

	o, err := replay(scenarios()[i], strings.Fields(events))
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// enumerate checks all histories of up to the given length.
func enumerate(t *testing.T, length int) {
	var covered, simulated, states atomic.Int64
	gcPercent := debug.SetGCPercent(400) // the live heap is small, so the default collects too often
	t.Cleanup(func() {
		debug.SetGCPercent(gcPercent)
		t.Logf("%d histories of up to %d events; %d were simulated, and the others pass through one of their %d states",
			covered.Load(), length, simulated.Load(), states.Load())
	})

	for _, s := range scenarios() {
		t.Run(s.id, func(t *testing.T) {
			t.Parallel()
			x := explore(s, length)
			covered.Add(x.countHistories(length))
			simulated.Add(int64(x.simulated))
			states.Add(int64(len(x.seen)))

			for _, rule := range slices.Sorted(maps.Keys(x.failures)) {
				f := x.failures[rule]
				o, _ := replay(s, f.history)
				t.Errorf("%s is violated in %d histories. The shortest is -history '%s %s': %s\n%s", rule, f.count,
					s.id, strings.Join(f.history, " "), f.detail, untilViolation(o.trace.String(), rule))
			}
		})
	}
}

// untilViolation returns the lines of a trace up to the last violation of a rule.
func untilViolation(trace, rule string) string {
	i := strings.LastIndex(trace, "VIOLATION of "+rule)
	if i < 0 {
		return trace
	}
	return trace[:i+strings.Index(trace[i:], "\n")]
}

// moment is a world in which the next event may arrive.
type moment struct {
	world
	history []string
	settled bool
	*vertex
}

// vertex is a class of equivalent moments.
type vertex struct{ next []*vertex }

// failure describes the violations of one rule.
type failure struct {
	history []string // the first that was found, which is one of the shortest
	detail  string
	count   int
}

// exploration is a breadth-first search through the histories of one scenario.
type exploration struct {
	observer
	root      *vertex
	seen      map[string]*vertex
	failures  map[string]*failure // by rule
	simulated int
}

func explore(s *scenario, length int) *exploration {
	x := &exploration{seen: map[string]*vertex{}, failures: map[string]*failure{}}
	first := moment{world: newWorld(s, &x.observer), settled: true}
	x.discover(&first)
	x.root = first.vertex

	// Most of the time goes into the last event, so CI tries only a third of those.
	thirds := 3
	if length >= 3 {
		thirds = tier.Repeats(3, 1)
	}

	all, frontier := eventsOf(&s.shape), []moment{first}
	for depth := 1; depth <= length; depth++ {
		var next []moment
		for n, from := range frontier {
			for i := range all {
				if depth == length && (n+i)%3 >= thirds {
					continue
				}

				// Only short histories also repair the job in the middle of the last event.
				found := x.follow(&from, &all[i], depth < max(length, 3))
				if depth < length {
					next = append(next, found...)
				}
			}
		}
		frontier = next
	}
	return x
}

// follow applies an event, and returns the resulting moments that are new. Unless interrupts is set, it considers only
// the settled one.
func (x *exploration) follow(from *moment, e *event, interrupts bool) (found []moment) {
	if !e.applies(&from.world) {
		return nil
	}

	moments := from.after(e, *everyStep)
	x.collect(moments[len(moments)-1].history)
	if !interrupts {
		moments = moments[len(moments)-1:]
	}
	x.simulated += len(moments)

	for _, m := range moments {
		if x.discover(&m) {
			found = append(found, m)
		}
		from.next = append(from.next, m.vertex)
	}
	return found
}

// discover sets the vertex of a moment. If that is new, it checks the moment and returns true.
func (x *exploration) discover(m *moment) bool {
	key := fmt.Sprint(m.settled, m.key())
	if m.vertex = x.seen[key]; m.vertex != nil {
		return false
	}

	m.vertex = &vertex{}
	x.seen[key] = m.vertex
	m.check()
	x.collect(m.history)
	return true
}

// collect attributes the violations since its last call to a history.
func (x *exploration) collect(history []string) {
	counted := map[string]bool{}
	for _, v := range x.violations {
		if counted[v.rule] {
			continue
		}
		counted[v.rule] = true

		if x.failures[v.rule] == nil {
			x.failures[v.rule] = &failure{history: history, detail: v.detail}
		}
		x.failures[v.rule].count++
	}
	x.violations = nil
}

// countHistories returns the number of paths with one to length events.
func (x *exploration) countHistories(length int) (total int64) {
	paths := map[*vertex]int64{x.root: 1}
	for range length {
		longer := map[*vertex]int64{}
		for v, n := range paths {
			for _, next := range v.next {
				longer[next] += n
				total += n
			}
		}
		paths = longer
	}
	return total
}

// check checks the properties that concern a moment, and not the way to it.
func (m *moment) check() {
	m.checkKeptCapacity()
	if m.settled {
		m.checkOverlap()
		m.checkFallback()
		m.checkReplaced()
		m.checkRollback()
		m.checkSettledReports()
	} else {
		m.checkSuccess(m.verdict())
	}
	m.checkRecovery()
}

// begin returns a copy of the world in which an event has just arrived.
func (m *moment) begin(e *event) world {
	w := m.world
	w.logf("EVENT %s", e.name)
	if e.edit != nil {
		w.submit(w.fileAfter(e))
	} else {
		e.act(&w)
	}
	return w
}

// after returns moments at which an event is still being handled, and last the one at which the cluster has settled.
// Unless allSteps is set, it returns only the first moment at which an allocation is starting, stopping or failed, and
// for the focused jobs also the first at which another release has migrated a volume.
func (m *moment) after(e *event, allSteps bool) (moments []moment) {
	w := m.begin(e)
	awaitsUpdate := e.edit != nil && w.expectsUpdate()
	awaitsMigration := w.volume && w.events != ""

	w.run(settleTime, func(step int) bool {
		awaitsUpdate = awaitsUpdate && !w.isUpdated()
		migrated := awaitsMigration && w.lastWriters() != m.lastWriters()
		awaitsMigration = awaitsMigration && !migrated

		if allSteps || migrated || (len(moments) == 0 && w.isBusy(m.snap)) {
			moments = append(moments, moment{world: w, history: m.extended(e.name + "@" + strconv.Itoa(step))})
		}
		return true
	})

	if awaitsUpdate {
		w.violate("recovery/update", "a good version never reaches all the replicas that are ready")
	}
	if m.settled && e.edit != nil {
		w.checkDryRun(&m.world)
	} else if m.settled && e.name == "drain" {
		w.checkDrainPlan(&m.world)
	}
	return append(moments, moment{world: w, history: m.extended(e.name), settled: true})
}

func (m *moment) extended(word string) []string { return append(slices.Clip(m.history), word) }

// isBusy reports whether an allocation has been placed, stopped or lost, or has failed, since an earlier state.
func (w *world) isBusy(since *state.Snapshot) bool {
	return slices.ContainsFunc(w.allocs(), func(a *state.Alloc) bool {
		old := since.Alloc(a.ID)
		return old == nil || (isLive(since, old) && !isLive(w.snap, a))
	})
}

// replay runs one history, and returns its trace and violations.
func replay(s *scenario, history []string) (*observer, error) {
	o := &observer{}
	m := moment{world: newWorld(s, o), settled: true}
	o.trace = &strings.Builder{}
	for _, line := range m.describe(m.snap) {
		m.logf("  %s", line)
	}

	all := events()
	for _, word := range history {
		name, at, interrupted := strings.Cut(word, "@")
		i := slices.IndexFunc(all, func(e event) bool { return e.name == name })
		if i < 0 || !all[i].applies(&m.world) {
			return o, fmt.Errorf("event %q does not exist, or does not apply after:\n%s", word, o.trace)
		}

		if !interrupted {
			moments := m.after(&all[i], false)
			m = moments[len(moments)-1]
			continue
		}
		w := m.begin(&all[i])
		w.run(settleTime, func(step int) bool { return strconv.Itoa(step) != at })
		m = moment{world: w}
	}

	m.check()
	return o, nil
}

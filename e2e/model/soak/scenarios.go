package soak

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/e2e/model/soak/jobgen"
)

// maxFailures is the number of failures after which no further scenario starts.
const maxFailures = 5

// ScenarioOptions configure RunScenarios.
type ScenarioOptions struct {
	Parallel int               // number of scenarios that run at the same time, at most 100
	Timeout  time.Duration     // how long a step may take
	Reduce   bool              // stop after a few failures and reduce them, instead of running all scenarios
	Command  string            // runs the scenario that is appended to it
	Progress func(line string) // receives a line for each finished scenario
}

// A violation is the failure of a rule of the oracle.
type violation struct {
	rule string
	err  error
}

func (v *violation) Error() string { return v.rule + ": " + v.err.Error() }

// failure is a scenario that has failed.
type failure struct {
	*violation
	trial  *trial
	status string // the allocations and problems at that time
}

// scenarioRunner runs scenarios in one cluster.
type scenarioRunner struct {
	ScenarioOptions
	model   *model
	started atomic.Int64
}

// RunScenarios runs generated jobs and their edits without faults, in a cluster that has their number of nodes. For
// each rule that is violated, its error has the job files of the smallest scenario and the command that repeats it.
func RunScenarios(ctx context.Context, c Cluster, scenarios []jobgen.Scenario, o ScenarioOptions) error {
	r := &scenarioRunner{ScenarioOptions: o, model: newModel(c, Options{ConvergeTimeout: o.Timeout})}
	if r.model.kernel != nil {
		importImage := func() error {
			return r.model.kernel.ImportVolumeImage(ctx, jobgen.VolumeImage, jobgen.ImageVolumePath)
		}
		if err := r.model.eventually(ctx, importImage); err != nil {
			return fmt.Errorf("import %s: %w", jobgen.VolumeImage, err)
		}
	}

	smallest, failures := map[string]*failure{}, 0
	r.runAll(ctx, scenarios, func(_ int, f *failure) bool {
		if other := smallest[f.rule]; other == nil || jobgen.Compare(f.trial.scenario, other.trial.scenario) < 0 {
			smallest[f.rule] = f
		}
		failures++
		return o.Reduce && failures >= maxFailures
	})

	var errs []error
	for _, rule := range slices.Sorted(maps.Keys(smallest)) {
		f := smallest[rule]
		if o.Reduce {
			f = r.reduce(ctx, f)
		}
		t := f.trial
		errs = append(errs, fmt.Errorf("\n%s\n%s\nStep %d failed: %w\nTo repeat: %s%s", t.scenario.Describe(t.site),
			f.status, t.taken, f.violation, o.Command, t.scenario))
	}
	return errors.Join(append(errs, ctx.Err())...)
}

// runAll runs scenarios concurrently. It calls failed for one failure at a time, and starts no further scenario once
// that has returned true.
func (r *scenarioRunner) runAll(ctx context.Context, all []jobgen.Scenario, failed func(i int, f *failure) bool) {
	var (
		workers sync.WaitGroup
		mu      sync.Mutex
		next    atomic.Int64
	)
	for slot := range r.Parallel {
		workers.Go(func() {
			for i := int(next.Add(1)) - 1; i < len(all) && ctx.Err() == nil; i = int(next.Add(1)) - 1 {
				f := r.run(ctx, all[i], slot)

				mu.Lock()
				if f != nil && ctx.Err() == nil && failed(i, f) {
					next.Store(int64(len(all)))
				}
				mu.Unlock()
			}
		})
	}
	workers.Wait()
}

// run runs a scenario and removes its jobs. It returns nil if the scenario passes.
func (r *scenarioRunner) run(ctx context.Context, s jobgen.Scenario, slot int) (f *failure) {
	t, start := r.model.newTrial(s, int(r.started.Add(1)), slot), time.Now()
	if v := t.run(ctx); v != nil {
		f = &failure{v, t, t.status(ctx)}
	}
	if err := t.cleanUp(ctx); err != nil && f == nil {
		f = &failure{&violation{"purge", err}, t, t.status(ctx)}
	}

	if f != nil {
		r.Progress(fmt.Sprintf("FAIL %s %s: step %d: %v", t.site.Namespace, s, t.taken, f.violation))
	} else {
		r.Progress(fmt.Sprintf("ok   %s %s (%s)", t.site.Namespace, s, time.Since(start).Round(time.Second)))
	}
	return f
}

// reduce returns a smaller failure of the same rule.
func (r *scenarioRunner) reduce(ctx context.Context, f *failure) *failure {
	reduced := jobgen.Reduce(f.trial.scenario, func(candidates []jobgen.Scenario) int {
		r.Progress(fmt.Sprint("reducing ", f.trial.scenario))
		first := -1
		r.runAll(ctx, candidates, func(i int, found *failure) bool {
			isFirst := first < 0 || i < first
			if found.rule == f.rule && isFirst {
				first, f = i, found
			}
			return first >= 0
		})
		return first
	})
	f.trial.scenario = reduced // it has the same steps
	return f
}

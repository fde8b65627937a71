package soak

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/drover-io/drover/e2e/model/soak/jobgen"
)

// generatedJobs is the number of generated jobs that run beside the job mix.
const generatedJobs = 2

// editGeneratedJobs takes the next step of each generated job, and replaces those that have none left. It runs once in
// a round, because a step requires that the previous one has finished.
func (m *model) editGeneratedJobs(ctx context.Context) error {
	for slot, t := range m.trials {
		if t != nil && t.taken == len(t.steps) {
			if err := t.purge(ctx); err != nil {
				return err
			}
			t = nil
		}
		if t == nil {
			id := m.round*generatedJobs + slot
			t = m.newTrial(soakScenario(rand.New(rand.NewPCG(m.Seed, uint64(id)))), id, slot)
			m.trials[slot] = t
		}

		m.log("step %d of %s in namespace %s", t.taken+1, t.scenario, t.site.Namespace)
		if err := t.takeStep(ctx); err != nil {
			return err
		}
		m.breaksJob = m.breaksJob || t.step().Action == jobgen.Break
	}
	return nil
}

func soakScenario(r *rand.Rand) jobgen.Scenario {
	for {
		if s := jobgen.GenerateForFaults(r.Uint64()); !slices.ContainsFunc(s.Steps(), conflictsWithOperations) {
			return s
		}
	}
}

// conflictsWithOperations reports whether the model's operations would change the result of a step: they collect
// stopped jobs, remove nodes with their volumes and change the default network mode. A round must also end healthy.
func conflictsWithOperations(s jobgen.Step) bool {
	return s.Failed || s.Action == jobgen.Stop || s.Want.Batch() ||
		slices.ContainsFunc(s.Want.Groups, (*jobgen.Group).Misbound) ||
		slices.ContainsFunc(s.Want.Groups, func(g *jobgen.Group) bool { return g.Mode == "" || len(g.Volumes) > 0 })
}

// generatedJobsWork checks I34.
func generatedJobsWork(ctx context.Context, m *model, _ *view) error {
	for _, t := range m.trials {
		if v := t.check(ctx); v != nil {
			return fmt.Errorf("step %d in namespace %s: %w\n%s", t.taken, t.site.Namespace, v,
				t.scenario.Describe(t.site))
		}
	}
	return nil
}

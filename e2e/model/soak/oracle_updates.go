package soak

import (
	"context"
	"fmt"
	"reflect"
	"slices"

	"github.com/drover-io/drover/e2e/model/soak/jobgen"
	"github.com/drover-io/drover/internal/pause"
)

// An updateRule must hold at all times while a generated job is edited in a cluster without faults.
type updateRule struct {
	name  string
	check func(context.Context, *trial) error
}

func updateRules() []updateRule {
	return []updateRule{
		{"restarts", oldTasksSurvive}, {"availability", replicasRemain}, {"outage", routesKeepServing},
		{"pre_stop", preStopDelaysExit}, {"recreate", versionsDoNotOverlap}, {"before_deploy", commandRunsFirst},
	}
}

// update is a group that exists before and after the current step, possibly under different names.
type update struct {
	old, new    *jobgen.Group
	replicas    int  // the lower of the two numbers of allocations
	startsFirst bool // an old allocation runs until its replacement is healthy
}

func (t *trial) updates() (all []update) {
	step := t.step()
	if t.taken == 1 || step.Want.Exits ||
		slices.Contains([]jobgen.Action{jobgen.Stop, jobgen.Start, jobgen.Prune}, step.Action) {
		return nil
	}

	next := step.Want
	if step.Action == jobgen.Break {
		next = step.File
	}
	for _, old := range t.steps[t.taken-2].Want.Groups {
		g := next.Group(old.ID)
		if g == nil {
			continue
		}
		isExclusive := old.KeepsData() || g.KeepsData() || g.HasStaticPort()
		stopsFirst := isExclusive || next.Type != "service" || g.Update == jobgen.StopFirst || g.Update.StopsAll()
		if old.Scaling != jobgen.ToZero && slices.ContainsFunc(g.Tasks, (*jobgen.Task).FailsPreparation) {
			stopsFirst = false // the replacement is never prepared
		}
		all = append(all, update{old, g, min(len(t.instances(next, old)), len(t.instances(next, g))), !stopsFirst})
	}
	return all
}

func (u update) maySleep() bool {
	return u.old.Scaling == jobgen.ToZero || u.new.Scaling == jobgen.ToZero
}

// sameAllocations reports whether two groups differ only in what is updated in place.
func sameAllocations(a, b *jobgen.Group) bool {
	parts := func(g *jobgen.Group) []any {
		return []any{g.Name, g.Mode, g.AllowFrom, g.Tasks, g.Ports, g.Volumes, g.Upstreams(), g.GroupOwned, g.Creates,
			g.Subdomain, g.DockerDNS, g.OnlyTCP, g.Inits, g.FailOnTimeout, g.OnFailure, g.IsPodWithVariables()}
	}
	return reflect.DeepEqual(parts(a), parts(b))
}

// addsCheck reports whether a group gets a new or changed check, which replaces its allocations.
func addsCheck(from, to *jobgen.Group) bool {
	had := checksOf(from)
	return slices.ContainsFunc(checksOf(to), func(c string) bool { return !slices.Contains(had, c) })
}

// checksOf describes what each check of a group probes. Its position is part of its default name.
func checksOf(g *jobgen.Group) (checks []string) {
	for _, s := range g.Services {
		for position, kind := range s.Checks {
			if kind == "http" {
				kind = fmt.Sprint(kind, s.CheckID)
			}
			checks = append(checks, fmt.Sprintln(s.Name, s.Port, s.InTask, kind, position))
		}
	}
	return checks
}

// oldTasksSurvive checks that no task is stopped for a change that applies in place, for a broken version, or before
// the canaries are promoted.
func oldTasksSurvive(_ context.Context, t *trial) error {
	action, running := t.step().Action, t.processes()
	for _, u := range t.updates() {
		awaitsPromotion := action == jobgen.Run && u.new.Update == jobgen.Canary && !t.promoted
		isHeldBack := u.startsFirst && (action == jobgen.Break || awaitsPromotion)
		mustSurvive := isHeldBack || (sameAllocations(u.old, u.new) && !addsCheck(u.old, u.new))
		if !mustSurvive || u.maySleep() {
			continue
		}

		for _, p := range inGroup(t.before, u.old) {
			isNeeded := atoiOrZero(p.Env["NOMAD_ALLOC_INDEX"]) < u.replicas
			if isNeeded && !p.isIn(running) {
				return fmt.Errorf("task %s of %s was stopped", p.task(), t.describe(p))
			}
		}
	}
	return nil
}

// versionsDoNotOverlap checks that a recreated group starts no new allocation while an old one runs.
func versionsDoNotOverlap(_ context.Context, t *trial) error {
	for _, u := range t.updates() {
		isReplaced := u.old.Name == u.new.Name && !sameAllocations(u.old, u.new)
		if u.new.Update != jobgen.Recreate || !isReplaced || u.maySleep() {
			continue
		}

		// While a before_deploy command runs, added replicas get the old version.
		if t.step().Want.BeforeTask() != nil && u.new.Replicas > u.old.Replicas {
			continue
		}

		old := map[string]bool{}
		for _, p := range inGroup(t.before, u.old) {
			old[p.allocID()] = true
		}

		// Sampling is not atomic, so only an old process that is seen after a new one proves an overlap.
		started := false
		for _, p := range inGroup(t.processes(), u.new) {
			started = started || !old[p.allocID()]
		}
		for _, p := range inGroup(t.processes(), u.old) {
			if started && old[p.allocID()] {
				return fmt.Errorf("task %s of %s still runs alongside the new version", p.task(), t.describe(p))
			}
		}
	}
	return nil
}

// replicasRemain checks that a rolling update keeps all replicas running, or all but one if it has to stop one first.
func replicasRemain(_ context.Context, t *trial) error {
	for _, u := range t.updates() {
		if u.maySleep() || u.new.Update.StopsAll() || t.step().Want.Batch() {
			continue
		}
		want := u.replicas
		if !u.startsFirst {
			want--
		}

		allocs := map[string]bool{}
		for sample := 0; sample < 2 && len(allocs) < want; sample++ { // sampling is not atomic
			running := t.processes()
			for _, p := range append(inGroup(running, u.old), inGroup(running, u.new)...) {
				if p.Env["BROKEN"] == "" {
					allocs[p.allocID()] = true
				}
			}
		}
		if len(allocs) < want {
			return fmt.Errorf("group %s has %d working allocations, want at least %d", u.new.Name, len(allocs), want)
		}
	}
	return nil
}

// routesKeepServing checks that the unchanged routes of a group respond throughout its update, also if it was sleeping.
func routesKeepServing(ctx context.Context, t *trial) error {
	for _, u := range t.updates() {
		isServed := u.replicas > 0 && !u.old.Misbound() && !u.new.Misbound()
		if !u.startsFirst || !isServed || !reflect.DeepEqual(u.old.Services, u.new.Services) {
			continue
		}
		for _, r := range u.old.Routes() {
			if r.TCP && t.kernel == nil {
				continue
			}
			if err := t.route(t.nextNode(), r).serves(ctx); err != nil {
				return fmt.Errorf("route r%d: %w", r.ID, err)
			}
		}
	}
	return nil
}

// serves checks that one of several requests succeeds. A task without a check gets requests before it listens.
func (t target) serves(ctx context.Context) (err error) {
	const attempts = 20
	for range attempts {
		if _, err = t.get(ctx); err == nil || pause.For(ctx, pollInterval/attempts) != nil {
			break
		}
	}
	return err
}

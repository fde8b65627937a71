package sched

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/sched/internal/constraint"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/pool/poolplan"
)

// Warnings returns a message for each setting of a job that would have no effect or cannot be satisfied, such as
// memory_max without oversubscription, affinities and spreads on attributes that no node has, and missing dependencies.
func Warnings(snap *state.Snapshot, job *state.Job) []string {
	var out []string
	oversubscribed := snap.MemoryOversubscription(state.PoolOf(job.NodePool))
	unknown := map[string]bool{}
	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		for k := range g.Tasks {
			if r := &g.Tasks[k].Resources; r.MemoryMaxMB > 0 && !oversubscribed {
				const off = "memory oversubscription is off"
				out = append(out, fmt.Sprintf("group %q, task %q: memory_max has no effect: %s; the limit is %d MiB",
					g.Name, g.Tasks[k].Name, off, r.MemoryMB))
			}
		}
		spec := newGroupSpec(job, g)
		if spec.affinities != nil {
			for _, w := range spec.affinities.list {
				unknown[w.check.Constraint.LTarget] = true
			}
		}
		for _, s := range spec.spreads {
			unknown[s.attribute] = true
		}
	}
	return slices.Concat(out, dependencyWarnings(snap, job), snap.Unlent(job), quotaWarnings(snap, job),
		snap.IngressWarnings(job), snap.UnisolatedGroups(job), poolplan.Warnings(snap, job),
		unknownTargetWarnings(snap, unknown), unsetVariableWarnings(snap, job), snap.DuplicateMounts(job),
		platformWarnings(snap, job))
}

// unknownTargetWarnings returns a warning for each affinity or spread target that no node has.
func unknownTargetWarnings(snap *state.Snapshot, targets map[string]bool) []string {
	for n := range snap.Nodes() {
		for t := range targets {
			if _, has := constraint.Interpolate(t, constraint.NodeLookup(n)); has {
				delete(targets, t)
			}
		}
		if len(targets) == 0 {
			return nil
		}
	}
	var out []string
	for t := range targets {
		out = append(out, fmt.Sprintf("no node has %s, so affinities and spreads on it have no effect", t))
	}
	slices.Sort(out)
	return out
}

// nodeMeta matches a reference to a node's metadata.
var nodeMeta = regexp.MustCompile(`\$\{(meta\.[\w.-]+)\}`)

// unsetVariableWarnings returns a warning for each key of node metadata that the job's meta, tasks or services refer to
// and that no node has.
func unsetVariableWarnings(snap *state.Snapshot, job *state.Job) (out []string) {
	texts := []any{job.Meta}
	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		texts = append(texts, g.Meta, g.Networks, g.AllServices())
		for k := range g.Tasks {
			t := &g.Tasks[k]
			env := map[string]string{}
			for name, value := range t.Env {
				if strings.Contains(name, "${") || strings.Contains(value, "${") {
					env[name] = value
				}
			}
			texts = append(texts, env, t.Meta, t.Config, t.Artifacts)
		}
	}
	encoded, _ := json.Marshal(texts) // a job is always valid JSON
	unset := map[string]bool{}
	for _, m := range nodeMeta.FindAllSubmatch(encoded, maxUnsetVariables) {
		unset[string(m[1])] = true
	}
	for n := range snap.Nodes() {
		if len(unset) == 0 {
			break
		}
		maps.DeleteFunc(unset, func(name string, _ bool) bool { _, has := n.Variable(name); return has })
	}
	for _, name := range slices.Sorted(maps.Keys(unset)) {
		out = append(out, fmt.Sprintf("no node has ${%s}, so it cannot be interpolated; start the agents with "+
			"--meta %s=VALUE", name, strings.TrimPrefix(name, "meta.")))
	}
	return out
}

// maxUnsetVariables limits the references that unsetVariableWarnings checks.
const maxUnsetVariables = 1000

// Caveats returns the limits of the guarantees that a job asks for. Unlike Warnings, they apply to a correct job.
func Caveats(snap *state.Snapshot, job *state.Job) []string {
	return append(singletonWarnings(job), poolplan.Caveats(snap, job)...)
}

// dependencyWarnings returns warnings about dependencies that cannot be satisfied without a user's action.
func dependencyWarnings(snap *state.Snapshot, job *state.Job) (out []string) {
	for i := range job.TaskGroups {
		for _, d := range job.Dependencies(&job.TaskGroups[i]) {
			on := snap.Job(job.Namespace, d.On(job))
			text := ""
			switch {
			case d.On(job) == job.ID:
			case d.IsHook(job): // it is applied together with the job, whose deployment fails otherwise
			case on == nil:
				text = fmt.Sprintf("depends_on: job %q does not exist yet; this job will wait for it", d.Job)
			case on.Stop:
				text = fmt.Sprintf("depends_on: job %q is stopped; this job will wait until it is running again", d.Job)
			case d.Group != "" && on.Group(d.Group) == nil:
				text = fmt.Sprintf("depends_on: job %q has no group %q yet; this job will wait for it", d.Job, d.Group)
			case d.Condition == state.DependsCompleted && on.Type == state.JobTypeService &&
				(d.Group == "" || !on.Group(d.Group).MayComplete()):
				text = fmt.Sprintf("depends_on: job %q is a service and does not normally complete", d.Job)
			}
			if text != "" && !slices.Contains(out, text) {
				out = append(out, text)
			}
		}
	}
	return out
}

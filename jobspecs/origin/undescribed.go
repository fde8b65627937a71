package origin

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// IsConversion reports whether a job is a pod's, so that the rules for manifests may apply to it. source and stored may
// be nil.
func IsConversion(j *state.Job, source *state.Submission, stored *state.Job) bool {
	if len(j.TaskGroups) != 1 || j.TaskGroups[0].Name != j.ID {
		return false
	}
	if source != nil {
		hasVariables := source.Variables != "" || len(source.VariableFlags) > 0 // only a job file has them
		return j.TaskGroups[0].IsFromKubernetes() && !hasVariables
	}
	return j.TaskGroups[0].Pod != nil || stored != nil && stored.Origin != nil
}

// Inherit sets the origin of a job that is submitted without Manifests. stored may be nil.
func Inherit(j, stored *state.Job) {
	j.Origin = nil
	if stored == nil || stored.Origin == nil || stored.Purge || !isConverted(j) && j.Type != state.JobTypeBatch {
		return
	}

	before, after := accessOf(stored), accessOf(j)
	j.Origin = new(*stored.Origin)
	j.Origin.Edited = j.Origin.Edited || !before.equal(&after)
}

// Complete gives a conversion that is applied without Manifests what it lacks of the stored job, which may be nil.
func Complete(j, stored *state.Job) (warnings []string) {
	if j.Origin == nil || stored == nil || stored.Group(j.ID) == nil {
		return nil
	}

	g := &j.TaskGroups[0]
	declared := g.Count
	if declared != 1 && (g.Scaling == nil || declared != g.Scaling.Min) {
		j.Origin.KeepCount = false
	}
	j.InheritCount(stored)
	if j.TaskGroups[0].Count == declared {
		return nil
	}
	return []string{fmt.Sprintf("job %q keeps its count of %d, because its last known manifest sets no replicas; "+
		"to change it, use `drover job scale`", j.ID, j.TaskGroups[0].Count)}
}

// RevertWarnings describes what reverting a converted job to spec opens. Either job may be nil.
func RevertWarnings(spec, stored *state.Job) []string {
	if spec == nil || stored == nil || !isConverted(stored) {
		return nil
	}

	j := newJob(spec)
	j.stored = newJob(stored)
	opened := newChecker(Apply{}).openings(j, j.hasPolicy)
	if len(opened) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the revert makes %s %s; to undo that, apply the current routes and policies with "+
		"the earlier pod template", j, strings.Join(opened, ", and "))}
}

// CheckUndescribed is Check for conversions that are applied without Manifests. It cannot tell a left-out object from
// a deleted one, so it refuses only what would open a route or a port, or leave it open.
func CheckUndescribed(a Apply) (Result, *Refusal) {
	a.Origins = map[string]*state.Origin{}
	for _, j := range a.Jobs {
		a.Origins[keyOf(j)] = &state.Origin{}
	}

	c := newChecker(a)
	c.undescribed, c.Prune = true, len(a.Stops) > 0 // only a client that prunes sends stops
	for _, j := range c.applied {
		if j.stored != nil {
			c.keepSelectedPods(j)
			c.checkOpenings(j)
		}
		if old := j.previous(); old != nil && old.equal(&j.access) {
			continue
		}

		for _, other := range c.others {
			if other.Namespace != j.Namespace || other.finished ||
				!c.spend(1+len(j.services)+len(other.services)+(1+len(j.routers))*(1+len(other.routers))) {
				continue
			}
			if j.restricts(&other.access) || other.restricts(&j.access) {
				c.refuse("", "%s and %s would share traffic, but not its restrictions", j, other)
			}
			c.checkRivals(j, other, false)
		}
	}

	c.checkUnknownPolicies()
	c.findClosed()

	include := "Include all objects of the application, and the manifests of the jobs named here"
	if c.Stack != "" {
		include += ", without --stack and --prune if those are outside the stack"
	}
	c.refusal.Remedies = []string{
		include,
		"If the change is intended, write job files with `drover convert`, and apply those with `drover apply`",
		"You can also send the Manifests field to the API",
	}
	return c.result, c.verdict()
}

// checkOpenings refuses to open what the stored version of a job closes, unless the input is complete.
func (c *checker) checkOpenings(j *job) {
	effects := c.openings(j, j.hasPolicy)
	closed := effects
	if j.stored.Origin == nil || !j.stored.has("NetworkPolicy") {
		closed = c.openings(j.withoutNewServices(), j.hasPolicy)
	}

	if !c.Prune {
		for _, effect := range closed {
			c.refuse("", "%s would %s", j, effect)
			c.refusal.Cause = cause.Removes
		}
	}
	for _, effect := range effects {
		c.warn(j, "the apply makes %s %s", j, effect)
	}
}

// withoutNewServices returns a copy of an updated job that lacks the ports of its new services. A Service that a policy
// has closed is part of the stored job.
func (j *job) withoutNewServices() *job {
	known := map[string]bool{}
	for _, s := range j.stored.TaskGroups[0].Services {
		known[fmt.Sprint(s.Name, " ", s.Listen)], known[s.Name+"/"+s.PortLabel] = true, true
	}

	spec, g := *j.Job, j.TaskGroups[0]
	g.Services = slices.DeleteFunc(slices.Clone(g.Services), func(s state.Service) bool {
		return !known[fmt.Sprint(s.Name, " ", s.Listen)] && !known[s.Name+"/"+s.PortLabel]
	})
	if len(g.Services) == 0 {
		g.Networks = nil // no Service can account for its static ports
	}
	spec.TaskGroups = []state.TaskGroup{g}

	out := *j
	out.ports = accessOf(&spec).ports
	return &out
}

// keepSelectedPods restores the services by which other jobs admit some pods of a job. A partial input omits them.
func (c *checker) keepSelectedPods(j *job) {
	g := &j.TaskGroups[0]
	for _, s := range j.stored.TaskGroups[0].Services {
		name := Name(j.Namespace, "Service", s.Name)
		if !isIdentity(&s) || s.Selector == nil || j.services[name] != nil {
			continue
		}

		lists := func(other *job) bool { return c.spend(1+len(other.callers)) && slices.Contains(other.callers, name) }
		switch i := slices.IndexFunc(c.others, lists); {
		case i < 0:
		case fits(s.Selector, g.Pod):
			g.Services = append(g.Services, s)
		default:
			c.refuse("", "the network policy of %s would no longer admit %s", c.others[i], j)
		}
	}
}

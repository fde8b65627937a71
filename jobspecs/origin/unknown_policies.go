package origin

import (
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

const (
	unprotected = "the network policy of %s does not protect %s; include it if it selects both"
	published   = "%s publishes %s; if a NetworkPolicy outside the input selects it, include that"
)

// checkUnknownPolicies checks the jobs that have no policy against the policies that may select them. Either the
// selectors of those are not recorded, or the client has sent no labels.
func (c *checker) checkUnknownPolicies() {
	holders := c.policyHolders()
	for _, j := range c.applied {
		if j.hasPolicy || !c.undescribed && j.has("NetworkPolicy") || !c.spend(len(holders)+len(c.others)) {
			continue
		}

		effect := j.exposure()
		refused := effect != "" && !c.mayHaveExpired(j)
		for _, holder := range holders {
			switch {
			case holder.Namespace != j.Namespace && !(c.undescribed && holder.idleIn[j.Namespace]):
			case holder.isRecorded() && !c.undescribed, holder == j.stored && holder.hasPolicy: // see openings
			case refused:
				c.refuseUnknown(j, holder, effect)
			case c.undescribed || j.stored == nil || j.stored.Origin == nil:
				c.warn(j, unprotected, holder, j)
			}
		}
		c.checkTracelessPolicies(j)
	}
}

// policyHolders returns the stored jobs that show a policy which the input may lack.
func (c *checker) policyHolders() (holders []*job) {
	for _, other := range c.others {
		if other.hasPolicy || c.undescribed && other.recordsPolicy() {
			holders = append(holders, other)
		}
	}
	if c.Prune {
		return holders
	}

	for _, j := range c.applied {
		old := j.stored
		if old == nil || !c.spend(len(old.callers)*len(j.callers)) {
			continue
		}

		isLost := func(caller string) bool { return !slices.Contains(j.callers, caller) }
		admitsFewer := old.admitsIngress && !j.admitsIngress || slices.ContainsFunc(old.callers, isLost)
		hasInvisible := old.recordsPolicy() && (!j.hasPolicy || slices.ContainsFunc(old.Origin.Objects, isIdle))
		if admitsFewer || c.undescribed && hasInvisible {
			holders = append(holders, old)
		}
	}
	return holders
}

func (j *job) recordsPolicy() bool {
	return j.Origin != nil && slices.ContainsFunc(j.Origin.Objects, isIngressPolicy)
}

// checkTracelessPolicies checks the new ports of a job. A policy that admits all pods leaves no trace, except that a
// job's ports are not published. That is true of most jobs, so it counts only within one stack.
func (c *checker) checkTracelessPolicies(j *job) {
	opened := j.newPorts()
	for _, other := range c.others {
		switch {
		case len(opened) == 0 || other.Namespace != j.Namespace || other.isRecorded() || other.finished:
		case c.Stack != "" && other.Stack == c.Stack && other.Origin == nil && len(other.ports) == 0:
			c.refuseUnknown(j, other, "publish "+opened[0])
		default:
			c.warn(j, published, j, opened[0])
		}
	}
}

func (c *checker) refuseUnknown(j, holder *job, effect string) {
	remedy := "Include all NetworkPolicies of " + holder.String() + ", or apply that job first"
	if slices.Contains(c.others, holder) {
		remedy = c.includeOrStop(holder)
	}
	if j.TaskGroups[0].Pod != nil { // otherwise the cluster's level is too low for those files
		remedy += ". If no policy selects both, first apply the job files that `drover convert` writes"
	}
	c.refuse(remedy,
		"%s would %s, and the cluster cannot tell whether a NetworkPolicy of %s selects it", j, effect, holder)
}

// exposure describes what an applied job opens if a policy that selects it is left out, or returns "".
func (j *job) exposure() string {
	if opened := j.newPorts(); len(opened) > 0 {
		return "publish " + opened[0]
	}
	if j.stored == nil || j.isRelabeled() {
		return "admit all clients"
	}

	// Restricting a part of a host adds a guarded router, and may exclude its requests from the others.
	matcher := func(r router) string { return strings.SplitN(r.rule, " && !(", 2)[0] }
	served, hosts := map[string]bool{}, map[string]bool{}
	for _, r := range j.stored.routers {
		served[matcher(r)], hosts[r.host()] = true, true
	}
	for _, name := range sorted(j.routers) {
		r := j.routers[name]
		restricts := r.guard != "" && hosts[r.host()]
		if !served[matcher(r)] && !restricts && !strings.HasSuffix(name, "_redirect") {
			return "serve the route " + routeName(name)
		}
	}
	return ""
}

// isRelabeled reports whether an updated job is known to get other labels than its stored pods have.
func (j *job) isRelabeled() bool {
	if j.Origin == nil || j.stored.Origin == nil || maps.Equal(j.Origin.Labels, j.stored.Origin.Labels) {
		return false
	}

	// A job file changes the pods, but not the origin.
	before, after := j.stored.TaskGroups[0].Pod, j.TaskGroups[0].Pod
	return before == nil || after == nil || before.TemplateHash != after.TemplateHash
}

// mayHaveExpired reports whether a new job is a Job that its stack has had, whose manifest must keep applying.
func (c *checker) mayHaveExpired(j *job) bool {
	if j.stored != nil || !j.mayExpire() || len(j.ports)+len(j.routers) > 0 {
		return false
	}

	return slices.ContainsFunc(c.History, func(v state.StackVersion) bool {
		return slices.ContainsFunc(v.Jobs, func(member state.StackJob) bool { return member.ID == j.ID })
	})
}

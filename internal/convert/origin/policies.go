package origin

import (
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/suggest"
	"github.com/drover-io/drover/state"
)

const (
	unprotected = "the network policy of %s does not protect %s; include it if it selects both"
	published   = "%s publishes %s; if a NetworkPolicy outside the input selects it, include that"
)

func isIngressPolicy(o state.OriginObject) bool {
	return hasKind(o.Name, "NetworkPolicy") && len(o.Selector) > 0
}

// checkUnknownPolicies checks a job beside one that is not recorded, whose policies may select both.
func (c *checker) checkUnknownPolicies(j, other *job) {
	if !c.spend(len(j.objects)+len(j.ports)+len(j.Origin.Labels)) || j.has("NetworkPolicy") {
		return
	}

	isNew, opened := j.stored == nil, j.newPorts()
	report := func(format string, args ...any) {
		if c.Prune {
			c.warn(j, format, args...)
		} else {
			c.refuse(c.includeOrStop(other)+". If no policy selects both, "+c.pruneCommand(j), format, args...)
		}
	}

	switch {
	case len(opened) > 0 && c.mayClosePorts(other):
		report("%s would publish %s, and the cluster cannot tell whether a NetworkPolicy of %s closes it", j,
			opened[0], other)
	case len(opened) > 0:
		c.warn(j, published, j, opened[0])
	case other.hasPolicy && isNew && j.mayExpire() && !j.has("Service"):
		c.warn(j, unprotected, other, j)
	case other.hasPolicy && (isNew || j.isRelabeled()):
		report("%s would admit all clients, and the cluster cannot tell whether the network policy of %s selects it",
			j, other)
	case other.hasPolicy && j.stored.Origin == nil:
		c.warn(j, unprotected, other, j)
	}
}

// mayClosePorts reports whether a job may have a policy. One that admits all pods leaves no trace, except that the
// job's ports are not published. That is true of most jobs, so it counts only within one stack.
func (c *checker) mayClosePorts(other *job) bool {
	sameStack := c.Stack != "" && other.Stack == c.Stack
	return other.hasPolicy || sameStack && other.Origin == nil && len(other.ports) == 0
}

// mayExpire reports whether the cluster may delete a job although its manifest stays.
func (j *job) mayExpire() bool { return j.Type == state.JobTypeBatch && !j.StartsRuns() }

// isRelabeled reports whether the labels of an updated job are known to have changed.
func (j *job) isRelabeled() bool {
	return j.stored.Origin != nil && !maps.Equal(j.Origin.Labels, j.stored.Origin.Labels)
}

// warnOfUnknownLabels reports the changed policies that may select a job without an origin.
func (c *checker) warnOfUnknownLabels(other *job, changed []state.OriginObject) {
	if other.Origin != nil || other.finished || len(c.applied) == 0 || !c.spend(len(changed)) {
		return
	}

	if i := slices.IndexFunc(changed, isIngressPolicy); i >= 0 {
		c.warn(c.applied[0], "%s does not apply to %s, whose labels the cluster does not know; if it selects that "+
			"job, apply both together", describe(changed[i].Name, other.Job), other)
	}
}

// checkDroppedPolicies checks the policies that no job of their namespace would record.
func (c *checker) checkDroppedPolicies() {
	populated := map[string]bool{}
	for key := range c.Origins {
		populated[namespaceOf(key)] = true
	}

	for _, o := range c.Objects {
		namespace := namespaceOf(o.Name)
		if !isIngressPolicy(o) || populated[namespace] || !c.spend(len(c.others)+len(c.applied)+len(c.Objects)) {
			continue
		}

		enforces := func(j *job) bool { return j.Namespace == namespace && j.objects[o.Name].Digest != "" }
		if !slices.ContainsFunc(c.others, enforces) {
			c.dropPolicy(o)
		}
	}
}

// dropPolicy refuses a policy, unless a job may have been applied with it before. That job then records it, so that
// the same manifests keep applying.
func (c *checker) dropPolicy(o state.OriginObject) {
	const problem = "%s protects nothing, as the input has no workload in its namespace %s"
	namespace, name, _ := strings.Cut(o.Name, "/")

	var holder *job
	for _, j := range c.applied {
		mayHaveHad := j.stored != nil && (j.stored.Origin == nil || j.stored.objects[o.Name].Name != "")
		if mayHaveHad && (holder == nil || holder.mayExpire()) {
			holder = j
		}
	}

	if holder != nil {
		if holder.objects[o.Name].Name == "" {
			holder.Origin.Objects, holder.objects[o.Name] = append(holder.Origin.Objects, Idle(o)), Idle(o)
		}
		c.warn(holder, problem, name, namespace)
		return
	}

	omit := "omit it with --skip " + suggest.Quote(name)
	isNamesake := func(x state.OriginObject) bool { return x.Name != o.Name && strings.HasSuffix(x.Name, "/"+name) }
	if slices.ContainsFunc(c.Objects, isNamesake) { // --skip would omit those too
		omit = "remove it from the input"
	}
	c.refuse("Apply the policy with the workloads that it selects, or "+omit, problem, name, namespace)
}

// warnOfRecordedPolicy reports that a client has not sent the labels by which a recorded policy may select a job.
func (c *checker) warnOfRecordedPolicy(j *job) {
	if j.hasPolicy {
		return
	}

	for _, other := range append([]*job{j.stored}, c.others...) {
		if other == nil || other.Origin == nil || other.Namespace != j.Namespace || !c.spend(1+len(other.objects)) {
			continue
		}
		if i := slices.IndexFunc(other.Origin.Objects, isIngressPolicy); i >= 0 {
			c.warn(j, "%s does not protect %s, whose labels this client does not send; include it if it selects "+
				"that job", describe(other.Origin.Objects[i].Name, other.Job), j)
			return
		}
	}
}

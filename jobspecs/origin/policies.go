package origin

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

func isIngressPolicy(o state.OriginObject) bool {
	return hasKind(o.Name, "NetworkPolicy") && len(o.Selector) > 0
}

// mayExpire reports whether the cluster may delete a job although its manifest stays.
func (j *job) mayExpire() bool { return j.Type == state.JobTypeBatch && !j.StartsRuns() }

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

	omit := "omit it with --skip " + wording.ShellQuote(name)
	isNamesake := func(x state.OriginObject) bool { return x.Name != o.Name && strings.HasSuffix(x.Name, "/"+name) }
	if slices.ContainsFunc(c.Objects, isNamesake) { // --skip would omit those too
		omit = "remove it from the input"
	}
	c.refuse("Apply the policy with the workloads that it selects, or "+omit, problem, name, namespace)
}

// checkIdlePolicies refuses a job that escapes an idle policy of any other job, which may be in another namespace.
func (c *checker) checkIdlePolicies() {
	seen := map[string]bool{}
	for _, holder := range slices.Concat(c.applied, c.others) {
		for _, name := range sorted(holder.objects) {
			o := holder.objects[name]
			if !isIdle(o) || !c.lacks(name) || seen[name] || !c.spend(len(c.applied)) {
				continue
			}

			seen[name] = true
			for _, j := range c.applied {
				if j != holder && c.appliesTo(o, j) && j.exposure() != "" {
					c.refuseLeftOut(o, j, holder)
				}
			}
		}
	}
}

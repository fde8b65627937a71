package origin

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

const includeObjects = "Include the missing objects, and do not skip them"

func (c *checker) lacks(object string) bool {
	_, found := c.input[object]
	return !found
}

// checkLostObjects refuses an input that lacks an object of a job's stored version. kubectl would keep that object.
func (c *checker) checkLostObjects(j *job) {
	old := j.stored
	if old.Origin.Kind != j.Origin.Kind && !old.Stop && old.Type == j.Type { // no job can change its type
		c.refuse("Rename the new workload. To replace the old one, "+c.pruneCommand(j),
			"%s/%s would replace %s/%[2]s", j.Origin.Kind, j.ID, old.Origin.Kind)
	}

	for _, o := range old.Origin.Objects {
		if c.lacks(o.Name) && (o.Via == "" || j.references[o.Via] || isIdle(o) && c.appliesTo(o, j)) {
			c.refuse(includeObjects+". To delete them, "+c.pruneCommand(j),
				"the input lacks %s, which is part of %s", describe(o.Name, j.Job), j)
		}
	}
}

// changedObjects returns the objects of the input, by namespace, except those that an applied job has already.
func (c *checker) changedObjects() map[string][]state.OriginObject {
	unchanged := map[string]bool{}
	for _, j := range c.applied {
		old := j.previous()
		if old == nil {
			continue
		}

		presumed := old.Origin == nil && old.equal(&j.access)
		for name, o := range j.objects {
			same := o.Digest != "" && old.objects[name].Digest == o.Digest
			unchanged[name] = unchanged[name] || same || presumed && !isIdle(o)
		}
	}

	changed := map[string][]state.OriginObject{}
	for _, o := range c.Objects {
		if !unchanged[o.Name] {
			changed[namespaceOf(o.Name)] = append(changed[namespaceOf(o.Name)], o)
		}
	}
	return changed
}

// checkStale refuses the changed objects that would also have to change a job outside the input.
func (c *checker) checkStale(other *job, changed map[string][]state.OriginObject) {
	own, global := changed[other.Namespace], changed[""]
	if other.Origin == nil || other.finished || !c.spend(len(own)+len(global)) {
		return
	}

	for _, o := range slices.Concat(own, global) {
		if c.isStale(other, o) {
			c.refuse(c.includeOrStop(other), "%s also changes %s, which is not in the input",
				describe(o.Name, other.Job), other)
		}
	}
}

// isStale reports whether a job has another version of an object, or lacks one that applies to it.
func (c *checker) isStale(j *job, o state.OriginObject) bool {
	if own := j.objects[o.Name]; own.Digest != "" {
		return own.Digest != o.Digest && o.Digest != ""
	}
	return c.appliesTo(o, j)
}

// checkLeftOut refuses an input that lacks an object of another job, if that begins to apply to an applied job.
func (c *checker) checkLeftOut(j, other *job) {
	old := j.previous()
	if old != nil && old.Origin == nil && old.equal(&j.access) || !c.spend(len(other.objects)) {
		return
	}

	for _, o := range other.Origin.Objects {
		if !c.lacks(o.Name) || !c.appliesTo(o, j) {
			continue
		}
		escapes := isIngressPolicy(o) && !j.has("NetworkPolicy") && old != nil && old.objects[o.Name].Name == "" &&
			j.exposure() != ""
		if old == nil || old.Origin == nil || !c.appliesTo(o, old) || escapes {
			c.refuseLeftOut(o, j, other)
		} else if c.Prune && old.objects[o.Name].Name != "" {
			c.warn(j, "%s is pruned from %s, but stays part of %s", describe(o.Name, j.Job), j, other)
		}
	}
}

func (c *checker) refuseLeftOut(o state.OriginObject, j, other *job) {
	c.refuse(includeObjects+". If they are obsolete, prune them from "+other.String()+", or stop it with "+
		wording.InlineCommand("job stop", other.Namespace, other.ID),
		"the input lacks %s, which is part of %s and also applies to %s", describe(o.Name, j.Job), other, j)
}

// appliesTo reports whether Kubernetes would apply an object to a job, which must have an origin.
func (c *checker) appliesTo(o state.OriginObject, j *job) bool {
	if hasKind(o.Name, "ConfigMap", "ServiceAccount") {
		return j.references[o.Name] && o.Digest != NoEffect
	}

	isTarget := func(name string) bool { return j.services[name] != nil || name == j.workload }
	return c.selects(o.Selector, j) || c.spend(len(o.Targets)) && slices.ContainsFunc(o.Targets, isTarget)
}

// selects reports whether a selector matches the pods of a job. An empty selector matches none.
func (c *checker) selects(selector []state.OriginTerm, j *job) bool {
	for _, term := range selector {
		if !c.spend(1 + len(term.Values) + len(term.Key)/64) {
			return false
		}

		if j.someMayMatch(term) {
			continue
		}

		value, found := j.Origin.Labels[term.Key]
		if holds := found && (len(term.Values) == 0 || slices.Contains(term.Values, value)); holds == term.Not {
			return false
		}
	}
	return len(selector) > 0
}

// someMayMatch reports whether a term names pods of a StatefulSet by a label that differs between them.
func (j *job) someMayMatch(term state.OriginTerm) bool {
	if j.Origin.Kind != "StatefulSet" || term.Not {
		return false
	}

	isPod := func(name string) bool { return strings.TrimRight(name, "0123456789") == j.ID+"-" }
	return term.Key == "apps.kubernetes.io/pod-index" ||
		term.Key == "statefulset.kubernetes.io/pod-name" && slices.ContainsFunc(term.Values, isPod)
}

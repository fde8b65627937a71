package state

import "slices"

// nodeExecLevel is the level from which alloc-exec no longer includes alloc-node-exec.
const nodeExecLevel = 4

const capExec, capNodeExec = "alloc-exec", "alloc-node-exec"

// WithNodeExec returns a policy that was written below level 4 with alloc-node-exec added to each rule that allows
// exec, and any other policy as it is. The policy itself says which it is, not the cluster's level: restoring an old
// snapshot lowers the level for a moment, but keeps the cluster's policies.
func (p *ACLPolicy) WithNodeExec() *ACLPolicy {
	if p.ExplicitNodeExec {
		return p
	}
	out := *p
	out.ExplicitNodeExec = true
	out.Namespaces = slices.Clone(p.Namespaces)
	for i := range out.Namespaces {
		r := &out.Namespaces[i]
		if (r.Access == AccessWrite || slices.Contains(r.Capabilities, capExec)) &&
			!slices.Contains(r.Capabilities, capNodeExec) {
			r.Capabilities = append(slices.Clone(r.Capabilities), capNodeExec)
		}
	}
	return &out
}

// migrateNodeExec rewrites the stored policies so that they allow at level 4 what they allowed before.
func (t *tx) migrateNodeExec() {
	for _, p := range slices.Collect(t.next.ACLPolicies()) {
		if !p.ExplicitNodeExec {
			tableOf[ACLPolicy](t.next).put(t, p.WithNodeExec())
		}
	}
}

// Isolated reports whether a task of an allocation, or with "" each of its tasks, has another driver than raw_exec.
func (s *Snapshot) Isolated(a *Alloc, task string) bool {
	j := s.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	if j == nil || j.Group(a.TaskGroup) == nil {
		return false
	}
	return !slices.ContainsFunc(j.Group(a.TaskGroup).Tasks, func(t Task) bool {
		return (task == "" || t.Name == task) && t.Driver == "raw_exec"
	})
}

package state

import (
	"iter"
	"slices"
	"strings"
	"sync"

	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/state/varref"
)

// AddVariableRules adds the policy's rules for variables to a set.
func (p *ACLPolicy) AddVariableRules(to *VariableRules) {
	for _, n := range p.Namespaces {
		add := to.AddNomadPath
		if p.Semantics != SemanticsNomad {
			add = to.AddPath
			to.AddNamespace(n.Name, n.Access == AccessDeny || slices.Contains(n.Capabilities, AccessDeny))
		}
		for _, v := range n.Variables {
			add(n.Name, v.Path, v.Capabilities)
		}
	}
}

// PoliciesIndex returns an upper bound on the Raft index at which an ACL policy last changed.
func (s *Snapshot) PoliciesIndex() uint64 { return changedAt[ACLPolicy](s) }

// TemplateAccess decides which variables the templates of one task can use: those of Job.ReadsVariable that no attached
// policy denies, and those that an attached policy grants.
type TemplateAccess struct {
	snap     *Snapshot
	job      *Job
	ownPath  string // the variable that is named after the task
	patterns func() []variablePattern

	grants VariableRules
	// recent omits the policies that were written while templates ignored them, so that an upgrade stops no task.
	recent    VariableRules
	changedAt uint64 // the highest ModifyIndex of the policies in recent
}

// TemplateAccess returns the access of a task's templates.
func (s *Snapshot) TemplateAccess(j *Job, g *TaskGroup, t *Task) *TemplateAccess {
	return s.templateAccess(j, g, t, s.attachedPolicies())
}

// attachedPolicies returns the policies that apply to the templates of some task.
func (s *Snapshot) attachedPolicies() (attached []*ACLPolicy) {
	if s.Level() < feature.PolicySemantics { // an older server would respond differently
		return nil
	}
	for p := range s.ACLPolicies() {
		if p.JobACL != nil {
			attached = append(attached, p)
		}
	}
	return attached
}

func (s *Snapshot) templateAccess(j *Job, g *TaskGroup, t *Task, policies []*ACLPolicy) *TemplateAccess {
	task := JobACL{Namespace: j.Namespace, JobID: j.IdentityID(), Group: g.Name, Task: t.Name}
	x := &TemplateAccess{
		snap: s, job: j, ownPath: strings.Join([]string{JobVariables, task.JobID, g.Name, t.Name}, "/"),
		patterns: sync.OnceValue(func() []variablePattern { return j.readableVariables(g, t) }),
	}

	for _, p := range policies {
		if !p.JobACL.Covers(task) {
			continue
		}
		p.AddVariableRules(&x.grants)
		if p.WrittenAtLevel >= feature.PolicySemantics {
			p.AddVariableRules(&x.recent)
			x.changedAt = max(x.changedAt, p.ModifyIndex)
		}
	}
	return x
}

// Reads reports whether the templates may read the items of a variable.
func (x *TemplateAccess) Reads(namespace, path string) bool {
	if x.grants.Allows(namespace, path, VariableRead) {
		return true
	}

	named := func(n variablePattern) bool { return n.matches(path) }
	return !x.Forbids(namespace, path) && slices.ContainsFunc(x.patterns(), named)
}

// Forbids reports whether the templates may not read a variable even if they name it.
func (x *TemplateAccess) Forbids(namespace, path string) bool {
	switch {
	case x.grants.Allows(namespace, path, VariableRead):
		return false
	case namespace != x.job.Namespace:
		return true
	case strings.HasPrefix(path, JobVariables) && strings.HasPrefix(x.ownPath+"/", path+"/"):
		return x.recent.Revokes(namespace, path)
	}
	return x.recent.Denies(namespace, path)
}

// Lists reports whether the templates may list variables in a namespace.
func (x *TemplateAccess) Lists(namespace string) bool {
	return namespace == x.job.Namespace || namespace == varref.Others || x.grants.AllowsSome(namespace)
}

// List yields the newest version of each variable with a prefix that the templates may read or list, sorted by
// namespace and path. The namespace "*" selects all but the job's.
func (x *TemplateAccess) List(namespace, prefix string) iter.Seq[*Variable] {
	return func(yield func(*Variable) bool) {
		for _, candidates := range x.candidates(namespace, prefix) {
			for v := range candidates {
				if x.shows(v) && !yield(v) {
					return
				}
			}
		}
	}
}

// shows reports whether a list includes a variable. An older policy adds only those that can be read, because a running
// template may read every variable that it lists.
func (x *TemplateAccess) shows(v *Variable) bool {
	listed := x.recent.Allows(v.Namespace, v.Path, VariableList) && x.grants.Allows(v.Namespace, v.Path, VariableList)
	return listed || x.Reads(v.Namespace, v.Path)
}

// candidates returns the variables that List has to check. It scans only namespaces in which a policy grants access.
func (x *TemplateAccess) candidates(namespace, prefix string) (all []iter.Seq[*Variable]) {
	switch {
	case namespace == varref.Others:
		for n := range x.snap.Namespaces() {
			if n.Name != x.job.Namespace {
				all = append(all, x.candidates(n.Name, prefix)...)
			}
		}
	case x.grants.AllowsSome(namespace):
		all = append(all, x.snap.Variables(namespace, prefix))
	case namespace == x.job.Namespace:
		all = append(all, x.snap.matchingVariables(namespace, x.patterns(), prefix))
	}
	return all
}

// eachReadable calls visit with every variable that the templates may read.
func (x *TemplateAccess) eachReadable(visit func(*Variable)) {
	for _, namespace := range []string{x.job.Namespace, varref.Others} {
		for v := range x.List(namespace, "") {
			if x.Reads(v.Namespace, v.Path) {
				visit(v)
			}
		}
	}
}

// readChecker repeats the reads that allocations have reported. It caches what the allocations of a job version share.
type readChecker struct {
	snap     *Snapshot
	policies []*ACLPolicy
	tasks    map[taskOfVersion]*TemplateAccess
	listings map[listingKey]VariableDependency
}

type taskOfVersion struct {
	job  *Job
	task *Task
}

type listingKey struct {
	access *TemplateAccess
	prefix string
}

func (c *readChecker) access(j *Job, g *TaskGroup, t *Task) *TemplateAccess {
	if c.tasks == nil {
		c.policies = c.snap.attachedPolicies()
		c.tasks = map[taskOfVersion]*TemplateAccess{}
		c.listings = map[listingKey]VariableDependency{}
	}

	key := taskOfVersion{j, t}
	if c.tasks[key] == nil {
		c.tasks[key] = c.snap.templateAccess(j, g, t, c.policies)
	}
	return c.tasks[key]
}

// changed reports whether repeating a read of an allocation may give another result.
func (c *readChecker) changed(a *Alloc, x *TemplateAccess, r VariableDependency) bool {
	if r.Refused {
		return false
	}

	var now VariableDependency
	switch namespace, path := varref.Split(r.Path, a.Namespace); {
	case r.Prefix && x.changedAt > a.ReadsAt(): // a policy can replace entries without changing Index or Count
		return true
	case r.Prefix:
		now = c.listing(x, r.Path)
	case c.snap.PoliciesIndex() > a.CreateIndex && !x.Reads(namespace, path):
		return true
	default:
		if v := c.snap.Variable(namespace, path); v != nil {
			now.Index, now.Count = v.ModifyIndex, 1
		}
	}
	return now.Index != r.Index || now.Count != r.Count
}

// listing returns the Index and Count that a task gets when it lists a prefix.
func (c *readChecker) listing(x *TemplateAccess, prefix string) VariableDependency {
	key := listingKey{x, prefix}
	found, known := c.listings[key]
	if !known {
		for v := range x.List(varref.Split(prefix, x.job.Namespace)) {
			found.Index, found.Count = max(found.Index, v.ModifyIndex), found.Count+1
		}
		c.listings[key] = found
	}
	return found
}

package state

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/feature"
)

const (
	// maxApplied limits the jobs of one ApplyJobs command, and of one stack.
	maxApplied = 2000
	// maxStackVersions is the number of stack versions that are retained, along with their job versions.
	maxStackVersions = 10
)

// Stack is a named set of jobs in one namespace that are applied together. It is deleted with its last job. From level
// 3 on.
type Stack struct {
	Namespace   string
	Name        string
	Versions    []StackVersion // newest first
	CreateIndex uint64
	ModifyIndex uint64

	// ApplyIndex is the index of the last apply or revert, if changes of single jobs have followed. From level 8 on.
	ApplyIndex uint64 `json:",omitempty"`
}

// StackVersion records the jobs of a stack, and their versions, after an apply or a revert. From level 8 on, every
// other new version of one of its jobs creates one too, unless it only scales the job.
type StackVersion struct {
	Version uint64     // starts at 0, and may skip numbers
	Time    int64      // cluster time of the apply, nanoseconds since the Unix epoch
	Reason  string     `json:",omitempty"` // why the version was created, unless by a plain apply
	Jobs    []StackJob // jobs that were not stopped, sorted by ID

	// Commit is the one that the stack's Git source applied, from level 7 on. From level 8 on, other stacks have the
	// Release.Revision of their files.
	Commit string `json:",omitempty"`
	// Derived marks an automatic rollback or new values of variables. From level 8 on.
	Derived bool `json:",omitempty"`
}

// StackJob is a job of a StackVersion.
type StackJob struct {
	ID      string
	Version uint64
}

func stackTable() tableSpec[Stack] {
	return tableSpec[Stack]{
		name: "stacks", key: func(s *Stack) string { return rowKey(s.Namespace, s.Name) },
		backup:   backupPlain,
		indexes:  func(s *Stack) (*uint64, *uint64) { return &s.CreateIndex, &s.ModifyIndex },
		commands: []commandKind{command[ApplyJobs](), command[RevertStack]()},
		times: func(s *Stack) (out []int64) {
			for _, v := range s.Versions {
				out = append(out, v.Time)
			}
			return out
		},
	}
}

// Stack returns the named stack, or nil.
func (s *Snapshot) Stack(namespace, name string) *Stack {
	return tableOf[Stack](s).get(rowKey(namespace, name))
}

// StacksByPrefix yields the stacks of a namespace ("*" means all) whose name starts with prefix.
func (s *Snapshot) StacksByPrefix(namespace, prefix string) iter.Seq[*Stack] {
	if namespace != "*" {
		return tableOf[Stack](s).prefixed(rowKey(namespace, prefix))
	}
	return func(yield func(*Stack) bool) {
		for k := range tableOf[Stack](s).all() {
			if strings.HasPrefix(k.Name, prefix) && !yield(k) {
				return
			}
		}
	}
}

// JobsOfStack yields the jobs that belong to a stack, including stopped ones.
func (s *Snapshot) JobsOfStack(namespace, name string) iter.Seq[*Job] {
	return func(yield func(*Job) bool) {
		for j := range s.JobsByPrefix(namespace, "") {
			if j.Stack == name && !yield(j) {
				return
			}
		}
	}
}

// KeptByStack reports whether the job is exempt from garbage collection, because the next apply of its stack would
// register and run it again. A Kubernetes Job with KeepFor asks for that.
func (j *Job) KeptByStack() bool {
	expires := j.KeepFor > 0 && j.isKubernetesJob()
	return j.Stack != "" && !j.Stop && j.ParentID == "" && !expires
}

// Version returns a version of the stack, or nil if it is not stored.
func (s *Stack) Version(version uint64) *StackVersion {
	for i := range s.Versions {
		if s.Versions[i].Version == version {
			return &s.Versions[i]
		}
	}
	return nil
}

// Has reports whether the stack's version has a version of a job.
func (v StackVersion) Has(member StackJob) bool {
	at, found := findMember(v.Jobs, member.ID)
	return found && v.Jobs[at] == member
}

// findMember returns the position of a job among those of a stack version, or where it belongs.
func findMember(jobs []StackJob, id string) (at int, found bool) {
	return slices.BinarySearchFunc(jobs, id, func(j StackJob, id string) int { return strings.Compare(j.ID, id) })
}

// versionsInStacks returns the versions of a job that a stack can be reverted to, or that its source has applied.
func (s *Snapshot) versionsInStacks(namespace, id string) (versions []uint64) {
	visit := func(v StackVersion) {
		if at, has := findMember(v.Jobs, id); has {
			versions = append(versions, v.Jobs[at].Version)
		}
	}

	for k := range s.StacksByPrefix(namespace, "") {
		for _, v := range k.Versions {
			visit(v)
		}
	}
	for src := range s.StackSources(namespace) {
		if src.Applied != nil && s.Stack(namespace, src.Name) != nil {
			visit(*src.Applied)
		}
	}
	return versions
}

// joinStack adds a job that was just registered to a stack.
func (t *tx) joinStack(namespace, id, stack string) {
	if old := t.next.Job(namespace, id); stack != "" && old.Stack != stack {
		j := *old
		j.Stack = stack
		t.putJob(&j)
	}
}

// versionStack records a new stack version if the stack's jobs have changed. The reason is stored, so its wording must
// not change.
func (t *tx) versionStack(namespace, name, reason, commit string) error {
	current := StackVersion{Time: t.now, Reason: reason}
	if t.next.Level() >= feature.ReleaseRecords {
		current.Commit = commit
	}
	for j := range t.next.JobsOfStack(namespace, name) {
		if !j.Stop && j.ScheduleOf == "" { // a scheduled group is part of its job's version
			current.Jobs = append(current.Jobs, t.next.StackMember(j))
		}
	}
	if len(current.Jobs) > maxApplied {
		return fmt.Errorf("stack %q would have %d jobs, the limit is %d; split it into several stacks: %w", name,
			len(current.Jobs), maxApplied, ErrLimit)
	}
	k := Stack{Namespace: namespace, Name: name}
	if old := t.next.Stack(namespace, name); old != nil {
		if k = *old; t.sameMembers(namespace, k.Versions[0].Jobs, current.Jobs) {
			return nil
		}
	}

	k.ApplyIndex = 0
	t.pushStackVersion(&k, current)
	return nil
}

// pushStackVersion numbers a version, and stores a copy of a stack's row with it.
func (t *tx) pushStackVersion(k *Stack, v StackVersion) {
	v.Version = t.nextNumber(k, v.Jobs)
	k.Versions = append([]StackVersion{v}, k.Versions...)

	var dropped []StackVersion
	k.Versions, dropped = t.trimStack(k)
	tableOf[Stack](t.next).put(t, k)
	t.releaseVersions(k.Namespace, dropped)
}

// leaveStack deletes the stack of a removed job, unless the stack has other jobs.
func (t *tx) leaveStack(removed *Job) {
	k := t.next.Stack(removed.Namespace, removed.Stack)
	if k == nil {
		return
	}
	for _, v := range k.Versions {
		for _, member := range v.Jobs {
			if j := t.next.Job(k.Namespace, member.ID); j != nil && j.Stack == k.Name {
				return
			}
		}
	}
	tableOf[Stack](t.next).remove(t, rowKey(k.Namespace, k.Name))
	t.releaseVersions(k.Namespace, k.Versions)
	if src := t.next.StackSource(k.Namespace, k.Name); src != nil {
		t.releaseApplied(k.Namespace, src.Applied)
	}
}

// releaseVersions prunes the job versions that only the given stack versions referred to.
func (t *tx) releaseVersions(namespace string, dropped []StackVersion) {
	ids := map[string]bool{}
	for _, v := range dropped {
		for _, j := range v.Jobs {
			ids[j.ID] = true
		}
	}
	for _, id := range sortedKeys(ids) {
		t.pruneVersions(namespace, id)
	}
}

package state

import (
	"fmt"
	"iter"
	"slices"
	"strings"
)

const (
	// maxApplied bounds the jobs of one apply, and of one stack.
	maxApplied = 2000
	// maxStackVersions is how many versions of a stack are kept, with the versions of its jobs.
	maxStackVersions = 10
)

// Stack is a named set of jobs of one namespace that are applied together. It goes with the last of its jobs. From
// level 3 on.
type Stack struct {
	Namespace   string
	Name        string
	Versions    []StackVersion // newest first
	CreateIndex uint64
	ModifyIndex uint64
}

// StackVersion says which jobs a stack had after an apply, and at which versions.
type StackVersion struct {
	Version uint64     // 0 for the first
	Time    int64      // cluster time of the apply, nanoseconds since the Unix epoch
	Reason  string     `json:",omitempty"` // where it was not simply applied
	Jobs    []StackJob // those that were not stopped, in order of their IDs
}

// StackJob is a job of a StackVersion.
type StackJob struct {
	ID      string
	Version uint64
}

func stackTable() tableSpec[Stack] {
	return tableSpec[Stack]{
		name: "stacks", key: func(s *Stack) string { return rowKey(s.Namespace, s.Name) },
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

// Stack returns a stack.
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

// JobsOfStack yields the jobs that belong to a stack, also stopped ones.
func (s *Snapshot) JobsOfStack(namespace, name string) iter.Seq[*Job] {
	return func(yield func(*Job) bool) {
		for j := range s.JobsByPrefix(namespace, "") {
			if j.Stack == name && !yield(j) {
				return
			}
		}
	}
}

// Version is a version of the stack, nil for one that is not kept.
func (s *Stack) Version(version uint64) *StackVersion {
	for i := range s.Versions {
		if s.Versions[i].Version == version {
			return &s.Versions[i]
		}
	}
	return nil
}

// keptByStacks are the versions of a job that a stack can be reverted to.
func (s *Snapshot) keptByStacks(namespace, id string) (versions []uint64) {
	for k := range s.StacksByPrefix(namespace, "") {
		for _, v := range k.Versions {
			at, has := slices.BinarySearchFunc(v.Jobs, id, func(j StackJob, id string) int {
				return strings.Compare(j.ID, id)
			})
			if has {
				versions = append(versions, v.Jobs[at].Version)
			}
		}
	}
	return versions
}

// joinStack makes a job that was just registered one of a stack's.
func (t *tx) joinStack(namespace, id, stack string) {
	if old := t.next.Job(namespace, id); stack != "" && old.Stack != stack {
		j := *old
		j.Stack = stack
		t.putJob(&j)
	}
}

// versionStack notes what a stack consists of now, if that has changed.
func (t *tx) versionStack(namespace, name, reason string) error {
	now := StackVersion{Time: t.now, Reason: reason}
	for j := range t.next.JobsOfStack(namespace, name) {
		if !j.Stop {
			now.Jobs = append(now.Jobs, StackJob{j.ID, j.Version})
		}
	}
	if len(now.Jobs) > maxApplied {
		return fmt.Errorf("stack %q would have %d jobs, at most %d; make several stacks of them: %w", name,
			len(now.Jobs), maxApplied, ErrLimit)
	}
	k := Stack{Namespace: namespace, Name: name}
	if old := t.next.Stack(namespace, name); old != nil {
		if k = *old; slices.Equal(k.Versions[0].Jobs, now.Jobs) {
			return nil
		}
		now.Version = k.Versions[0].Version + 1
	}
	k.Versions = append([]StackVersion{now}, k.Versions...)
	var forgotten []StackVersion
	if len(k.Versions) > maxStackVersions {
		k.Versions, forgotten = k.Versions[:maxStackVersions:maxStackVersions], k.Versions[maxStackVersions:]
	}
	tableOf[Stack](t.next).put(t, &k)
	t.releaseVersions(namespace, forgotten)
	return nil
}

// leaveStack removes the stack of a job whose row is gone, unless it has others.
func (t *tx) leaveStack(gone *Job) {
	k := t.next.Stack(gone.Namespace, gone.Stack)
	if k == nil {
		return
	}
	for _, v := range k.Versions {
		for _, of := range v.Jobs {
			if j := t.next.Job(k.Namespace, of.ID); j != nil && j.Stack == k.Name {
				return
			}
		}
	}
	tableOf[Stack](t.next).remove(t, rowKey(k.Namespace, k.Name))
	t.releaseVersions(k.Namespace, k.Versions)
}

// releaseVersions drops the versions of jobs that only these versions of a stack needed.
func (t *tx) releaseVersions(namespace string, forgotten []StackVersion) {
	ids := map[string]bool{}
	for _, v := range forgotten {
		for _, j := range v.Jobs {
			ids[j.ID] = true
		}
	}
	for _, id := range sortedKeys(ids) {
		t.pruneVersions(namespace, id)
	}
}

package state

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Origin records the Kubernetes objects that a job version was converted from. Objects are named NAMESPACE/KIND/NAME.
// From level 6 on.
type Origin struct {
	Kind      string // of the workload
	KeepCount bool   `json:",omitempty"` // the workload sets no replicas
	Edited    bool   `json:",omitempty"` // its services, routes, ports or policy were changed without manifests

	Objects    []OriginObject `json:",omitempty"` // the other objects that shaped the job
	References []string       `json:",omitempty"` // the objects that the workload names, whether or not they exist

	Labels map[string]string `json:",omitempty"` // of the pods, and of their namespace after "namespace:"
	Peers  []OriginPeer      `json:",omitempty"`
	Routes []OriginRoute     `json:",omitempty"`
}

// OriginObject describes a Kubernetes object.
type OriginObject struct {
	Name     string
	Digest   string       `json:",omitempty"` // of its content; empty if only its presence matters
	Via      string       `json:",omitempty"` // the reference without which the job does not need the object
	Selector []OriginTerm `json:",omitempty"` // for the pods that it applies to
	Targets  []string     `json:",omitempty"` // the Services or the workload that it applies to
}

// OriginPeer selects pods that a network policy of the job admits.
type OriginPeer struct {
	Selector []OriginTerm `json:",omitempty"`
}

// OriginTerm is one condition of a label selector.
type OriginTerm struct {
	Key    string
	Values []string `json:",omitempty"` // empty for any value
	Not    bool     `json:",omitempty"`
}

// OriginRoute describes how an HTTP route competes with others.
type OriginRoute struct {
	Object      string
	Host        string `json:",omitempty"`
	Prefix      string `json:",omitempty"` // of all paths that it matches
	EntryPoints []string
	Protected   bool  `json:",omitempty"` // it may reject clients
	Rank        []int `json:",omitempty"` // its precedence in Kubernetes; empty if an annotation sets it
	Priority    []int // its precedence in the ingress
}

// OriginCheck is the result of comparing applied manifests with the stored jobs. From level 6 on.
type OriginCheck struct {
	Index uint64   // of the snapshot that was compared
	Close []JobKey `json:",omitempty"` // pruned jobs that must not keep serving until their successors can start
}

// OriginIndex returns the Raft index at which a user last changed a job or its origin.
func (s *Snapshot) OriginIndex(j *Job) uint64 {
	if v := s.JobVersion(j.Namespace, j.ID, j.Version); v != nil {
		return max(j.JobModifyIndex, v.ModifyIndex)
	}
	return j.JobModifyIndex
}

// verify returns an error if a converted job that may affect jobs has changed since the check. c may be nil.
func (c *OriginCheck) verify(s *Snapshot, jobs []AppliedJob) error {
	if c == nil {
		return nil
	}

	namespaces, crosses := map[string]bool{}, false
	for _, a := range jobs {
		namespaces[a.Job.Namespace] = true
		crosses = crosses || a.Job.mayCrossNamespaces()
	}

	const changed = "nothing was applied because %s was changed concurrently: %w"
	for j := range s.Jobs() {
		isPod := j.ParentID == "" && len(j.TaskGroups) == 1 && j.TaskGroups[0].IsFromKubernetes()
		switch {
		case j.Origin == nil && !isPod, s.OriginIndex(j) <= c.Index:
		case namespaces[j.Namespace]:
			return fmt.Errorf(changed, fmt.Sprintf("job %q", j.ID), ErrIndexMismatch)
		case crosses || j.mayCrossNamespaces():
			return fmt.Errorf(changed, "another namespace", ErrIndexMismatch) // the caller may not see its jobs
		}
	}
	return nil
}

// mayCrossNamespaces reports whether a job has a network policy, or records an object outside its namespace.
func (j *Job) mayCrossNamespaces() bool {
	if slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool { return len(g.AllowFrom()) > 0 }) {
		return true
	}

	isOutside := func(o OriginObject) bool { return !strings.HasPrefix(o.Name, j.Namespace+"/") }
	return j.Origin != nil && slices.ContainsFunc(j.Origin.Objects, isOutside)
}

// closePruned ends the handover of the jobs in c.Close. c may be nil.
func (c *OriginCheck) closePruned(t *tx) error {
	if c == nil {
		return nil
	}

	var stops []JobAt
	for _, k := range c.Close {
		if j := t.next.Job(k.Namespace, k.ID); j != nil && t.awaitsIncomingHook(j) {
			held := *j
			held.ReplacedBy = j.Hold.Hooks
			t.putJob(&held)
		} else if j != nil && len(j.ReplacedBy) > 0 {
			stops = append(stops, JobAt{Namespace: k.Namespace, ID: k.ID})
		}
	}
	return t.stopAll(stops)
}

// updateOrigin stores the origin of a registered job, which can change without a new version.
func (t *tx) updateOrigin(spec *Job) {
	j := *t.next.Job(spec.Namespace, spec.ID)
	if spec.Origin == nil || sameJSON(j.Origin, spec.Origin) {
		return
	}

	j.Origin = spec.Origin
	t.putJob(&j)
	if stored := t.next.JobVersion(j.Namespace, j.ID, j.Version); stored != nil {
		version := *stored
		version.Origin = spec.Origin
		versionRows(t.next).put(t, &version)
	}
}

// inheritedOrigin returns the origin for a new version of the job. Runs leave it to their parent.
func (j *Job) inheritedOrigin() *Origin {
	if j.ParentID != "" {
		return nil
	}
	return j.Origin
}

// InheritCount gives a release the counts that it keeps of the stored job, which may be nil: those that a user has set
// while the file's count is unchanged, and all if it comes from a manifest that sets no replicas.
func (j *Job) InheritCount(stored *Job) {
	if stored == nil || stored.Stop {
		return
	}
	j.keepScaledCounts(stored)

	if !j.omitsCount() || (stored.Origin != nil && stored.Origin.Kind != j.Origin.Kind) {
		return
	}

	j.TaskGroups = slices.Clone(j.TaskGroups)
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		before := stored.Group(g.Name)
		if before == nil {
			continue
		}

		if before.Count == 0 && before.Scaling == nil && g.Scaling.Automatic() && !g.Scaling.ScalesToZero() {
			g.Scaling = nil // Kubernetes suspends an autoscaler at 0 replicas
		}
		g.Count = stored.PreservedCount(g)
		if g.Scaling != nil && g.Scaling.Policy == nil {
			g.Count = before.Count // only an autoscaler may remove pods; other bounds refuse the count
		}
		g.keepSharedVolumes(before)
	}
}

// keepSharedVolumes keeps the access mode that the converter writes only if it knows of several pods.
func (g *TaskGroup) keepSharedVolumes(before *TaskGroup) {
	g.Volumes = maps.Clone(g.Volumes)
	for name, r := range g.Volumes {
		mode := before.Volumes[name].AccessMode
		if g.Count > 1 && r.CapacityMB > 0 && r.AccessMode == "" && mode == "single-node-multi-writer" {
			r.AccessMode = mode
			g.Volumes[name] = r
		}
	}
}

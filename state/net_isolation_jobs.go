package state

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"sort"
	"strings"
)

// The lists of a NetIsolation are sorted by job, so that servers derive and send only the parts of changed jobs.

// JobIsolation is a job's part of a NetIsolation.
type JobIsolation struct {
	Job    JobKey
	Pods   []IsolatedPod `json:",omitempty"`
	Closed []IsolatedPod `json:",omitempty"` // see NetClosedPorts.Pods
	Groups []NetGroup    `json:",omitempty"`

	StaticPorts []NetStaticPorts `json:",omitempty"` // at most one element
}

// Compare orders jobs by namespace and ID.
func (k JobKey) Compare(o JobKey) int {
	return cmp.Or(strings.Compare(k.Namespace, o.Namespace), strings.Compare(k.ID, o.ID))
}

// IsEmpty reports whether the job adds nothing.
func (p *JobIsolation) IsEmpty() bool {
	return len(p.Pods)+len(p.Closed)+len(p.Groups)+len(p.StaticPorts) == 0
}

func (p *JobIsolation) digest() uint64 {
	if p.IsEmpty() {
		return 0
	}
	sum := newHasher()
	_ = json.NewEncoder(sum).Encode(p) // never fails
	return sum.Sum64()
}

// JobIsolation derives the part of a job, which need not exist. i supplies what all jobs share.
func (s *Snapshot) JobIsolation(i *NetIsolation, k JobKey) JobIsolation {
	part, j := JobIsolation{Job: k}, s.Job(k.Namespace, k.ID)
	if j == nil {
		return part
	}

	if _, isolated := i.Pods[k.Namespace]; isolated {
		part.Pods = s.isolatedPods(j)
	}
	if i.ClosedPorts != nil && s.mayClosePorts(j) {
		part.Closed = s.closedPods(j, portRouting{s.IngressConfig(), i.ClosedPorts.Named[k.Namespace]})
	}
	part.Groups, part.StaticPorts = s.projectGroups(j), s.netStaticPorts(j)
	return part
}

// Of returns the part of a job.
func (i *NetIsolation) Of(k JobKey) JobIsolation {
	part := JobIsolation{Job: k}
	_, part.Pods, _ = splitAtJob(i.Pods[k.Namespace], k, podOwner)
	_, part.Groups, _ = splitAtJob(i.Groups, k, (*NetGroup).Project)
	_, part.StaticPorts, _ = splitAtJob(i.StaticPorts, k, portsOwner)
	if i.ClosedPorts != nil {
		_, part.Closed, _ = splitAtJob(i.ClosedPorts.Pods, k, podOwner)
	}
	return part
}

// With returns a copy in which the parts, which are sorted by job, replace those of their jobs. If one does not fit,
// because its namespace is not isolated for example, the Digest differs from that of the server that has sent it.
func (i *NetIsolation) With(parts []JobIsolation) *NetIsolation {
	if i == nil || len(parts) == 0 {
		return i
	}

	next := *i
	next.Groups = replaceParts(i.Groups, parts, (*NetGroup).Project,
		func(p *JobIsolation) []NetGroup { return p.Groups })
	next.StaticPorts = replaceParts(i.StaticPorts, parts, portsOwner,
		func(p *JobIsolation) []NetStaticPorts { return p.StaticPorts })
	if i.ClosedPorts != nil {
		next.ClosedPorts = new(*i.ClosedPorts)
		next.ClosedPorts.Pods = replaceParts(i.ClosedPorts.Pods, parts, podOwner,
			func(p *JobIsolation) []IsolatedPod { return p.Closed })
	}

	next.Pods = maps.Clone(i.Pods)
	for rest := parts; len(rest) > 0; {
		namespace := rest[0].Job.Namespace
		n := sort.Search(len(rest), func(k int) bool { return rest[k].Job.Namespace > namespace })
		if pods, isolated := i.Pods[namespace]; isolated {
			next.Pods[namespace] = replaceParts(pods, rest[:n], podOwner,
				func(p *JobIsolation) []IsolatedPod { return p.Pods })
		}
		rest = rest[n:]
	}

	for _, p := range parts {
		before, after := i.Of(p.Job), next.Of(p.Job)
		next.Digest += after.digest() - before.digest()
	}
	return &next
}

func podOwner(p *IsolatedPod) JobKey { return p.Job }

func portsOwner(p *NetStaticPorts) JobKey { return p.Job }

// splitAtJob splits rows that are sorted by their owners around those of one job.
func splitAtJob[R any](rows []R, k JobKey, owner func(*R) JobKey) (before, own, after []R) {
	from := sort.Search(len(rows), func(i int) bool { return owner(&rows[i]).Compare(k) >= 0 })
	to := sort.Search(len(rows), func(i int) bool { return owner(&rows[i]).Compare(k) > 0 })
	return rows[:from], rows[from:to], rows[to:]
}

// replaceParts returns a list in which the rows of the parts replace those of their jobs. It does not modify old.
func replaceParts[R any](old []R, parts []JobIsolation, owner func(*R) JobKey, rowsOf func(*JobIsolation) []R) []R {
	var pieces [][]R
	for k := range parts {
		before, own, after := splitAtJob(old, parts[k].Job, owner)
		if rows := rowsOf(&parts[k]); len(rows)+len(own) > 0 {
			pieces, old = append(pieces, before, rows), after
		}
	}

	if len(pieces) == 0 {
		return old
	}
	return slices.Concat(append(pieces, old)...)
}

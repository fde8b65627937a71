package state

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/feature"
)

// The networks of a closed Compose project are the network policy of its groups. Service.Meta describes them, so that
// neither closing a project nor changing its networks replaces an allocation. From level 8 on.

// Keys of Service.Meta that take effect in a closed project.
const (
	// MetaInternal lists those of the service's networks that its file declares as internal, separated by spaces.
	MetaInternal = "drover.internal"
	// MetaAllowJobs lists other jobs that may connect, as JOB or NAMESPACE/JOB, separated by spaces.
	MetaAllowJobs = "drover.allow_jobs"
)

// NetGroup is a group of a Compose project, together with its runs and one-off jobs.
type NetGroup struct {
	Job      JobKey
	Group    string
	Networks []string `json:",omitempty"` // sorted; the names are valid in the job's namespace
	Pods     []NetPod `json:",omitempty"` // includes those that are starting or stopping

	ScheduleOf string `json:",omitempty"` // as in Job
	Version    uint64 `json:",omitempty"` // of the project
	// InternalNetworks lists those of Networks that the project makes internal, for all projects that join them.
	InternalNetworks []string `json:",omitempty"`

	// Closed is Job.NetworksClosed. Without it, the group is only a caller, and the other fields are empty.
	Closed   bool `json:",omitempty"`
	Internal bool `json:",omitempty"` // the project alone makes it so; see NetIsolation.IsInternal
	// HasPolicy is set if it has Network.AllowFrom, which then decides alone who may connect.
	HasPolicy bool     `json:",omitempty"`
	Admits    []JobKey `json:",omitempty"` // see MetaAllowJobs
	Guests    []NetPod `json:",omitempty"` // the pods of those jobs
}

// Covers reports whether a job is k, or a run or one-off job of it.
func (k JobKey) Covers(job JobKey) bool {
	rest, found := strings.CutPrefix(job.ID, k.ID)
	return k.Namespace == job.Namespace && found && (rest == "" || rest[0] == '/')
}

// Project returns the job that defines the group.
func (g *NetGroup) Project() JobKey { return JobKey{g.Job.Namespace, cmp.Or(g.ScheduleOf, g.Job.ID)} }

// SharesNetwork reports whether two groups have joined the same network.
func (g *NetGroup) SharesNetwork(o *NetGroup) bool {
	hasJoined := func(network string) bool { return inSorted(o.Networks, network) }
	return g.Job.Namespace == o.Job.Namespace && slices.ContainsFunc(g.Networks, hasJoined)
}

// Group returns the element of Groups for a group of a job, or nil. i may be nil.
func (i *NetIsolation) Group(job JobKey, group string) *NetGroup {
	if i == nil {
		return nil
	}
	for k := range i.Groups {
		if g := &i.Groups[k]; g.Group == group && g.Job.Covers(job) {
			return g
		}
	}
	return nil
}

// IsInternal reports whether a group connects only to those that share a network with it, because all its networks are
// internal. As on Docker, that is a property of the network, which another project may define. g may be nil.
func (i *NetIsolation) IsInternal(g *NetGroup) bool {
	if g == nil || g.Internal || !g.Closed || len(g.Networks) == 0 {
		return g != nil && g.Internal
	}

	leadsOut := func(network string) bool {
		for k := range i.Groups {
			if o := &i.Groups[k]; inSorted(o.InternalNetworks, network) && o.Job.Namespace == g.Job.Namespace {
				return false
			}
		}
		return true
	}
	return !slices.ContainsFunc(g.Networks, leadsOut)
}

// IsProject reports whether the job has the services of a Compose project, and is not derived from another job.
func (j *Job) IsProject() bool {
	return j.ParentID == "" && j.ScheduleOf == "" && j.anyService((*Service).InProject)
}

// IsOpenProject reports whether the job is a project whose networks would block traffic after CloseNetworks.
func (j *Job) IsOpenProject() bool {
	hasAddress := func(g TaskGroup) bool { return g.HasAddress() }
	return !j.NetworksClosed && j.IsProject() && slices.ContainsFunc(j.TaskGroups, hasAddress)
}

// closesNetworks returns NetworksClosed for the version j that follows old, which may be nil.
func (s *Snapshot) closesNetworks(old, j *Job) bool {
	if s.meta.Level < feature.ClosedNetworks {
		return false
	}
	if owner := s.Job(j.Namespace, cmp.Or(j.ScheduleOf, j.ParentID)); owner != nil {
		return owner.NetworksClosed
	}
	if old != nil && !old.Purge {
		return old.NetworksClosed
	}
	return j.IsProject()
}

// keptInternal returns Job.KeptInternal for the version that follows old, which may be nil.
func (s *Snapshot) keptInternal(old, spec *Job) []string {
	isStoredCopy := old != nil && spec.CreateIndex == old.CreateIndex
	if !isStoredCopy || !old.NetworksClosed {
		return nil
	}

	source := cmp.Or(s.JobVersion(old.Namespace, old.ID, spec.Version), spec)
	if source.NetworksClosed || len(source.internalNetworks()) > 0 {
		return source.KeptInternal
	}
	return old.internalNetworks() // the source is from before the project was closed, and may not record them
}

// internalNetworks returns the sorted networks that a project makes internal.
func (j *Job) internalNetworks() []string {
	names := slices.Clone(j.KeptInternal)
	j.eachService(func(_ *TaskGroup, def *Service) { names = append(names, strings.Fields(def.Meta[MetaInternal])...) })
	return sortedSet(names)
}

// CloseNetworks sets Job.NetworksClosed in a project from before level 8.
type CloseNetworks struct {
	Namespace string
	JobID     string
	Time      int64
}

func (c CloseNetworks) info() commandInfo {
	return commandInfo{kind: "CloseNetworks", level: feature.ClosedNetworks, at: c.Time,
		object: "job " + c.Namespace + "/" + c.JobID}
}

func (c CloseNetworks) apply(t *tx) (any, error) {
	old := t.next.Job(c.Namespace, c.JobID)
	if old == nil {
		return nil, fmt.Errorf("close the networks of job %q: %w", truncate(c.JobID, maxNameBytes), ErrNotFound)
	}

	if !old.IsOpenProject() {
		return Done{Index: t.index}, nil
	}

	if saved := t.next.JobVersion(old.Namespace, old.ID, old.Version); saved != nil { // see keptInternal
		v := *saved
		v.NetworksClosed = true
		versionRows(t.next).put(t, &v)
	}
	j := *old
	j.NetworksClosed = true
	t.putJob(&j)
	return Done{Index: t.index}, nil
}

// projectGroups returns the groups of a job if it is a project. Those of its current version are listed before they
// have pods, so that a node knows their rules when it starts one.
func (s *Snapshot) projectGroups(j *Job) (groups []NetGroup) {
	isDerived := j.ParentID != "" || j.ScheduleOf != ""
	if s.meta.Level < feature.ClosedNetworks || isDerived || (!j.NetworksClosed && !j.IsProject()) {
		return nil
	}

	internal := j.internalNetworks()
	find := func(job, name string) *NetGroup {
		i := slices.IndexFunc(groups, func(g NetGroup) bool { return g.Job.ID == job && g.Group == name })
		if i < 0 {
			i, groups = len(groups), append(groups, s.newNetGroup(j, job, name, internal))
		}
		return &groups[i]
	}

	for _, g := range j.TaskGroups {
		if g.HasAddress() {
			find(j.ID, g.Name)
		}
		if g.HasAddress() && g.Schedule != nil {
			find(j.ScheduleID(g.Name), g.Name)
		}
	}

	for member := range s.family(j) {
		for a, pod := range s.podsOf(member) {
			g := find(cmp.Or(member.ParentID, member.ID), a.TaskGroup)
			g.Pods = append(g.Pods, pod)

			// As on Docker, an outdated allocation keeps its networks until it is replaced.
			old := s.JobVersion(j.Namespace, j.ID, a.JobVersion)
			if member.ID == j.ID && old != nil && old.Version != j.Version && old.Group(a.TaskGroup) != nil {
				g.Networks = sortedUnion(g.Networks, joinedNetworks(old.Group(a.TaskGroup).sharedServices()))
			}
		}
	}
	return groups
}

// newNetGroup returns a group of the project j, without its pods. job is the ID of the job that runs it, and
// internal is the result of j.internalNetworks.
func (s *Snapshot) newNetGroup(j *Job, job, name string, internal []string) NetGroup {
	def := &TaskGroup{}
	for _, v := range append([]*Job{j}, s.JobVersions(j.Namespace, j.ID)...) {
		if found := v.Group(name); found != nil {
			def = found
			break
		}
	}

	services := def.sharedServices()
	g := NetGroup{Job: JobKey{j.Namespace, job}, Group: name, Networks: joinedNetworks(services), Version: j.Version}
	if job != j.ID {
		g.ScheduleOf = j.ID
	}
	if len(g.Networks) == 0 { // it was added to a converted job file, or its version does not record networks
		g.Networks = j.allNetworks()
	}
	for _, network := range g.Networks {
		if inSorted(internal, network) {
			g.InternalNetworks = append(g.InternalNetworks, network)
		}
	}
	if g.Closed = j.NetworksClosed; !g.Closed {
		return g
	}

	g.Internal, g.HasPolicy = len(g.InternalNetworks) == len(g.Networks), len(def.AllowFrom()) > 0
	g.Admits = allowedJobs(j.Namespace, services)
	for _, k := range g.Admits {
		for member := range s.family(s.Job(k.Namespace, k.ID)) {
			for _, pod := range s.podsOf(member) {
				g.Guests = append(g.Guests, pod)
			}
		}
	}
	return g
}

// allNetworks returns the networks of all groups of a project, or else the name of its default network.
func (j *Job) allNetworks() (names []string) {
	for i := range j.TaskGroups {
		names = sortedUnion(names, joinedNetworks(j.TaskGroups[i].sharedServices()))
	}
	if len(names) == 0 {
		return []string{j.ID + "_default"}
	}
	return names
}

// joinedNetworks returns the sorted networks of the services of one group.
func joinedNetworks(services []Service) (names []string) {
	for i := range services {
		names = sortedUnion(names, services[i].networks())
	}

	// A service that uses the network of another one is recorded like one on Docker's default bridge.
	if len(names) > 1 {
		names = slices.DeleteFunc(names, func(name string) bool { return name == NetworkBridge })
	}
	return names
}

func (s *Service) networks() (names []string) {
	for key := range s.Meta {
		name, found := strings.CutPrefix(key, MetaNetworkPrefix)
		if found && name != NetworkHost && name != NetworkNone {
			names = append(names, name)
		}
	}
	return names
}

func allowedJobs(namespace string, services []Service) (jobs []JobKey) {
	for i := range services {
		for entry := range strings.FieldsSeq(services[i].Meta[MetaAllowJobs]) {
			k := JobKey{namespace, entry}
			if other, id, named := strings.Cut(entry, "/"); named {
				k = JobKey{other, id}
			}
			if !slices.Contains(jobs, k) {
				jobs = append(jobs, k)
			}
		}
	}
	return jobs
}

func sortedUnion(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// family yields a job, which may be nil, its scheduled jobs, and the runs and one-off jobs of both.
func (s *Snapshot) family(j *Job) iter.Seq[*Job] {
	return func(yield func(*Job) bool) {
		if j == nil {
			return
		}

		for other := range s.JobsByPrefix(j.Namespace, j.ID) {
			parent := cmp.Or(s.Job(j.Namespace, other.ParentID), other)
			if (parent.ID == j.ID || parent.ScheduleOf == j.ID) && !yield(other) {
				return
			}
		}
	}
}

// podsOf yields the allocations of a job that have their own IP address, including those that are starting or stopping.
func (s *Snapshot) podsOf(j *Job) iter.Seq2[*Alloc, NetPod] {
	return func(yield func(*Alloc, NetPod) bool) {
		for a := range s.AllocsByJob(j.Namespace, j.ID) {
			n := s.Node(a.NodeID)
			hasAddress := n != nil && n.Number > 0 && a.Slot > 0 && !a.TerminalClient()
			if hasAddress && !yield(a, NetPod{n.Number, int(a.Slot)}) {
				return
			}
		}
	}
}

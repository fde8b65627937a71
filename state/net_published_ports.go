package state

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// publishesOnAllAddresses returns Job.PortsOnAllAddresses for the version j that follows old, which may be nil.
// Only a Compose file means that by a port without an address. A job file's port may rely on a private main address.
func (s *Snapshot) publishesOnAllAddresses(old, j *Job) bool {
	isFromCompose := j.anyService((*Service).InProject)
	if s.meta.Level < feature.AllAddresses || !isFromCompose || !j.hasPortWithoutAddress() {
		return false
	}

	// A run continues its owner, and an edit or a revert must not open a port to another network.
	if owner := s.Job(j.Namespace, cmp.Or(j.ScheduleOf, j.ParentID)); owner != nil {
		old = owner
	}
	if old == nil || old.Purge || old.PortsOnAllAddresses {
		return true
	}

	usesMainAddress := func(v *Job) bool { return v.hasPortWithoutAddress() && !v.PortsOnAllAddresses }
	return !usesMainAddress(old) && !slices.ContainsFunc(s.JobVersions(old.Namespace, old.ID), usesMainAddress)
}

func (j *Job) hasPortWithoutAddress() bool {
	return slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool {
		return slices.ContainsFunc(g.ports(), func(p Port) bool { return p.HostNetwork == "" && g.publishes(p) })
	})
}

func (g *TaskGroup) publishes(p Port) bool { return g.HasAddress() && g.forwardsPort(p.Label) }

// AllAddressPorts returns the labels of a group's ports that are published on all addresses of the node. j may be nil.
func (j *Job) AllAddressPorts(group string) (labels map[string]bool) {
	if j == nil || !j.PortsOnAllAddresses || j.Group(group) == nil {
		return nil
	}

	labels = map[string]bool{}
	for _, p := range j.Group(group).ports() {
		if p.HostNetwork == "" {
			labels[p.Label] = true
		}
	}
	return labels
}

// atEachAddress returns the ports of an allocation of the job, with an element for each address that a port has.
func (j *Job) atEachAddress(n *Node, group string, ports []AllocPort) []AllocPort {
	labels := j.AllAddressPorts(group)
	if len(labels) == 0 {
		return ports
	}

	var all []AllocPort
	others := n.OtherAddresses()
	for _, p := range ports {
		for _, ip := range others {
			if labels[p.Label] {
				p.HostIP = ip.String()
				all = append(all, p)
			}
		}
	}
	return append(all, ports...) // last, because a port that names its address takes precedence
}

// NetStaticPorts tells nodes which ports to hold for a job between two of its allocations.
type NetStaticPorts struct {
	Job   JobKey
	Ports []int // the static ports that the job publishes, in ascending order
	// Vacant has the sorted numbers of the nodes on which an allocation has ended, and has no replacement yet.
	Vacant []int `json:",omitempty"`
}

// PublishedStaticPorts returns NetStaticPorts.Ports. It is empty unless the job's allocations should keep running.
func (j *Job) PublishedStaticPorts() (ports []int) {
	if j == nil || j.Stop || RunsToEnd(j.Type) {
		return nil
	}

	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		for _, p := range g.network().ReservedPorts {
			if g.Count > 0 && g.publishes(p) {
				ports = append(ports, p.Value)
			}
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// netStaticPorts returns a job's part of NetIsolation.StaticPorts.
func (s *Snapshot) netStaticPorts(j *Job) []NetStaticPorts {
	ports := j.PublishedStaticPorts()
	if len(ports) == 0 {
		return nil
	}
	return []NetStaticPorts{{JobKey{j.Namespace, j.ID}, ports, s.vacantNodes(j)}}
}

// vacantNodes returns NetStaticPorts.Vacant.
func (s *Snapshot) vacantNodes(j *Job) (numbers []int) {
	type position struct {
		slot
		node string
	}
	latest := map[position]*Alloc{}
	for a := range s.AllocsByJob(j.Namespace, j.ID) {
		at := position{slot: slot{a.TaskGroup, a.Index}}
		if OnEveryNode(j.Type) {
			at.node = a.NodeID
		}
		if latest[at] == nil || latest[at].CreateIndex < a.CreateIndex {
			latest[at] = a
		}
	}

	for _, a := range latest {
		g, n := j.Group(a.TaskGroup), s.Node(a.NodeID)
		isWanted := g != nil && a.Index < g.Count && n != nil && n.Eligibility == NodeEligible
		if isWanted && (a.TerminalDesired() || a.ClientStatus == ClientFailed) {
			numbers = append(numbers, n.Number)
		}
	}
	slices.Sort(numbers)
	return slices.Compact(numbers)
}

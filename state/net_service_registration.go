package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/cause"
)

// ServiceRegistration is one instance of a service as external clients discover it. Field names are those of Nomad's
// API.
type ServiceRegistration struct {
	ID          string
	ServiceName string
	Namespace   string
	NodeID      string
	NodeName    string
	Datacenter  string
	JobID       string
	AllocID     string
	AllocName   string
	Tags        []string
	Meta        map[string]string `json:",omitempty"`
	Address     string
	Port        int
	Why         string `json:",omitempty"` // why the instance is not ready; "" if it is ready
	CreateIndex uint64
	ModifyIndex uint64
	Cause       cause.Code `json:",omitempty"` // the code for Why
}

// Registration converts an offer to a ServiceRegistration.
func (s *Snapshot) Registration(o *Offer) ServiceRegistration {
	n := s.Node(o.NodeID)
	if n == nil {
		n = &Node{ID: o.NodeID, Name: o.NodeName}
	}
	r := ServiceRegistration{
		ID: fmt.Sprintf("_nomad-task-%s-group-%s-%s-%s", o.ID, cmp.Or(o.Service.TaskName, o.TaskGroup), o.Service.Name,
			o.Service.PortLabel),
		ServiceName: o.Service.Name, Namespace: o.Namespace, NodeID: o.NodeID, NodeName: n.Name,
		Datacenter: n.Datacenter, JobID: o.JobID, AllocID: o.ID, AllocName: o.Name, Tags: []string{}, Why: o.Why,
		CreateIndex: o.CreateIndex, ModifyIndex: o.ModifyIndex, Cause: o.cause,
	}
	r.Tags = append(r.Tags, s.tagsOf(o)...)
	lookup, meta := o.tagVariables(s, n), o.Service.Meta
	if o.Canary && len(o.Service.CanaryMeta) > 0 {
		meta = o.Service.CanaryMeta
	}
	for _, key := range sortedKeys(meta) {
		if r.Meta == nil {
			r.Meta = map[string]string{}
		}
		r.Meta[interpolate(key, lookup)] = interpolate(meta[key], lookup)
	}
	r.Address, r.Port = o.advertisedAddress(n, s.AddressOf(o.Alloc))
	if o.Service.Address != "" {
		r.Address = interpolate(o.Service.Address, lookup)
	}
	return r
}

// tagsOf returns the interpolated tags of an offer. The result may share memory with the job and must not be modified.
func (s *Snapshot) tagsOf(o *Offer) []string {
	tags := o.Service.Tags
	if o.Canary && len(o.Service.CanaryTags) > 0 {
		tags = o.Service.CanaryTags
	}
	n := s.Node(o.NodeID)
	if n == nil || !slices.ContainsFunc(tags, func(tag string) bool { return strings.Contains(tag, "${") }) {
		return tags
	}
	tags, lookup := slices.Clone(tags), o.tagVariables(s, n)
	for i := range tags {
		tags[i] = interpolate(tags[i], lookup)
	}
	return tags
}

// advertisedAddress returns the address for clients outside the pod network, unless the service's address_mode selects
// the allocation's IP address, allocIP. A numeric port is not published, so it is also advertised at allocIP.
func (o *Offer) advertisedAddress(n *Node, allocIP string) (ip string, port int) {
	inside := slices.Contains([]string{"alloc", "driver"}, o.Service.AddressMode)
	if p := o.Port(); p != nil && p.AllocIP != "" && inside {
		return p.AllocIP, p.To
	}
	ip, port = o.Where()
	unpublished := ip == "" && (inside || port != 0 && o.Service.AddressMode != "host")
	if unpublished && o.Group.ListensInside(o.Service.TaskName) {
		ip = allocIP
	}
	return cmp.Or(ip, n.HostIP), port
}

// tagVariables returns a lookup function for the variables that the offer's service may use.
func (o *Offer) tagVariables(s *Snapshot, n *Node) func(name string) (string, bool) {
	x := &serviceScope{group: o.Group, task: o.Service.TaskName, alloc: o.Alloc, node: n}
	if s.meta.Level >= 4 {
		x.job = s.JobVersion(o.Namespace, o.JobID, o.JobVersion)
	}
	return x.lookup
}

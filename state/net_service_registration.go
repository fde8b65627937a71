package state

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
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
		CreateIndex: o.CreateIndex, ModifyIndex: o.ModifyIndex,
	}
	r.Tags = append(r.Tags, s.tagsOf(o)...)
	lookup, meta := o.tagVariables(s, n), o.Service.Meta
	if o.Canary && len(o.Service.CanaryMeta) > 0 {
		meta = o.Service.CanaryMeta
	}
	for key, value := range meta {
		if r.Meta == nil {
			r.Meta = map[string]string{}
		}
		r.Meta[key] = interpolate(value, lookup)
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

// tagVariables returns a lookup function for the variables that tags may use: the environment that all of the
// allocation's tasks share, and the node's attributes.
func (o *Offer) tagVariables(s *Snapshot, n *Node) func(name string) (string, bool) {
	variables := o.variables(n)
	return func(name string) (string, bool) {
		root, rest, dotted := strings.Cut(name, ".")
		if dotted {
			switch root {
			case "attr":
				v, ok := n.Attributes[rest]
				return v, ok
			case "meta":
				v, ok := n.Meta[rest]
				return v, ok
			case "node":
				v, ok := map[string]string{"unique.id": n.ID, "unique.name": n.Name, "datacenter": n.Datacenter,
					"region": n.Region, "pool": n.NodePool, "class": n.NodeClass}[rest]
				return v, ok
			}
			return "", false
		}
		for _, prefix := range []string{"NOMAD_", "DROVER_"} {
			if suffix, ours := strings.CutPrefix(name, prefix); ours {
				if v, known := variables[suffix]; known || s.meta.Level < 4 {
					return v, known
				}
				return s.JobVersion(o.Namespace, o.JobID, o.JobVersion).tagVariable(o.Group, o.Service.TaskName, suffix)
			}
		}
		return "", false
	}
}

// maxTagValueBytes limits the size of a meta value in a tag, and thereby how much a tag can grow.
const maxTagValueBytes = 256

// tagVariable returns the value of JOB_NAME or META_<key> in a task's environment. j may be nil, and task may be "".
func (j *Job) tagVariable(g *TaskGroup, task, name string) (string, bool) {
	key, isMeta := strings.CutPrefix(name, "META_")
	switch {
	case j == nil:
		return "", false
	case !isMeta:
		return j.Name, name == "JOB_NAME"
	}
	var ofTask map[string]string
	if t := g.Task(task); t != nil {
		ofTask = t.Meta
	}
	for _, meta := range []map[string]string{ofTask, g.Meta, j.Meta} {
		for _, spelling := range []string{key, strings.ToLower(key), strings.ReplaceAll(key, "_", "-")} {
			if v, known := meta[spelling]; known {
				return v, len(v) <= maxTagValueBytes
			}
		}
	}
	return "", false
}

func (o *Offer) variables(n *Node) map[string]string {
	all := map[string]string{
		"ALLOC_ID": o.ID, "SHORT_ALLOC_ID": o.ID[:min(8, len(o.ID))], "ALLOC_NAME": o.Name,
		"ALLOC_INDEX": strconv.Itoa(o.Index), "JOB_ID": o.JobID, "GROUP_NAME": o.TaskGroup, "NAMESPACE": o.Namespace,
		"DC": n.Datacenter, "REGION": n.Region,
	}
	if o.Service.TaskName != "" {
		all["TASK_NAME"] = o.Service.TaskName
	}
	for _, p := range o.Ports {
		label := strings.ReplaceAll(p.Label, "-", "_")
		host := strconv.Itoa(p.HostPort)
		all["IP_"+label] = p.HostIP
		all["HOST_IP_"+label] = p.HostIP
		all["HOST_PORT_"+label] = host
		all["PORT_"+label] = strconv.Itoa(cmp.Or(max(p.To, 0), p.HostPort))
		all["ADDR_"+label] = p.HostIP + ":" + host
		all["HOST_ADDR_"+label] = p.HostIP + ":" + host
	}
	return all
}

// interpolate replaces the ${...} expressions in text that lookup resolves, and leaves the others unchanged.
func interpolate(text string, lookup func(string) (string, bool)) string {
	var out strings.Builder
	for {
		before, after, found := strings.Cut(text, "${")
		name, rest, closed := strings.Cut(after, "}")
		out.WriteString(before)
		if !found {
			return out.String()
		}
		if value, known := lookup(strings.TrimSpace(name)); closed && known {
			out.WriteString(value)
			text = rest
			continue
		}
		out.WriteString("${")
		text = after
	}
}

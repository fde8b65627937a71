package state

import (
	"maps"
	"slices"

	"github.com/drover-io/drover/state/internal/stabletext"
)

// NetCatalog describes the instances of a service to templates, beyond what is needed to send traffic to them.
type NetCatalog struct {
	Details []InstanceDetails // without duplicates
	Unready []Endpoint        `json:",omitempty"` // the instances that are registered, but not ready
	Digest  uint64            // hash of the other fields, and of the endpoints' Details and HostPort

	// Headless is set if the service's name resolves to its endpoints. Level 4 agents ignore it.
	Headless bool `json:",omitempty"`
	// Stopping lists the instances with Service.PublishNotReady that are about to stop. They receive no traffic of
	// the service, but keep their own DNS names. Level 5 agents ignore it.
	Stopping []Endpoint `json:",omitempty"`
	// OfPods is set if a group with a Pod defines the service, which then has the DNS records of a Kubernetes Service.
	// Level 5 agents ignore both fields.
	OfPods bool             `json:",omitempty"`
	Ports  []PodServicePort `json:",omitempty"`
}

// InstanceDetails is the part of a service instance that the allocations of a group usually have in common.
type InstanceDetails struct {
	JobID, Group string
	Task         string            `json:",omitempty"`
	PortLabel    string            `json:",omitempty"`
	Meta         map[string]string `json:",omitempty"`
	// Address is set if the instance is registered there, with its HostPort, instead of at the endpoint's address.
	Address        string          `json:",omitempty"`
	Checks         []InstanceCheck `json:",omitempty"`
	Weight, Warned int             `json:",omitempty"` // the service's weights; 0 means 1
	Ordered        bool            `json:",omitempty"` // its index resolves in DNS even if it is not ready
	InSubdomain    bool            `json:",omitempty"` // the service is the Network.Subdomain of its group
}

// InstanceCheck is the status of a health check of a service instance.
type InstanceCheck struct{ Name, Type, Status string }

// registered reports whether an instance that is not ready is listed nevertheless, so that peers find each other before
// their checks pass. As in Nomad, the service of a task is registered only once the task has started, unless
// its group is ordered.
func (s *Snapshot) registered(o *Offer) bool {
	if !o.IsToRun() || s.Node(o.NodeID) == nil || !s.nodeMayBeUp(o.NodeID) {
		return false
	}
	if o.Service.TaskName == "" || s.Ordered(o.Alloc) || slices.ContainsFunc(o.Group.Services, func(v Service) bool {
		return v.Name == o.Service.Name
	}) {
		return true
	}
	t := o.TaskStates.withoutTimes(o.Service.TaskName)
	return t != nil && t.State != TaskDead && (t.State == TaskRunning || t.Restarting || t.Restarts > 0)
}

// catalogBuilder builds the NetCatalog of one service.
type catalogBuilder struct {
	snap    *Snapshot
	catalog NetCatalog
	checks  map[*TaskGroup][]GroupCheck
	known   map[uint64]int // index into catalog.Details by hash
	sum     *hasher

	headless   bool
	noLocality bool
}

// start prepares the builder for its first entry.
func (b *catalogBuilder) start() {
	if b.sum == nil {
		b.sum, b.known, b.checks = newHasher(), map[uint64]int{}, map[*TaskGroup][]GroupCheck{}
	}
}

// addStopping sets NetCatalog.Stopping.
func (b *catalogBuilder) addStopping(offers []Offer) {
	for i := range offers {
		o := &offers[i]
		if !o.Service.PublishNotReady || !o.TerminalDesired() {
			continue
		}

		e := o.endpoint(b.snap.Node(o.NodeID))
		e.Details = -1 // it has none
		e.Hostname = b.endpointName(o)
		b.start()
		b.sum.texts("stopping", e.AllocID, e.Hostname)
		b.catalog.Stopping = append(b.catalog.Stopping, e)
	}
}

// addReplicas adds NetAliases.Replicas and Scope to the digest.
func (b *catalogBuilder) addReplicas(all []NetAliases) {
	for _, a := range all {
		b.addScope(a.Job, a.Scope)
		for _, r := range a.Replicas {
			b.start()
			b.sum.numbers(r.Index, r.Number, len(r.Pods))
			b.sum.texts(r.Hostnames...)
			for _, p := range r.Pods {
				b.sum.numbers(p.Node, p.Slot)
			}
		}
	}
}

// add adds an instance, and sets the fields of its endpoint that belong to the catalog.
func (b *catalogBuilder) add(o *Offer, e *Endpoint) {
	b.start()
	d := b.details(o, e)
	hash := d.hash()
	if _, ok := b.known[hash]; !ok {
		b.known[hash] = len(b.catalog.Details)
		b.catalog.Details = append(b.catalog.Details, d)
	}
	e.Details = b.known[hash]
	b.sum.numbers(int(hash), e.HostPort)
	if e.Routes != "" {
		b.sum.texts(e.Routes)
	}
	if e.Exports != "" {
		b.sum.texts("export", e.Exports)
	}
	if e.NoUpstreams {
		b.sum.texts("no upstreams")
	}
	if e.Boot = b.snap.Node(o.NodeID).bootHash(); e.Boot != 0 {
		b.sum.numbers(int(e.Boot))
	}
	if o.Service.Locality == localityNone {
		b.noLocality = true
		b.sum.texts("no locality")
	}
	if e.Hostname = b.endpointName(o); b.headless || e.Hostname != "" {
		b.sum.texts("hostname", e.Hostname)
	}
	if !b.snap.published(o) {
		b.catalog.Unready = append(b.catalog.Unready, *e)
	}
}

// bootHash returns Endpoint.Boot. Nothing else reveals a quick reboot after which the tasks run again before the node
// has reported. It is 0 until the agent's first restart.
func (n *Node) bootHash() uint32 {
	if n.Boot <= 1 {
		return 0
	}

	h := newHasher()
	h.texts(n.BootID)
	return uint32(h.Sum64())
}

// details returns the details of an instance, and sets e.HostPort.
func (b *catalogBuilder) details(o *Offer, e *Endpoint) InstanceDetails {
	v := o.Service
	d := InstanceDetails{JobID: o.JobID, Group: o.TaskGroup, Task: v.TaskName, PortLabel: v.PortLabel}
	d.Ordered = b.snap.Ordered(o.Alloc)
	d.InSubdomain = stabletext.EqualFold(o.Group.network().Subdomain, v.Name)
	if v.Weights != nil {
		d.Weight, d.Warned = v.Weights.Passing, v.Weights.Warning
	}
	if p := o.Port(); p != nil && e.Slot > 0 {
		e.HostPort = p.HostPort
	}
	ip, _ := o.Where()
	otherNetwork := e.Slot == 0 && ip != "" && ip != b.snap.Node(o.NodeID).HostIP
	advertised := v.Address != "" || v.AddressMode == "host" && e.Slot > 0 || otherNetwork
	if advertised || len(v.Meta)+len(v.CanaryMeta) > 0 {
		r := b.snap.Registration(o)
		d.Meta = r.Meta
		if advertised {
			d.Address, e.HostPort = r.Address, r.Port
		}
	}
	if _, ok := b.checks[o.Group]; !ok {
		b.checks[o.Group] = o.Group.Checks()
	}
	for _, c := range b.checks[o.Group] {
		if c.belongsTo(v) {
			status, _ := c.statusIn(o.Alloc)
			if status != CheckPassing && status != CheckWarning {
				status = CheckCritical
			}
			d.Checks = append(d.Checks, InstanceCheck{Name: c.Name, Type: c.Type, Status: status})
		}
	}
	return d
}

func (d *InstanceDetails) hash() uint64 {
	h := newHasher()
	h.texts(d.JobID, d.Group, d.Task, d.PortLabel, d.Address)
	h.numbers(d.Weight, d.Warned, len(d.Meta))
	if d.Ordered {
		h.texts("ordered")
	}
	if d.InSubdomain {
		h.texts("subdomain")
	}
	for _, key := range slices.Sorted(maps.Keys(d.Meta)) {
		h.texts(key, d.Meta[key])
	}
	for _, c := range d.Checks {
		h.texts(c.Name, c.Type, c.Status)
	}
	return h.Sum64()
}

// finish returns the catalog, or nil if nothing was added and the service is not headless.
func (b *catalogBuilder) finish(k ServiceKey) *NetCatalog {
	if b.headless {
		b.start()
		b.sum.texts("headless")
	}
	if b.sum == nil {
		return nil
	}

	c := b.catalog
	c.Headless = b.headless
	c.Digest = b.sum.Sum64() + (&NetService{Namespace: k.Namespace, Name: k.Name, Endpoints: c.Unready}).Digest()
	return &c
}

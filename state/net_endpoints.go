package state

import (
	"cmp"
	"iter"
	"slices"
	"strconv"
	"strings"
)

// Offer is what one allocation does for a service, whether it serves now or not.
type Offer struct {
	*Alloc
	Group   *TaskGroup // in the version that it runs
	Service *Service   // of the group, or of one of its tasks
	Why     string     // the reason why it is not ready for this service; "" when it is
}

// Endpoints returns the allocations that are ready for a service, see Snapshot.Ready.
func (s *Snapshot) Endpoints(namespace, name string) []Endpoint {
	var out []Endpoint
	for _, o := range s.Offers(namespace, name) {
		if o.Why == "" {
			out = append(out, o.endpoint(s.Node(o.NodeID)))
		}
	}
	return out
}

// Offers are all allocations that are to serve, or serve still, in order of job, name and age.
func (s *Snapshot) Offers(namespace, name string) []Offer {
	row := s.ServiceName(namespace, name)
	if row == nil {
		return nil
	}
	var out []Offer
	for _, job := range row.Jobs {
		out = append(out, s.offersOf(namespace, job, name)...)
	}
	return out
}

func (s *Snapshot) offersOf(namespace, job, name string) []Offer {
	known := map[*AllocGroup]offered{} // allocations that were placed together share it
	var out []Offer
	for a := range s.AllocsByJob(namespace, job) {
		of, seen := known[a.AllocGroup]
		if !seen {
			of = s.offeredBy(a)
			of.services = slices.DeleteFunc(of.services, func(s Service) bool { return s.Name != name })
			known[a.AllocGroup] = of
		}
		out = append(out, s.offers(a, of)...)
	}
	slices.SortStableFunc(out, func(a, b Offer) int {
		return cmp.Or(strings.Compare(a.TaskGroup, b.TaskGroup), cmp.Compare(a.Index, b.Index))
	})
	return out
}

// OffersOf yields what one allocation does for each service of its group.
func (s *Snapshot) OffersOf(a *Alloc) iter.Seq[Offer] {
	return slices.Values(s.offers(a, s.offeredBy(a)))
}

// offered is what the allocations of a group are to do.
type offered struct {
	group    *TaskGroup
	services []Service
	checks   []GroupCheck
}

func (s *Snapshot) offeredBy(a *Alloc) (of offered) {
	if j := s.JobVersion(a.Namespace, a.JobID, a.JobVersion); j != nil {
		of.group = j.Group(a.TaskGroup)
	}
	if of.group != nil {
		of.services, of.checks = of.group.AllServices(), of.group.Checks()
	}
	return of
}

func (s *Snapshot) offers(a *Alloc, of offered) (out []Offer) {
	if a.TerminalClient() || a.TerminalDesired() && !s.nodeMayBeUp(a.NodeID) {
		return nil // it has ended, or will never serve again
	}
	for i := range of.services {
		o := Offer{Alloc: a, Group: of.group, Service: &of.services[i]}
		if o.Why = s.notRunning(a); o.Why == "" {
			o.Why = serviceNotReady(a, of.group, o.Service, of.checks)
		}
		out = append(out, o)
	}
	return out
}

// Offered reports whether a service is to be found: a job wants to offer it, or allocations still do. Older versions of
// jobs keep only its number.
func (s *Snapshot) Offered(row *ServiceName) bool {
	return s.wanted(row) || len(s.Offers(row.Namespace, row.Name)) > 0
}

// wanted reports whether a job that is not stopped offers the service in its current version.
func (s *Snapshot) wanted(row *ServiceName) bool {
	return slices.ContainsFunc(row.Jobs, func(id string) bool {
		j := s.Job(row.Namespace, id)
		return j != nil && !j.Stop && len(j.servicesNamed(row.Name)) > 0
	})
}

// behind is the task that a service, or one of its checks, is about; "" when that is the group as a whole.
func (g *TaskGroup) behind(s *Service, c *ServiceCheck) string {
	switch {
	case c != nil && c.TaskName != "":
		return c.TaskName
	case s.TaskName != "":
		return s.TaskName
	case len(g.Tasks) == 1:
		return g.Tasks[0].Name
	}
	return ""
}

// CheckHome is the task that a check is about, "" for all of a group, and the one whose state says how it stands. s is
// one of AllServices.
func (g *TaskGroup) CheckHome(s *Service, c *ServiceCheck) (about, home string) {
	about = g.behind(s, c)
	return about, cmp.Or(about, g.Tasks[0].Name)
}

// endpoint is where an allocation serves: at its own address, or else at that of its node.
func (o *Offer) endpoint(n *Node) Endpoint {
	e := Endpoint{AllocID: o.ID, Index: o.Index, Node: n.Number, Listen: o.Listen(), Weight: o.weight()}
	_, e.Port = o.Where()
	switch p := o.Port(); {
	case o.Slot == 0:
	case p == nil && o.Group.ListensInside(o.Service.TaskName):
		e.Slot = int(o.Slot)
	case p != nil && p.AllocIP != "":
		e.Slot, e.Port = int(o.Slot), p.To
	}
	if !o.mayUse(e.Port) {
		e.Listen, e.Port = 0, 0
	}
	return e
}

// weight is the allocation's share; 0 where nobody says one.
func (o *Offer) weight() int {
	w := o.Service.Weights
	if w == nil {
		return 0
	}
	for _, c := range o.Group.Checks() {
		if status, _ := c.statusIn(o.Alloc); status == CheckWarning && c.of(o.Service) {
			return w.Warning
		}
	}
	return w.Passing
}

// Port is the port of the allocation that its service is at; nil when that is a number or none.
func (o *Offer) Port() *AllocPort {
	i := slices.IndexFunc(o.Ports, func(p AllocPort) bool { return p.Label == o.Service.PortLabel })
	if i < 0 {
		return nil
	}
	return &o.Ports[i]
}

// Listen is the port of the service's own address that leads to the allocation: the one that programs know it by. 0 for
// a service without a port.
func (o *Offer) Listen() int {
	const http = 80
	if o.Service.Listen != 0 {
		return o.Service.Listen
	}
	if n, err := strconv.Atoi(o.Service.PortLabel); err == nil || o.Service.PortLabel == "" {
		return n
	}
	for _, network := range o.Group.Networks {
		for _, p := range slices.Concat(network.ReservedPorts, network.DynamicPorts) {
			if p.Label == o.Service.PortLabel {
				return cmp.Or(max(p.To, 0), p.Value, http)
			}
		}
	}
	return http
}

// Where is the address and port at which the allocation serves everybody outside the pod network.
func (o *Offer) Where() (ip string, port int) {
	if p := o.Port(); p != nil {
		return p.HostIP, p.HostPort
	}
	port, _ = strconv.Atoi(o.Service.PortLabel)
	return "", port
}

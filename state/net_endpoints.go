package state

import (
	"cmp"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state/cause"
)

// Offer is an instance of a service: one allocation that provides it, whether or not it is ready.
type Offer struct {
	*Alloc
	Group   *TaskGroup // from the job version that the allocation runs
	Service *Service   // of the group, or of one of its tasks
	Why     string     // why the allocation is not ready for this service; "" if it is ready

	written string     // the service's name before interpolation
	cause   cause.Code // the code for Why
	rank    trafficRank

	usesExposedPort bool // see Job.usesExposedPort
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

// Offers returns the instances of a service, including starting and stopping ones, ordered by job, allocation name and
// age. From level 7 on, a service keeps its last endpoints if their checks only time out or are damped. Their Why is
// then empty, although the allocations are not Ready.
func (s *Snapshot) Offers(namespace, name string) []Offer {
	row := s.ServiceName(namespace, name)
	if row == nil {
		return nil
	}
	var out []Offer
	for _, job := range row.Jobs {
		out = append(out, s.offersOf(namespace, job, name)...)
	}
	keepLastEndpoints(out)
	return out
}

// offersOf returns a job's instances of a service. name may also be the service's name before interpolation.
func (s *Snapshot) offersOf(namespace, job, name string) []Offer {
	known := map[*AllocGroup]groupServices{} // allocations that were placed together share an AllocGroup
	var out []Offer
	for a := range s.AllocsByJob(namespace, job) {
		if s.IsFormerMember(a.NodeID) { // its ports have the address of the original's node
			continue
		}

		defs, seen := known[a.AllocGroup]
		if !seen {
			defs = s.offeredServices(a)
			defs.services = slices.DeleteFunc(defs.services, func(s Service) bool {
				return s.Name != name && !isInterpolated(s.Name)
			})
			known[a.AllocGroup] = defs
		}
		for _, o := range s.offers(a, defs) {
			if o.Service.Name == name || o.written == name {
				out = append(out, o)
			}
		}
	}
	slices.SortStableFunc(out, func(a, b Offer) int {
		return cmp.Or(strings.Compare(a.TaskGroup, b.TaskGroup), cmp.Compare(a.Index, b.Index))
	})
	return out
}

// OffersOf yields an allocation's Offer for each service of its group. Unlike Offers, it disregards the services'
// other instances.
func (s *Snapshot) OffersOf(a *Alloc) iter.Seq[Offer] {
	return slices.Values(s.offers(a, s.offeredServices(a)))
}

// groupServices holds the services and checks of one version of a group.
type groupServices struct {
	group    *TaskGroup
	services []Service
	checks   []GroupCheck
}

func (s *Snapshot) servicesOf(a *Alloc) (defs groupServices) {
	if defs.group = s.groupOf(a); defs.group != nil {
		defs.services, defs.checks = defs.group.AllServices(), defs.group.Checks()
	}
	return defs
}

// isGone reports whether an allocation has stopped or will never be ready again.
func (s *Snapshot) isGone(a *Alloc) bool {
	return a.TerminalClient() || a.TerminalDesired() && !s.nodeMayBeUp(a.NodeID)
}

func (s *Snapshot) offers(a *Alloc, defs groupServices) (out []Offer) {
	if s.isGone(a) {
		return nil
	}

	for i := range defs.services {
		if !defs.services[i].includes(a.Index) {
			continue
		}

		o := Offer{Alloc: a, Group: defs.group, Service: &defs.services[i], written: defs.services[i].Name}
		s.interpolateOffer(&o)
		if o.Service.PortLabel == "" {
			o.usesExposedPort = s.JobVersion(a.Namespace, a.JobID, a.JobVersion).usesExposedPort(o.Group, o.Service)
		}
		if o.Why, o.cause = s.notRunning(a); o.Why == "" {
			o.Why, o.cause = serviceNotReady(a, defs.group, o.Service, defs.checks)
		}
		o.rank = s.trafficRankOf(&o, defs.checks)
		out = append(out, o)
	}
	return out
}

func isInterpolated(text string) bool { return strings.Contains(text, "${") }

// interpolateOffer interpolates the name and the port of an offer's service. From level 4 on.
func (s *Snapshot) interpolateOffer(o *Offer) {
	if s.meta.Level < 4 || !isInterpolated(o.Service.Name) && !isInterpolated(o.Service.PortLabel) {
		return
	}
	if n := s.Node(o.NodeID); n != nil {
		own, lookup := *o.Service, o.tagVariables(s, n)
		own.Name, own.PortLabel = interpolate(own.Name, lookup), interpolate(own.PortLabel, lookup)
		o.Service = &own
	}
}

// writtenName returns the name under which the job defines a service with the given instances.
func (j *Job) writtenName(name string, offers []Offer) string {
	written := name
	for i := range offers {
		if o := &offers[i]; o.JobID == j.ID && o.JobVersion == j.Version {
			return o.written
		} else if o.JobID == j.ID && isInterpolated(o.written) && len(j.servicesNamed(written)) == 0 {
			written = o.written
		}
	}
	return written
}

// Offered reports whether a service is discoverable, because a running job defines it or allocations still provide it.
// Older job versions only keep its number reserved.
func (s *Snapshot) Offered(row *ServiceName) bool {
	return s.serviceDefined(row) || len(s.Offers(row.Namespace, row.Name)) > 0
}

// serviceDefined reports whether a job that is not stopped defines the service in its current version.
func (s *Snapshot) serviceDefined(row *ServiceName) bool {
	return slices.ContainsFunc(row.Jobs, func(id string) bool {
		j := s.servingJob(row.Namespace, id)
		return j != nil && !j.Stop && len(j.servicesNamed(row.Name)) > 0
	})
}

// targetTask returns the task that a service, or one of its checks, refers to, or "" for the whole group.
func (g *TaskGroup) targetTask(s *Service, c *ServiceCheck) string {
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

// CheckHome returns the task that a check probes ("" for the whole group) and the task whose state carries its status.
// s must be an element of AllServices.
func (g *TaskGroup) CheckHome(s *Service, c *ServiceCheck) (target, home string) {
	target = g.targetTask(s, c)
	return target, cmp.Or(target, g.Tasks[0].Name)
}

// endpoint returns the offer's Endpoint, at the allocation's own IP address or else at the node's.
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

// weight returns the allocation's load balancing weight, or 0 if the service sets none.
func (o *Offer) weight() int {
	w := o.Service.Weights
	if w == nil {
		return 0
	}
	for _, c := range o.Group.Checks() {
		if status, _ := c.statusIn(o.Alloc); status == CheckWarning && c.belongsTo(o.Service) {
			return w.Warning
		}
	}
	return w.Passing
}

// Port returns the allocation port that the service refers to, or nil if the service has a numeric port or none.
func (o *Offer) Port() *AllocPort {
	i := slices.IndexFunc(o.Ports, func(p AllocPort) bool { return p.Label == o.Service.PortLabel })
	if i < 0 {
		return nil
	}
	return &o.Ports[i]
}

// Listen returns the port that clients connect to at the service's virtual IP address, or 0 if the service has no port.
func (o *Offer) Listen() int {
	const http = 80
	if o.Service.Listen != 0 {
		return o.Service.Listen
	}
	if n, err := strconv.Atoi(o.Service.PortLabel); err == nil || o.Service.PortLabel == "" {
		return cmp.Or(n, o.exposedPort())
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

// Where returns the IP address and port at which clients outside the pod network reach the allocation.
func (o *Offer) Where() (ip string, port int) {
	if p := o.Port(); p != nil {
		return p.HostIP, p.HostPort
	}
	port, _ = strconv.Atoi(o.Service.PortLabel)
	return "", cmp.Or(port, o.exposedPort())
}

// JobGroup is a task group with its job.
type JobGroup struct {
	Job   *Job
	Group *TaskGroup
}

// OnDemandGroups returns the groups that scale to zero and provide a service, whether or not they are sleeping.
// A group that has just stopped scaling to zero counts until its deployment ends, because it may have been asleep.
func (s *Snapshot) OnDemandGroups(k ServiceKey) (out []JobGroup) {
	row := s.ServiceName(k.Namespace, k.Name)
	if row == nil {
		return nil
	}
	for _, id := range row.Jobs {
		j := s.Job(k.Namespace, id)
		if j == nil || j.Stop {
			continue
		}
		for i := range j.TaskGroups {
			g := &j.TaskGroups[i]
			onDemand := g.Scaling.ScalesToZero() && g.Scaling.Max > 0 || s.stopsScalingToZero(j, g)
			if onDemand && slices.ContainsFunc(g.AllServices(), func(def Service) bool { return def.Name == k.Name }) {
				out = append(out, JobGroup{j, g})
			}
		}
	}
	return out
}

// stopsScalingToZero reports whether a deployment is starting a group whose stable version scales to zero.
func (s *Snapshot) stopsScalingToZero(j *Job, g *TaskGroup) bool {
	if j.Rollout == nil || j.Rollout.Ended() || j.CountInForce(g) == 0 {
		return false
	}

	stable := s.StableVersion(j, g.Name)
	return stable != nil && stable.Group(g.Name) != nil && stable.Group(g.Name).Scaling.ScalesToZero()
}

// ServiceSleeps reports whether a sleeping group provides the service.
func (s *Snapshot) ServiceSleeps(k ServiceKey) bool {
	return slices.ContainsFunc(s.OnDemandGroups(k), func(o JobGroup) bool { return s.AwaitsRequest(o.Job, o.Group) })
}

// AwaitsRequest is like Job.Sleeps, but false while a user holds the group at 0, so that no request wakes it.
func (s *Snapshot) AwaitsRequest(j *Job, g *TaskGroup) bool {
	if !j.Sleeps(g) {
		return false
	}

	_, high := j.ScalingBounds(g, s.LatestTime())
	return high > 0
}

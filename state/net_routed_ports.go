package state

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/state/internal/stabletext"
	"github.com/drover-io/drover/state/internal/traefik"
)

// A route may demand a password, or admit only some addresses. So that its clients cannot go around it, a dynamic port
// that leads to a routed service accepts only the cluster. A static port stays open, because the job asks for it.

// closesRoutedPorts returns Job.ClosesRoutedPorts for a new version.
func (s *Snapshot) closesRoutedPorts(j *Job) bool {
	mayClose := func(g TaskGroup) bool { return g.hasDynamicService() }
	return s.meta.Level >= feature.RoutedPorts && slices.ContainsFunc(j.TaskGroups, mayClose)
}

func (g *TaskGroup) hasDynamicService() bool {
	return len(g.network().DynamicPorts) > 0 && len(g.AllServices()) > 0
}

// ClosedPorts returns the ports of an allocation that accept only the cluster, given its job version and its node. It
// reads the job, and not the routes in effect, so that the ports are also closed while the allocation starts and stops.
// t may be nil.
func (t *NetTable) ClosedPorts(j *Job, a *Alloc, n *Node) []AllocPort {
	var routing portRouting
	if t != nil {
		routing.config = t.Ingress
	}
	if t != nil && t.Isolation != nil && t.Isolation.ClosedPorts != nil {
		routing.named = t.Isolation.ClosedPorts.Named[a.Namespace]
	}
	return routing.closedPorts(j, a, n)
}

// portRouting holds what decides, besides a job, whether its services are routed.
type portRouting struct {
	config *IngressConfig
	named  []string // see NetClosedPorts.Named
}

func (r portRouting) closedPorts(j *Job, a *Alloc, n *Node) (closed []AllocPort) {
	if j == nil || !j.ClosesRoutedPorts {
		return nil
	}
	g := j.Group(a.TaskGroup)
	if g == nil || len(g.network().DynamicPorts) == 0 {
		return nil
	}

	var targets []string
	for _, def := range g.AllServices() {
		targets = append(targets, r.routeTargets(&def, j.ServiceVariables(g, def.TaskName, a, n))...)
	}

	for _, p := range a.Ports {
		isDynamic := slices.ContainsFunc(g.network().DynamicPorts, func(d Port) bool { return d.Label == p.Label })
		if isDynamic && slices.ContainsFunc(targets, func(target string) bool { return a.leadsTo(p, target) }) {
			closed = append(closed, p)
		}
	}
	return closed
}

// routeTargets returns the ports that the routes of a service may reach, as labels or numbers. "" stands for a port
// that the image determines. The result is empty if the service has no route.
func (r portRouting) routeTargets(s *Service, lookup func(string) (string, bool)) (targets []string) {
	isNamed := func(name string) bool { return slices.Contains(r.named, stabletext.ToLower(name)) }
	if s.Ingress != nil {
		targets = append(targets, s.PortLabel)
	}

	for _, written := range [][]string{s.Tags, s.CanaryTags} {
		tags := slices.Clone(written)
		for i := range tags {
			tags[i] = interpolate(tags[i], lookup)
		}
		if slices.ContainsFunc(tags, traefik.IsFabioTag) {
			targets = append(targets, s.PortLabel)
		}

		for _, set := range r.config.Split(tags) {
			names := append(sortedKeys(parseTags(s.Name, set.Tags).services), s.Name, interpolate(s.Name, lookup))
			if readTags(s.Name, set.Tags) == nil && !slices.ContainsFunc(names, isNamed) {
				continue
			}

			named := taggedPorts(set.Tags)
			if s.PortLabel != "" || len(named) == 0 {
				named = append(named, s.PortLabel)
			}
			targets = append(targets, named...)
		}
	}
	return targets
}

// taggedPorts returns the ports of the backends that Traefik tags name.
func taggedPorts(tags []string) (ports []string) {
	for _, tag := range tags {
		key, value, _ := strings.Cut(tag, "=")
		key = stabletext.ToLower(strings.TrimSpace(key))
		if (strings.HasPrefix(key, "traefik.") && strings.HasSuffix(key, ".server.port")) || key == "traefik.port" {
			ports = append(ports, strings.TrimSpace(value))
		}
	}
	return ports
}

// leadsTo reports whether one of the allocation's ports reaches the same socket as a result of routeTargets. A target
// that is neither a label nor a number may be any port.
func (a *Alloc) leadsTo(p AllocPort, target string) bool {
	number, err := strconv.Atoi(target)
	for _, named := range a.Ports {
		if named.Label == target || named.HostPort == number {
			if named.To == p.To && protocolsOverlap(named.Protocol, p.Protocol) {
				return true
			}
			err = nil
		}
	}
	return err != nil || p.To == number
}

// NetClosedPorts holds what nodes need to tell the cluster's connections to closed ports from all others. It is
// immutable.
type NetClosedPorts struct {
	// Addresses has the addresses of each node besides NetNode.HostIP, by node number.
	Addresses map[int][]netip.Addr `json:",omitempty"`
	// Named has, by namespace, the sorted names in lower case that routers give as their service. Such a service is
	// routed without a tag of its own.
	Named map[string][]string `json:",omitempty"`
	// Pods lists the closed ports of the pods that have a network policy or closed networks. The pods of other nodes
	// connect to them through the pod network, because they would otherwise pass for their node.
	Pods []IsolatedPod `json:",omitempty"`
}

// netClosedPorts returns NetIsolation.ClosedPorts, without its pods.
func (s *Snapshot) netClosedPorts() *NetClosedPorts {
	if s.meta.Level < feature.RoutedPorts {
		return nil
	}

	c := &NetClosedPorts{Named: map[string][]string{}, Addresses: map[int][]netip.Addr{}}
	for j := range s.Jobs() {
		if names := j.NamedByRouters(); len(names) > 0 {
			c.Named[j.Namespace] = append(c.Named[j.Namespace], names...)
		}
	}
	for namespace, names := range c.Named {
		c.Named[namespace] = sortedSet(names)
	}

	for n := range s.Nodes() {
		if others := n.OtherAddresses(); len(others) > 0 {
			c.Addresses[n.Number] = others
		}
	}
	return c
}

// NamedByRouters returns what the job, which may be nil, adds to NetClosedPorts.Named.
func (j *Job) NamedByRouters() (names []string) {
	if j == nil || !j.InService() {
		return nil
	}

	j.eachService(func(g *TaskGroup, def *Service) {
		for _, tag := range slices.Concat(def.Tags, def.CanaryTags) {
			key, value, _ := strings.Cut(tag, "=")
			key = stabletext.ToLower(strings.TrimSpace(key))
			if strings.HasSuffix(key, ".service") && strings.Contains(key, ".routers.") {
				name, _, _ := strings.Cut(j.interpolateTags(g, def, []string{value})[0], "@")
				names = append(names, stabletext.ToLower(strings.TrimSpace(name)))
			}
		}
	})
	return sortedSet(names)
}

// mayClosePorts reports whether a job closes ports, or did so in the version that its deployment replaces.
func (s *Snapshot) mayClosePorts(j *Job) bool {
	if j.ClosesRoutedPorts || j.Rollout == nil || j.Rollout.Status == RolloutSuccessful {
		return j.ClosesRoutedPorts
	}
	return slices.ContainsFunc(s.JobVersions(j.Namespace, j.ID), func(v *Job) bool { return v.ClosesRoutedPorts })
}

// closedPods returns a job's part of NetClosedPorts.Pods.
func (s *Snapshot) closedPods(j *Job, routing portRouting) (pods []IsolatedPod) {
	hasPolicy := func(g TaskGroup) bool { return g.Callers(j.Namespace) != nil }
	versionHasPolicy := func(v *Job) bool { return slices.ContainsFunc(v.TaskGroups, hasPolicy) }
	if !j.NetworksClosed && !slices.ContainsFunc(s.JobVersions(j.Namespace, j.ID), versionHasPolicy) {
		return nil
	}

	for a, pod := range s.podsOf(j) {
		n, version := s.Node(a.NodeID), s.JobVersion(j.Namespace, j.ID, a.JobVersion)
		closed := version.atEachAddress(n, a.TaskGroup, routing.closedPorts(version, a, n))
		if all, udp := publishedPorts(n, closed); len(all) > 0 {
			pods = append(pods, IsolatedPod{pod, all, udp, JobKey{j.Namespace, j.ID}})
		}
	}
	return pods
}

// OtherAddresses returns the node's entry of NetClosedPorts.Addresses: those besides HostIP from which it may connect
// to others, in ascending order.
func (n *Node) OtherAddresses() (all []netip.Addr) {
	if n.Number == 0 || n.Removed() {
		return nil
	}

	for _, text := range n.HostNetworks {
		if ip, err := netip.ParseAddr(text); err == nil && ip.Is4() && !ip.IsLoopback() && text != n.HostIP {
			all = append(all, ip)
		}
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return slices.Compact(all)
}

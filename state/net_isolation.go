package state

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state/feature"
)

// NetIsolation holds what nodes need to keep namespaces and Compose networks apart. It is immutable.
type NetIsolation struct {
	Pods   map[string][]IsolatedPod `json:",omitempty"` // has a key for every isolated namespace
	Digest uint64                   // 0 if the other fields are empty

	// Untrusted lists the namespaces that may not shadow public DNS names, by precedence. Level 5 agents ignore it.
	Untrusted []string `json:",omitempty"`
	// Ambiguous lists the namespaces whose names resolve only for their own tasks.
	Ambiguous []string `json:",omitempty"`

	// The following fields are set from level 8 on. Level 7 agents ignore them.

	// Namespaces is sorted. It tells a namespace that is not isolated from one that is newer than the table.
	Namespaces  []string        `json:",omitempty"`
	ClosedPorts *NetClosedPorts `json:",omitempty"`
	Groups      []NetGroup      `json:",omitempty"` // of all Compose projects

	// NoOutbound is Snapshot.NoOutbound. It is set at any level, and level 7 agents ignore it too.
	NoOutbound bool `json:",omitempty"`
	// StaticPorts keeps other programs from taking the ports of jobs. Level 7 agents ignore it.
	StaticPorts []NetStaticPorts `json:",omitempty"`
}

// IsolatedPod is an allocation that has its own IP address in an isolated namespace.
type IsolatedPod struct {
	NetPod
	Ports map[netip.AddrPort]int `json:",omitempty"` // the pod's ports, by the address that publishes them
	// UDPPorts overrides Ports for the ports that are published only for UDP. Level 5 agents ignore it.
	UDPPorts map[netip.AddrPort]int `json:",omitempty"`
	Job      JobKey                 `json:",omitzero"` // zero from a level 7 server
}

// IsIsolated reports whether a namespace denies connections from other namespaces by default.
func (s *Snapshot) IsIsolated(namespace string) bool {
	n := tableOf[Namespace](s).get(namespace)
	return n != nil && n.Isolated
}

// NetIsolation returns what nodes need to decide which pods may connect to which.
func (s *Snapshot) NetIsolation() *NetIsolation {
	i := s.namespaceIsolation()
	if s.meta.Level >= feature.ClosedNetworks {
		for n := range s.Namespaces() {
			i.Namespaces = append(i.Namespaces, n.Name)
		}
	}

	i.ClosedPorts, i.NoOutbound = s.netClosedPorts(), s.NoOutbound()
	if i.Namespaces != nil || i.ClosedPorts != nil || i.NoOutbound {
		digest := newHasher()
		_ = json.NewEncoder(digest).Encode([]any{i.Namespaces, i.ClosedPorts, i.NoOutbound}) // never fails
		i.Digest += digest.Sum64()
	}

	var parts []JobIsolation
	for j := range s.Jobs() {
		if part := s.JobIsolation(i, JobKey{j.Namespace, j.ID}); !part.IsEmpty() {
			parts = append(parts, part)
		}
	}
	return i.With(parts)
}

// namespaceIsolation returns the fields that level 7 agents know, without any pods.
func (s *Snapshot) namespaceIsolation() *NetIsolation {
	all := map[string][]IsolatedPod{}
	for n := range tableOf[Namespace](s).all() {
		if n.Isolated {
			all[n.Name] = nil
		}
	}

	var untrusted, ambiguous []string
	if s.meta.Level >= feature.ShortNames { // until then, an operator cannot allow their names
		untrusted, ambiguous = s.untrustedNamespaces(), s.AmbiguousNamespaces()
	}
	if len(all)+len(untrusted)+len(ambiguous) == 0 {
		return &NetIsolation{}
	}

	digest := newHasher()
	_ = json.NewEncoder(digest).Encode(all) // never fails
	for _, name := range slices.Concat(untrusted, []string{""}, ambiguous) {
		digest.texts(name)
	}
	return &NetIsolation{Pods: all, Digest: digest.Sum64(), Untrusted: untrusted, Ambiguous: ambiguous}
}

// isolatedPods returns the pods of a job, including those that are starting or stopping.
func (s *Snapshot) isolatedPods(j *Job) (pods []IsolatedPod) {
	k := JobKey{j.Namespace, j.ID}
	overrides := s.NetAccess(k)

	for a, pod := range s.podsOf(j) {
		ports := a.Ports
		for _, x := range overrides {
			if x.Group == a.TaskGroup && x.Version >= a.JobVersion {
				ports = x.Published(ports)
			}
		}

		n, version := s.Node(a.NodeID), s.JobVersion(j.Namespace, j.ID, a.JobVersion)
		all, udp := publishedPorts(n, version.atEachAddress(n, a.TaskGroup, ports))
		pods = append(pods, IsolatedPod{pod, all, udp, k})
	}
	return pods
}

// publishedPorts returns those ports of an allocation that its node forwards and that other nodes can reach.
func publishedPorts(n *Node, ports []AllocPort) (all, udp map[netip.AddrPort]int) {
	all = map[netip.AddrPort]int{}
	for _, p := range ports {
		ip, err := netip.ParseAddr(p.HostIP)
		if err != nil || !ip.Unmap().Is4() {
			ip, _ = netip.ParseAddr(n.HostIP) // an invalid address is skipped below
		}
		ip = ip.Unmap()

		busy := strings.Contains(","+n.Attributes[AttrBusyPorts], ","+strconv.Itoa(p.HostPort)+"/"+p.Protocol)
		if p.AllocIP == "" || !ip.Is4() || !ip.IsGlobalUnicast() || busy {
			continue
		}

		at := netip.AddrPortFrom(ip, uint16(p.HostPort))
		if p.Protocol != PortUDP {
			all[at] = p.To
			continue
		}
		if udp == nil {
			udp = map[netip.AddrPort]int{}
		}
		all[at], udp[at] = cmp.Or(all[at], p.To), p.To
	}
	return all, udp
}

// UnisolatedGroups returns a warning for each group of a job that the isolation of its namespace cannot protect.
func (s *Snapshot) UnisolatedGroups(j *Job) (out []string) {
	if j.Stop || !s.IsIsolated(j.Namespace) {
		return nil
	}
	for i := range j.TaskGroups {
		if g := &j.TaskGroups[i]; g.UsesHostNetwork() {
			out = append(out, fmt.Sprintf("group %q of job %q uses the host network, so other namespaces can "+
				"connect to it; set network { mode = %q }", g.Name, j.ID, NetworkBridge))
		}
	}
	return out
}

// IsolationGaps describes what limits the isolation of a namespace. nodes is about agents that cannot enforce it, and
// jobs about the host network. Other namespaces are not named.
func (s *Snapshot) IsolationGaps(namespace string) (nodes, jobs []string) {
	const maxListed = 10
	if !s.IsIsolated(namespace) {
		return nil, nil
	}

	for n := range s.Nodes() {
		if n.Level < feature.Isolation && n.Status != NodeStatusDown && len(nodes) < maxListed {
			nodes = append(nodes, fmt.Sprintf("the agent on %s is too old to isolate namespaces; upgrade it", n.Name))
		}
	}

	outsiders := false
	usesHost := func(g TaskGroup) bool { return g.UsesHostNetwork() }
	for j := range s.Jobs() {
		switch {
		case !slices.ContainsFunc(j.TaskGroups, usesHost) || s.JobStatus(j) == JobStatusDead:
		case j.Namespace != namespace:
			outsiders = true
		case len(jobs) < maxListed && j.ParentID == "":
			jobs = append(jobs, s.UnisolatedGroups(j)...)
		}
	}
	if outsiders {
		jobs = append(jobs, "jobs of other namespaces use the host network, so they count as nodes and can connect")
	}
	return nodes, jobs
}

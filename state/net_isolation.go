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

	// ClosedPorts is nil unless a job has ClosesRoutedPorts. Level 7 agents ignore it.
	ClosedPorts *NetClosedPorts `json:",omitempty"`

	// Groups has those of the Compose projects in each namespace with a closed one. Level 7 agents ignore it.
	Groups []NetGroup `json:",omitempty"`
	// NoOutbound is Snapshot.NoOutbound. Level 7 agents ignore it.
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
}

// IsIsolated reports whether a namespace denies connections from other namespaces by default.
func (s *Snapshot) IsIsolated(namespace string) bool {
	n := tableOf[Namespace](s).get(namespace)
	return n != nil && n.Isolated
}

// NetIsolation returns what nodes need to decide which pods may connect to which.
func (s *Snapshot) NetIsolation() *NetIsolation {
	i := s.namespaceIsolation()
	if i.ClosedPorts = s.netClosedPorts(); i.ClosedPorts != nil {
		digest := newHasher()
		_ = json.NewEncoder(digest).Encode(i.ClosedPorts) // never fails
		i.Digest += digest.Sum64()
	}

	if i.Groups, i.NoOutbound = s.netGroups(), s.NoOutbound(); len(i.Groups) > 0 || i.NoOutbound {
		digest := newHasher()
		_ = json.NewEncoder(digest).Encode([]any{i.Groups, i.NoOutbound}) // never fails
		i.Digest += digest.Sum64()
	}

	if i.StaticPorts = s.netStaticPorts(); len(i.StaticPorts) > 0 {
		digest := newHasher()
		_ = json.NewEncoder(digest).Encode(i.StaticPorts) // never fails
		i.Digest += digest.Sum64()
	}
	return i
}

// namespaceIsolation returns the allocations of the isolated namespaces, including those that are starting or stopping.
func (s *Snapshot) namespaceIsolation() *NetIsolation {
	all := map[string][]IsolatedPod{}
	for n := range tableOf[Namespace](s).all() {
		if n.Isolated {
			all[n.Name] = s.isolatedPods(n.Name)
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

func (s *Snapshot) isolatedPods(namespace string) (pods []IsolatedPod) {
	for j := range s.JobsByPrefix(namespace, "") {
		for a, pod := range s.podsOf(j) {
			n, version := s.Node(a.NodeID), s.JobVersion(j.Namespace, j.ID, a.JobVersion)
			all, udp := publishedPorts(n, &Alloc{Ports: version.atEachAddress(n, a.TaskGroup, a.Ports)})
			pods = append(pods, IsolatedPod{pod, all, udp})
		}
	}
	slices.SortStableFunc(pods, func(a, b IsolatedPod) int { return cmp.Or(a.Node-b.Node, a.Slot-b.Slot) })
	return pods
}

// publishedPorts returns the ports that a node forwards to an allocation and that other nodes can reach.
func publishedPorts(n *Node, a *Alloc) (all, udp map[netip.AddrPort]int) {
	all = map[netip.AddrPort]int{}
	for _, p := range a.Ports {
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

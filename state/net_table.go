package state

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// In the pod network, every node has a /23 subnet of the cluster's range, and every allocation with its own IP address
// uses one of the subnet's 510 slots. The last /16 of the range holds the virtual IP addresses of services.
const (
	DefaultPodRange = "10.64.0.0/10"
	// PodBits is the number of host bits in a node's subnet.
	PodBits = 9
	// MaxSlot is the last slot of a node. The first and last address of its subnet are unused.
	MaxSlot = 1<<PodBits - 2
	// ResolverAddr is the address of each node's DNS server. It is link-local, so it is the same on all nodes, and its
	// packets never leave the node or need NAT. It differs from the link-local addresses of clouds, Calico and
	// Kubernetes.
	ResolverAddr = "169.254.53.53"

	netKeyBytes = 32 // size of a Node.NetKey
)

// NetTable is the service discovery and routing table that every node receives. It is derived from a snapshot and is
// not stored in it.
type NetTable struct {
	Index    uint64       // Raft index of the snapshot
	Range    netip.Prefix // address range of pods and services
	Nodes    []NetNode    // sorted by Number; includes down nodes, because removal cuts a node off
	Services []NetService // sorted by Namespace and Name
	Digest   uint64       // hash of Nodes and Services; maintained by With
	// Owners maps hosts to the namespaces that receive their requests. Level 3 agents ignore it.
	Owners *HostOwners `json:",omitempty"`
	// Settings is also ignored by level 3 agents.
	Settings NetworkSettings `json:",omitzero"`
	// Ingress holds the entry points. Level 3 agents ignore it, and the routes on those entry points too.
	Ingress *IngressConfig `json:",omitempty"`
	// Impaired holds the impairments of nodes by number. It is replaced, never modified.
	Impaired map[int]Impairment `json:",omitempty"`
	// DeadPaths lists the sorted numbers of the nodes whose pods are unreachable. Each node sets it in its own copy.
	DeadPaths []int `json:",omitempty"`
	// Unverified lists the sorted numbers of the nodes in this site that do not respond at their address. If two
	// networks share the site's name, it belongs to another machine. Each node sets it in its own copy.
	Unverified []int `json:",omitempty"`
	// Pending and Inherited are sorted parts of Unverified that must not change templates. Templates wait for a pending
	// node, and keep the address of an inherited one: it was in use before verification began, and the node is offline.
	Pending, Inherited []int `json:"-"`
	// Isolation may be nil. Level 4 agents ignore it.
	Isolation *NetIsolation `json:",omitempty"`
	// Relays holds node numbers by pair of sites, such as "house/office". It is replaced, never modified.
	Relays map[string]int `json:",omitempty"`
	// Self is the number of the node that uses this copy, or 0 in a cluster without sites. See SeenFrom.
	Self int `json:",omitempty"`
	// Unroutable is set by a node in its own copy if it must not send packets to pods, because it has no pod network.
	Unroutable bool `json:",omitempty"`
	// Regions may be nil. Level 4 agents ignore it.
	Regions *NetRegions `json:",omitempty"`
	// Access is sorted by job. Level 4 agents ignore it.
	Access []NetAccess `json:",omitempty"`
}

// NetNode holds the information that other nodes need to reach a node.
type NetNode struct {
	Number int // index of its /23 subnet in the range
	Name   string
	HostIP netip.Addr
	MTU    int // of the link that HostIP is on
	ID     string
	Holds  netip.Addr `json:",omitzero"`  // the floating IP, while the node holds it
	Key    string     `json:",omitempty"` // WireGuard public key; "" if traffic to the node is not encrypted
	// Datacenter is for templates. Level 3 agents ignore it, so it is not part of Digest.
	Datacenter string `json:",omitempty"`
	// Level 4 agents ignore the location, so it is part of ImpairedDigest.
	Site   string     `json:",omitempty"` // HostIP and Holds are valid only there
	Public netip.Addr `json:",omitzero"`  // Node.PublicAddress
}

// NetService is a service with its current endpoints and routes.
type NetService struct {
	Namespace string
	Name      string
	Number    int  // index of its virtual IP address, see ServiceAddr
	Sticky    bool // session affinity by client
	Endpoints []Endpoint
	Routes    []Route `json:",omitempty"` // ingress routes to the service

	TCP []NetPort `json:",omitempty"` // ingress TCP ports, ascending
	// Others lists the allocations that are not endpoints. It is set only for services that a network policy refers to.
	Others []NetPod `json:",omitempty"`
	// WithRestarting is Endpoints plus the allocations that a voluntary restart has taken out of service, or nil if
	// there are none. It is not used for traffic. Level 3 agents ignore it, so it is not part of Digest.
	WithRestarting []Endpoint `json:",omitempty"`
	// Aliases are not part of Digest either.
	Aliases []NetAliases `json:",omitempty"`
	// Catalog is what only templates and DNS need. It is nil from a level 3 server, and without instances unless the
	// service is headless, belongs to pods or has replica addresses. It is not part of Digest.
	Catalog *NetCatalog `json:",omitempty"`
	// OnDemand is set if the service has a group that Snapshot.OnDemandGroups returns, sleeping or not. The ingress
	// then holds the requests that no endpoint accepts. It is not part of Digest.
	OnDemand bool `json:",omitempty"`
	// NoLocality is set if clients do not prefer the endpoints in their site. It is part of NetCatalog.Digest.
	NoLocality bool `json:",omitempty"`
}

// Endpoint is a ready allocation: it is running, its checks pass, and it is not about to stop. With
// Service.PublishNotReady, it only has to be placed and not about to stop.
type Endpoint struct {
	AllocID string
	Index   int    // of the allocation in its group
	Node    int    // NetNode.Number
	Slot    int    // address slot on its node; 0 if it uses the node's address
	Listen  int    // port at the service's virtual IP address
	Port    int    // port at the endpoint's address
	Weight  int    `json:",omitempty"` // relative share of connections; 0 means 1
	Tags    string `json:",omitempty"` // separated by newlines
	Canary  bool   `json:",omitempty"`

	Details  int `json:",omitempty"` // index into NetCatalog.Details
	HostPort int `json:",omitempty"` // the published port if Slot is set, or that of InstanceDetails.Address

	// Level 4 agents ignore the following fields, so they are part of NetCatalog.Digest, which only servers compute.
	Routes      string `json:",omitempty"` // the routes of ingress blocks that it serves; "" means all, see Serves
	NoUpstreams bool   `json:",omitempty"` // Connect upstreams use other endpoints
	Exports     string `json:",omitempty"` // the regions in its block's export, separated by newlines
	Hostname    string `json:",omitempty"` // in lower case; only in a headless service or a pod's subdomain
	Boot        uint32 `json:",omitempty"` // changes when its node reboots; level 5 agents ignore it too
}

// PodPrefix returns the subnet of a node. Node numbers start at 1.
func PodPrefix(pods netip.Prefix, node int) netip.Prefix {
	return netip.PrefixFrom(offset(pods, node<<PodBits), 32-PodBits)
}

// PodAddr returns the IP address of an allocation.
func PodAddr(pods netip.Prefix, node, slot int) netip.Addr { return offset(pods, node<<PodBits+slot) }

// ServiceAddr returns the virtual IP address of a service. Service numbers start at 1.
func ServiceAddr(pods netip.Prefix, number int) netip.Addr {
	return offset(pods, 1<<(32-pods.Bits())-1<<16+number)
}

// MaxNodeNumber returns how many node subnets fit into a range in addition to the service addresses.
func MaxNodeNumber(pods netip.Prefix) int { return (1<<(32-pods.Bits())-1<<16)>>PodBits - 1 }

// CheckPodRange returns an error if pods is not a valid range for the pod network.
func CheckPodRange(pods netip.Prefix) error {
	switch {
	case !pods.Addr().Is4():
		return fmt.Errorf("the pod network's range %s is not an IPv4 network, such as %s", pods, DefaultPodRange)
	case pods != pods.Masked():
		return fmt.Errorf("the pod network's range %s has host bits set; use %s", pods, pods.Masked())
	case pods.Bits() > 15 || pods.Bits() < 8:
		return fmt.Errorf("the pod network's range %s is a /%d; use a size between /8 and /15, such as %s", pods,
			pods.Bits(),
			DefaultPodRange)
	}
	return nil
}

func offset(pods netip.Prefix, by int) netip.Addr {
	a := pods.Addr().As4()
	binary.BigEndian.PutUint32(a[:], binary.BigEndian.Uint32(a[:])+uint32(by))
	return netip.AddrFrom4(a)
}

// NetUpdate is an incremental update of a NetTable. It replaces whole services and nodes.
type NetUpdate struct {
	Index        uint64 // Raft index of the source snapshot
	Generation   uint64 // restore generation of that snapshot
	Whole        bool   `json:",omitempty"` // the update replaces the entire table
	Range        netip.Prefix
	Nodes        []NetNode    `json:",omitempty"` // sorted by Number
	Services     []NetService `json:",omitempty"` // sorted by Namespace and Name
	GoneNodes    []int        `json:",omitempty"` // sorted
	GoneServices []ServiceKey `json:",omitempty"` // sorted
	Digest       uint64       // NetTable.Digest after the update

	RestartDigest uint64          `json:",omitempty"` // NetTable.RestartDigest after the update
	Owners        *HostOwners     `json:",omitempty"` // nil means unchanged
	Settings      NetworkSettings `json:",omitzero"`  // set in every update
	Ingress       *IngressConfig  `json:",omitempty"` // set in every update

	Impaired  map[int]Impairment `json:",omitempty"` // set in every update
	Isolation *NetIsolation      `json:",omitempty"` // nil means unchanged
	Relays    map[string]int     `json:",omitempty"` // set in every update

	ImpairedDigest uint64 `json:",omitempty"` // NetTable.ImpairedDigest after the update

	Regions *NetRegions `json:",omitempty"` // nil means unchanged
	Access  []NetAccess `json:",omitempty"` // set in every update

	// JobIsolation replaces parts of the table's Isolation, for a node that asks for that. It is sorted by job.
	JobIsolation []JobIsolation `json:",omitempty"`
}

// ServiceKey identifies a service.
type ServiceKey struct{ Namespace, Name string }

// Compare orders services by namespace and name.
func (k ServiceKey) Compare(o ServiceKey) int {
	return cmp.Or(strings.Compare(k.Namespace, o.Namespace), strings.Compare(k.Name, o.Name))
}

// Key returns the service's namespace and name.
func (s *NetService) Key() ServiceKey { return ServiceKey{s.Namespace, s.Name} }

// With returns a new table with the update applied. It returns false if the result does not match the server's digest,
// in which case the caller must request the whole table.
func (t *NetTable) With(u *NetUpdate) (*NetTable, bool) {
	if t == nil || u.Whole {
		t = &NetTable{}
	}
	next := &NetTable{Index: u.Index, Range: u.Range, Digest: t.Digest, Owners: cmp.Or(u.Owners, t.Owners)}
	next.Settings, next.Ingress, next.Impaired = u.Settings, u.Ingress, u.Impaired
	next.Isolation, next.Relays = cmp.Or(u.Isolation, t.Isolation).With(u.JobIsolation), u.Relays
	next.Regions, next.Access = cmp.Or(u.Regions, t.Regions), u.Access
	next.Nodes = mergeRows(t.Nodes, u.Nodes, u.GoneNodes, func(n *NetNode) int { return n.Number }, cmp.Compare, next,
		(*NetNode).hash)
	next.Services = mergeRows(t.Services, u.Services, u.GoneServices, (*NetService).Key, ServiceKey.Compare, next,
		(*NetService).Digest)
	return next, next.Digest == u.Digest
}

// mergeRows merges the sorted changed and removed rows into old, and updates the digest of t.
func mergeRows[R, K any](old, changed []R, removedKeys []K, key func(*R) K, compare func(K, K) int, t *NetTable,
	hash func(*R) uint64,
) []R {
	if len(changed) == 0 && len(removedKeys) == 0 {
		return old
	}
	out := make([]R, 0, len(old)+len(changed))
	for i := range old {
		k := key(&old[i])
		for len(changed) > 0 && compare(key(&changed[0]), k) < 0 {
			t.Digest += hash(&changed[0])
			out, changed = append(out, changed[0]), changed[1:]
		}
		_, removed := slices.BinarySearchFunc(removedKeys, k, compare)
		if replaced := len(changed) > 0 && compare(key(&changed[0]), k) == 0; replaced || removed {
			t.Digest -= hash(&old[i])
			continue
		}
		out = append(out, old[i])
	}
	for i := range changed {
		t.Digest += hash(&changed[i])
	}
	return append(out, changed...)
}

// Without returns the table without the endpoints on the given nodes.
func (t *NetTable) Without(nodes []int) *NetTable {
	if len(nodes) == 0 || t == nil {
		return t
	}
	out := *t
	out.Services = slices.Clone(t.Services)
	for i := range out.Services {
		v := &out.Services[i]
		dead := func(e Endpoint) bool { return slices.Contains(nodes, e.Node) }
		if slices.ContainsFunc(v.Endpoints, dead) {
			v.Endpoints = slices.DeleteFunc(slices.Clone(v.Endpoints), dead)
		}
		if c := v.Catalog; c != nil && slices.ContainsFunc(c.Unready, dead) {
			unready := slices.DeleteFunc(slices.Clone(c.Unready), dead)
			v.Catalog = new(*c)
			v.Catalog.Unready, v.Catalog.Digest = unready, c.Digest-uint64(len(unready))-1
		}
	}
	return &out
}

// Node returns the node with the given number, or nil.
func (t *NetTable) Node(number int) *NetNode {
	i, found := slices.BinarySearchFunc(t.Nodes, number, func(n NetNode, number int) int { return n.Number - number })
	if !found {
		return nil
	}
	return &t.Nodes[i]
}

// Service returns the service with the given key, or nil.
func (t *NetTable) Service(k ServiceKey) *NetService {
	order := func(s NetService, k ServiceKey) int { return s.Key().Compare(k) }
	i, found := slices.BinarySearchFunc(t.Services, k, order)
	if !found {
		return nil
	}
	return &t.Services[i]
}

// hasher computes the digest of a row.
type hasher struct{ xxhash.Digest }

func newHasher() *hasher {
	s := new(hasher)
	s.Reset()
	return s
}

func (h *hasher) texts(texts ...string) {
	h.numbers(len(texts))
	for _, text := range texts {
		h.numbers(len(text))
		_, _ = h.WriteString(text) // never fails
	}
}

func (h *hasher) numbers(numbers ...int) {
	var b [8]byte
	for _, n := range numbers {
		binary.LittleEndian.PutUint64(b[:], uint64(n))
		_, _ = h.Write(b[:]) // never fails
	}
}

func (n *NetNode) hash() uint64 {
	s := newHasher()
	s.texts(n.ID, n.Name, n.HostIP.String(), n.Holds.String(), n.Key)
	s.numbers(n.Number, n.MTU)
	return s.Sum64()
}

// Digest returns a hash of the fields that level 3 agents know.
func (v *NetService) Digest() uint64 {
	s := newHasher()
	s.texts(v.Namespace, v.Name)
	s.numbers(v.Number, len(v.Endpoints))
	if v.Sticky {
		s.numbers(1)
	}
	for i := range v.Endpoints {
		e := &v.Endpoints[i]
		s.texts(e.AllocID, e.Tags)
		s.numbers(e.Index, e.Node, e.Slot, e.Listen, e.Port, e.Weight)
		if e.Canary {
			s.numbers(1)
		}
	}
	for _, p := range v.TCP {
		s.numbers(p.Port, p.Listen)
	}
	for _, p := range v.Others {
		s.numbers(p.Node, p.Slot)
	}
	if len(v.Routes) > 0 {
		_ = json.NewEncoder(s).Encode(level3Routes(v.Routes)) // never fails
	}
	return s.Sum64()
}

// RestartDigest returns a hash of the fields that Digest omits. It is 0 if they are empty.
func (v *NetService) RestartDigest() uint64 {
	sum := aliasDigest(v.Key(), v.Aliases) + v.level4MiddlewaresDigest()
	if v.Catalog != nil {
		sum += v.Catalog.Digest
	}
	if v.OnDemand {
		sum += xxhash.Sum64String("on demand\x00" + v.Namespace + "\x00" + v.Name)
	}
	if len(v.WithRestarting) > 0 {
		sum += (&NetService{Namespace: v.Namespace, Name: v.Name, Endpoints: v.WithRestarting}).Digest()
	}
	return sum
}

// RestartDigest returns a hash of the fields that Digest omits because level 3 agents ignore them. It is the sum of all
// services' RestartDigest and the digests of Owners, Settings, Ingress and the nodes' datacenters.
func (t *NetTable) RestartDigest() (sum uint64) {
	sum = t.Settings.digest() + ingressDigest(t.Ingress)
	if t.Owners != nil {
		sum += t.Owners.Digest
	}
	for i := range t.Services {
		sum += t.Services[i].RestartDigest()
	}
	for i := range t.Nodes {
		if n := &t.Nodes[i]; n.Datacenter != "" {
			sum += xxhash.Sum64String(n.Datacenter) * uint64(2*n.Number+1)
		}
	}
	return sum
}

// Equal reports whether two services are the same in every respect.
func (v *NetService) Equal(o *NetService) bool {
	return v.Digest() == o.Digest() && v.RestartDigest() == o.RestartDigest() &&
		slices.EqualFunc(v.Routes, o.Routes, func(a, b Route) bool { return slices.Equal(a.Domains, b.Domains) })
}

// NetService returns the NetTable entry of a service, given the result of Lent. ok is false if the service is not
// discoverable. Routes that other services' tags define for it are omitted, see Routing.NetService.
func (s *Snapshot) NetService(row *ServiceName, lent Lent) (v NetService, ok bool) {
	v, _, ok = s.Routing(lent, nil).NetService(row)
	return v, ok
}

// NetService implements Snapshot.NetService. others holds the routes that the service's tags define for other services
// in the namespace, by name. It is nil unless a router refers to another service, whether or not that exists.
func (r *Routing) NetService(row *ServiceName) (v NetService, others map[string][]Route, ok bool) {
	s := r.snap
	v = NetService{Namespace: row.Namespace, Name: row.Name, Number: row.Number}
	offers := s.Offers(row.Namespace, row.Name)
	catalog, selectors := catalogBuilder{snap: s, headless: s.isHeadless(row, offers)}, s.selectors(row, offers)
	catalog.addPodPorts(row)
	for i := range offers {
		o := &offers[i]
		v.Sticky = v.Sticky || o.Service.Sticky
		ready := s.published(o)
		listed := ready || s.restarting(o)
		if !listed && !s.registered(o) {
			continue
		}
		e := o.endpoint(s.Node(o.NodeID))
		e.Tags, e.Routes, e.NoUpstreams = selectors[i].Tags, selectors[i].Routes, selectors[i].NoUpstreams
		e.Canary, e.Exports = o.Canary, s.exportsOf(o)
		catalog.add(o, &e)
		if !listed {
			continue
		}
		if !ready && v.WithRestarting == nil {
			v.WithRestarting = slices.Clone(v.Endpoints)
		}
		if ready {
			v.Endpoints = append(v.Endpoints, e)
		}
		if !ready || v.WithRestarting != nil {
			v.WithRestarting = append(v.WithRestarting, e)
		}
	}
	v.Aliases = s.netAliases(row, offers)
	catalog.addStopping(offers)
	catalog.addReplicas(v.Aliases)
	v.Catalog, v.NoLocality = catalog.finish(v.Key()), catalog.noLocality
	v.TCP = r.effectivePorts(row, offers)
	v.OnDemand = len(s.OnDemandGroups(v.Key())) > 0
	if !s.ingressDenied(v.Key(), offers) {
		v.Routes, others = r.routes(row, offers).split()
	}
	return v, others, row.Number > 0 && (len(offers) > 0 || s.serviceDefined(row))
}

// NetNode returns the NetTable entry of a node. ok is false if the node is not part of the pod network.
func (n *Node) NetNode() (v NetNode, ok bool) {
	ip, err := netip.ParseAddr(n.HostIP)
	v = NetNode{Number: n.Number, Name: n.Name, HostIP: ip, MTU: n.MTU, ID: n.ID, Key: n.NetKey}
	v.Datacenter, v.Site = n.Datacenter, n.Site
	v.Public, _ = netip.ParseAddr(n.PublicAddress) // the zero value for an outbound-only node
	return v, n.Number > 0 && err == nil && !n.Removed()
}

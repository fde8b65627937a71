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

// The pod network: every node has a /23 of the cluster's range, and every allocation with an address of its own one of
// its 510 slots. The last /16 of the range holds the addresses of services.
const (
	DefaultPodRange = "10.64.0.0/10"
	// PodBits are those of an address that say which pod of its node it is.
	PodBits = 9
	// MaxSlot is the last slot of a node: the first and the last address of its prefix stay free.
	MaxSlot = 1<<PodBits - 2
	// ResolverAddr is where each node answers names, at port 53. It is link-local: the same everywhere, no packet to it
	// leaves the node, and none needs translation. Clouds, Calico and Kubernetes have others of these.
	ResolverAddr = "169.254.53.53"

	netKeyBytes = 32 // of a Node.NetKey
)

// NetTable is what every node knows of the network: which service is where. It follows from a snapshot and is never
// stored there.
type NetTable struct {
	Index    uint64       // Raft index of the snapshot
	Range    netip.Prefix // of the addresses of pods and services
	Nodes    []NetNode    // by Number; also those that seem dead, since who leaves the table is cut off
	Services []NetService // by Namespace and Name
	Digest   uint64       // the same for equal nodes and services; With keeps it
	// Owners says which namespaces get the requests for a host. Agents of level 3 do not know it.
	Owners *HostOwners `json:",omitempty"`
	// Settings are unknown to agents of level 3, too.
	Settings NetworkSettings `json:",omitzero"`
}

// NetNode is a node as others reach it.
type NetNode struct {
	Number int // which /23 of the range is its own
	Name   string
	HostIP netip.Addr
	MTU    int // of the link that HostIP is on
	ID     string
	Holds  netip.Addr `json:",omitzero"`  // the address that it shares with others, while it answers there
	Key    string     `json:",omitempty"` // by which others encrypt what they send to its pods; "" where they do not
}

// NetService is a service and what is behind it now.
type NetService struct {
	Namespace string
	Name      string
	Number    int  // which address of the services is its own
	Sticky    bool // a client meets the same endpoint again
	Endpoints []Endpoint
	Routes    []Route `json:",omitempty"` // that lead here from outside

	TCP []NetPort `json:",omitempty"` // that lead here, ascending
	// its allocations that are no endpoints; only of services that a Network.AllowFrom names
	Others []NetPod `json:",omitempty"`
	// WithRestarting is Endpoints plus the allocations that a voluntary restart has taken out of service, and nil if
	// there are none. It gets no traffic. Agents of level 3 do not know it, so it is not part of Digest.
	WithRestarting []Endpoint `json:",omitempty"`
	// Aliases are not part of Digest either.
	Aliases []NetAliases `json:",omitempty"`
}

// Endpoint is one allocation that serves: it runs, its checks pass, and it is not about to stop.
type Endpoint struct {
	AllocID string
	Index   int    // of the allocation in its group
	Node    int    // NetNode.Number
	Slot    int    // of the allocation on its node; 0: it has no address of its own, and serves at the node's
	Listen  int    // the port of the service's address that leads here
	Port    int    // the port at the endpoint's own address
	Weight  int    `json:",omitempty"` // its share of the connections; 0 is 1
	Tags    string `json:",omitempty"` // one a line
	Canary  bool   `json:",omitempty"`
}

// PodPrefix is the part of the range that a node gives its allocations. Numbers begin with 1.
func PodPrefix(pods netip.Prefix, node int) netip.Prefix {
	return netip.PrefixFrom(offset(pods, node<<PodBits), 32-PodBits)
}

// PodAddr is the address of an allocation.
func PodAddr(pods netip.Prefix, node, slot int) netip.Addr { return offset(pods, node<<PodBits+slot) }

// ServiceAddr is the address of a service. Numbers begin with 1.
func ServiceAddr(pods netip.Prefix, number int) netip.Addr {
	return offset(pods, 1<<(32-pods.Bits())-1<<16+number)
}

// MaxNodeNumber is how many nodes a range has room for beside its services.
func MaxNodeNumber(pods netip.Prefix) int { return (1<<(32-pods.Bits())-1<<16)>>PodBits - 1 }

// CheckPodRange says what is wrong with a range.
func CheckPodRange(pods netip.Prefix) error {
	switch {
	case !pods.Addr().Is4():
		return fmt.Errorf("the pod network's range %s is not an IPv4 network, such as %s", pods, DefaultPodRange)
	case pods != pods.Masked():
		return fmt.Errorf("the pod network's range %s has host bits set: write %s", pods, pods.Masked())
	case pods.Bits() > 15 || pods.Bits() < 8:
		return fmt.Errorf("the pod network's range %s is a /%d: take a /8 to a /15, such as %s", pods, pods.Bits(),
			DefaultPodRange)
	}
	return nil
}

func offset(pods netip.Prefix, by int) netip.Addr {
	a := pods.Addr().As4()
	binary.BigEndian.PutUint32(a[:], binary.BigEndian.Uint32(a[:])+uint32(by))
	return netip.AddrFrom4(a)
}

// NetUpdate is what has changed in a NetTable: services and nodes whole, never a part of one.
type NetUpdate struct {
	Index        uint64 // Raft index of the snapshot that it follows from
	Generation   uint64 // restore generation of that
	Whole        bool   `json:",omitempty"` // it has everything: forget what you know
	Range        netip.Prefix
	Nodes        []NetNode    `json:",omitempty"` // by Number
	Services     []NetService `json:",omitempty"` // by Namespace and Name
	GoneNodes    []int        `json:",omitempty"` // ascending
	GoneServices []ServiceKey `json:",omitempty"` // in order
	Digest       uint64       // of the table with this in it

	RestartDigest uint64          `json:",omitempty"` // the same for NetTable.RestartDigest
	Owners        *HostOwners     `json:",omitempty"` // nil: as before
	Settings      NetworkSettings `json:",omitzero"`  // in every update
}

// ServiceKey names a service.
type ServiceKey struct{ Namespace, Name string }

// Compare orders services as tables have them.
func (k ServiceKey) Compare(o ServiceKey) int {
	return cmp.Or(strings.Compare(k.Namespace, o.Namespace), strings.Compare(k.Name, o.Name))
}

// Key is the service's name.
func (s *NetService) Key() ServiceKey { return ServiceKey{s.Namespace, s.Name} }

// With is the table with what has changed. It is false when the result is not what its server has: then ask for
// everything. The table itself stays as it is.
func (t *NetTable) With(u *NetUpdate) (*NetTable, bool) {
	if t == nil || u.Whole {
		t = &NetTable{}
	}
	next := &NetTable{Index: u.Index, Range: u.Range, Digest: t.Digest, Owners: cmp.Or(u.Owners, t.Owners)}
	next.Settings = u.Settings
	next.Nodes = merge(t.Nodes, u.Nodes, u.GoneNodes, func(n *NetNode) int { return n.Number }, cmp.Compare, next,
		(*NetNode).hash)
	next.Services = merge(t.Services, u.Services, u.GoneServices, (*NetService).Key, ServiceKey.Compare, next,
		(*NetService).Digest)
	return next, next.Digest == u.Digest
}

// merge puts changed rows in the place of old ones and takes others out, all in order, and keeps the table's digest.
func merge[R, K any](old, changed []R, gone []K, key func(*R) K, compare func(K, K) int, t *NetTable,
	hash func(*R) uint64,
) []R {
	if len(changed) == 0 && len(gone) == 0 {
		return old
	}
	out := make([]R, 0, len(old)+len(changed))
	for i := range old {
		k := key(&old[i])
		for len(changed) > 0 && compare(key(&changed[0]), k) < 0 {
			t.Digest += hash(&changed[0])
			out, changed = append(out, changed[0]), changed[1:]
		}
		_, removed := slices.BinarySearchFunc(gone, k, compare)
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

// Without is the table without what runs on some nodes.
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
	}
	return &out
}

// Node is the node of a number; nil when there is none.
func (t *NetTable) Node(number int) *NetNode {
	i, found := slices.BinarySearchFunc(t.Nodes, number, func(n NetNode, number int) int { return n.Number - number })
	if !found {
		return nil
	}
	return &t.Nodes[i]
}

// Service is the service of a name; nil when there is none.
func (t *NetTable) Service(k ServiceKey) *NetService {
	order := func(s NetService, k ServiceKey) int { return s.Key().Compare(k) }
	i, found := slices.BinarySearchFunc(t.Services, k, order)
	if !found {
		return nil
	}
	return &t.Services[i]
}

// sum adds up what a row says.
type sum struct{ xxhash.Digest }

func newSum() *sum {
	s := new(sum)
	s.Reset()
	return s
}

func (s *sum) texts(texts ...string) {
	s.numbers(len(texts))
	for _, text := range texts {
		s.numbers(len(text))
		_, _ = s.WriteString(text) // never fails
	}
}

func (s *sum) numbers(numbers ...int) {
	var b [8]byte
	for _, n := range numbers {
		binary.LittleEndian.PutUint64(b[:], uint64(n))
		_, _ = s.Write(b[:]) // never fails
	}
}

func (n *NetNode) hash() uint64 {
	s := newSum()
	s.texts(n.ID, n.Name, n.HostIP.String(), n.Holds.String(), n.Key)
	s.numbers(n.Number, n.MTU)
	return s.Sum64()
}

// Digest is the same for equal services.
func (v *NetService) Digest() uint64 {
	s := newSum()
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
		_ = json.NewEncoder(s).Encode(v.Routes) // never fails
	}
	return s.Sum64()
}

// RestartDigest covers WithRestarting and Aliases, which Digest leaves out. It is 0 if both are empty.
func (v *NetService) RestartDigest() uint64 {
	sum := aliasDigest(v.Key(), v.Aliases)
	if len(v.WithRestarting) > 0 {
		sum += (&NetService{Namespace: v.Namespace, Name: v.Name, Endpoints: v.WithRestarting}).Digest()
	}
	return sum
}

// RestartDigest covers what agents of level 3 do not know, and Digest therefore leaves out: it is the sum of that of
// all services, and of the digests of Owners and Settings.
func (t *NetTable) RestartDigest() (sum uint64) {
	sum = t.Settings.digest()
	if t.Owners != nil {
		sum += t.Owners.Digest
	}
	for i := range t.Services {
		sum += t.Services[i].RestartDigest()
	}
	return sum
}

// Equal reports whether two services are the same in every respect.
func (v *NetService) Equal(o *NetService) bool {
	return v.Digest() == o.Digest() && v.RestartDigest() == o.RestartDigest()
}

// NetService is a service as every node knows it; ok is false for one that is not to be found. lent is what Lent says.
// Routes that the tags of other services have to it are left out: see Routing.NetService.
func (s *Snapshot) NetService(row *ServiceName, lent Lent) (v NetService, ok bool) {
	v, _, ok = s.Routing(lent, nil).NetService(row)
	return v, ok
}

// NetService is Snapshot.NetService. others are the routes that its tags have to other services of the namespace, by
// their names. It is nil unless a router names such a service, whether that exists or not.
func (r *Routing) NetService(row *ServiceName) (v NetService, others map[string][]Route, ok bool) {
	s := r.snap
	v = NetService{Namespace: row.Namespace, Name: row.Name, Number: row.Number}
	offers := s.Offers(row.Namespace, row.Name)
	for i := range offers {
		o := &offers[i]
		v.Sticky = v.Sticky || o.Service.Sticky
		ready := o.Why == ""
		if !ready && !s.restarting(o) {
			continue
		}
		e := o.endpoint(s.Node(o.NodeID))
		e.Tags = strings.Join(s.tagsOf(o), "\n")
		e.Canary = o.Canary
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
	v.TCP = s.nodePorts(offers)
	if !closed(offers) {
		v.Routes, others = r.routes(row, offers).split()
	}
	return v, others, row.Number > 0 && (len(offers) > 0 || s.wanted(row))
}

// NetNode is a node as others reach it; ok is false for one without a part of the pod network's range.
func (n *Node) NetNode() (v NetNode, ok bool) {
	ip, err := netip.ParseAddr(n.HostIP)
	v = NetNode{Number: n.Number, Name: n.Name, HostIP: ip, MTU: n.MTU, ID: n.ID, Key: n.NetKey}
	return v, n.Number > 0 && err == nil && !n.Removed()
}

package nettable

import (
	"bytes"
	"compress/flate"
	"encoding/json"
	"hash/fnv"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

const (
	// A change is told at once. Those that follow gather: for netGather, or longer where many nodes are to be told.
	netGather        = 100 * time.Millisecond
	netGatherPerNode = 200 * time.Microsecond
	// netGone is how many changes are remembered of what is gone. Who has not asked since gets everything.
	netGone = 10_000
)

// Table is what all nodes are to know of the network, as it follows from this server's state.
type Table struct {
	mu       sync.Mutex
	changed  chan struct{}                     // closed at the next change
	answers  map[uint64]func() ([]byte, error) // to those who know the table of an index: written once for all
	table    *state.NetTable
	restarts uint64                      // the table's RestartDigest
	restore  uint64                      // generation of the snapshot that it follows from
	floor    uint64                      // what went up to here may be forgotten
	size     int                         // nodes to be told
	services map[state.ServiceKey]uint64 // index at which each may last have changed, or went
	nodes    map[int]uint64
	jobs     map[state.JobKey][]state.ServiceKey // that offer something
	numbers  map[string]int                      // of nodes, by ID
	callers  netCallers
	lent     netLent
	routers  netRouters
	ownersAt uint64                // index at which the owners of host names may last have changed
	holders  map[string]netip.Addr // of addresses that nodes share, by node ID
}

func NewNetTable() *Table {
	n := &Table{changed: make(chan struct{})}
	n.reset(0, 0)
	return n
}

// reset forgets everything: what follows is told whole.
func (n *Table) reset(index, restore uint64) {
	n.table = &state.NetTable{}
	n.restore = restore
	n.floor = index
	n.restarts, n.routers = 0, netRouters{}
	n.services = map[state.ServiceKey]uint64{}
	n.nodes = map[int]uint64{}
	n.jobs = nil
	n.numbers = map[string]int{}
	n.callers = newNetCallers()
	n.answers = map[uint64]func() ([]byte, error){}
	n.holders = nil
	n.lent = netLent{tags: map[state.JobKey][]string{}}
}

// Current is the table, and what is closed when it changes.
func (n *Table) Current() (*state.NetTable, <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.table, n.changed
}

// Update brings the table to a snapshot, and wakes who waits if it changed.
func (n *Table) Update(snap *state.Snapshot) (changed bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if snap.Generation() != n.restore || n.table.Index < snap.DirtyFloor() {
		n.reset(snap.Index(), snap.Generation())
	}
	u := &state.NetUpdate{Index: snap.Index(), Range: snap.PodRange()}
	was := n.table
	u.Settings = snap.NetworkSettings()
	if u.Range.IsValid() {
		n.followNodes(snap, u)
		n.followServices(snap, u)
		n.followOwners(snap, u)
	}
	n.table, _ = n.table.With(u)
	n.size = snap.NodeCount()
	restarts := n.restarts
	if len(u.Services) > 0 || len(u.GoneServices) > 0 || u.Owners != nil || u.Settings != was.Settings {
		n.restarts = n.table.RestartDigest()
	}
	if n.table.Digest == was.Digest && n.table.Range == was.Range && n.restarts == restarts {
		return false
	}
	n.answers = map[uint64]func() ([]byte, error){}
	n.forget()
	close(n.changed)
	n.changed = make(chan struct{})
	return true
}

// dirtyNodes are those that may have changed since the table was made. One that dies may change another: see
// state.Snapshot.Holders.
func (n *Table) dirtyNodes(snap *state.Snapshot) map[string]bool {
	dirty, shares := map[string]bool{}, false
	for id := range snap.NodesDirtySince(n.table.Index) {
		row := snap.Node(id)
		dirty[id] = true
		shares = shares || n.holders[id].IsValid() || row != nil && row.Attributes[state.AttrShared] != ""
	}
	if !shares { // finding the holders reads every node
		return dirty
	}
	was := n.holders
	n.holders = snap.Holders()
	for _, holders := range []map[string]netip.Addr{was, n.holders} {
		for id := range holders {
			if was[id] != n.holders[id] {
				dirty[id] = true
			}
		}
	}
	return dirty
}

func (n *Table) followNodes(snap *state.Snapshot, u *state.NetUpdate) {
	for id := range n.dirtyNodes(snap) {
		var now state.NetNode
		there := false
		if row := snap.Node(id); row != nil {
			now, there = row.NetNode()
			now.Holds = n.holders[id]
		}
		was, known := n.numbers[id]
		if known && (!there || was != now.Number) {
			u.GoneNodes = append(u.GoneNodes, was)
			delete(n.numbers, id)
		}
		if old := n.table.Node(was); there && (!known || old == nil || *old != now) {
			n.numbers[id] = now.Number
			u.Nodes = append(u.Nodes, now)
		}
	}
	slices.SortFunc(u.Nodes, func(a, b state.NetNode) int { return a.Number - b.Number })
	u.Nodes = slices.Compact(u.Nodes)
	slices.Sort(u.GoneNodes)
	for _, node := range u.Nodes {
		n.nodes[node.Number] = u.Index
	}
	for _, number := range u.GoneNodes {
		n.nodes[number] = u.Index
	}
}

// dirtyServices are those that may have changed since the table was made.
func (n *Table) dirtyServices(snap *state.Snapshot) map[state.ServiceKey]bool {
	dirty := map[state.ServiceKey]bool{}
	if n.jobs == nil || snap.ServiceNamesIndex() > n.table.Index {
		was := n.jobs
		n.jobs = map[state.JobKey][]state.ServiceKey{}
		for row := range snap.ServiceNames("*", "") {
			for _, id := range row.Jobs {
				k := state.JobKey{Namespace: row.Namespace, ID: id}
				n.jobs[k] = append(n.jobs[k], state.ServiceKey{Namespace: row.Namespace, Name: row.Name})
			}
		}
		for job, services := range was {
			for _, k := range services {
				if !slices.Contains(n.jobs[job], k) {
					dirty[k] = true
				}
			}
		}
	}
	for job := range snap.JobsDirtySince(n.table.Index) {
		n.lent.follow(snap, job)
		for _, k := range n.callers.follow(snap, job) {
			dirty[k] = true
		}
		for _, k := range n.jobs[job] {
			dirty[k] = true
		}
	}
	for _, k := range n.lent.settle(snap, n.table) {
		dirty[k] = true
	}
	return dirty
}

func (n *Table) followServices(snap *state.Snapshot, u *state.NetUpdate) {
	dirty := n.dirtyServices(snap)
	derived := n.routers.derive(snap, n.lent.all, dirty)
	for _, k := range slices.SortedFunc(maps.Keys(dirty), state.ServiceKey.Compare) {
		now, there := derived[k]
		if there && n.callers.named[k] > 0 {
			now.Others = snap.Others(now)
		}
		old := n.table.Service(k)
		switch {
		case there && (old == nil || !old.Equal(now)):
			u.Services = append(u.Services, *now)
		case !there && old != nil:
			u.GoneServices = append(u.GoneServices, k)
		case old == nil:
			continue
		}
		n.services[k] = u.Index // also if it is as before: other servers may have told of what was in between
	}
}

// forget drops the memory of what is gone when there is much of it.
func (n *Table) forget() {
	if len(n.services)+len(n.nodes) <= len(n.table.Services)+len(n.table.Nodes)+netGone {
		return
	}
	maps.DeleteFunc(n.services, func(k state.ServiceKey, _ uint64) bool { return n.table.Service(k) == nil })
	maps.DeleteFunc(n.nodes, func(number int, _ uint64) bool { return n.table.Node(number) == nil })
	n.floor = n.table.Index
}

// since is what has changed after an index of a generation.
func (n *Table) since(index, restore uint64) *state.NetUpdate {
	u := &state.NetUpdate{Index: n.table.Index, Generation: n.restore, Range: n.table.Range, Digest: n.table.Digest}
	u.RestartDigest, u.Settings = n.restarts, n.table.Settings
	if index == 0 || index < n.floor || restore != n.restore {
		u.Whole = true
		u.Nodes = n.table.Nodes
		u.Services = n.table.Services
		u.Owners = n.table.Owners
		return u
	}
	if n.ownersAt > index {
		u.Owners = n.table.Owners
	}
	for number, at := range n.nodes {
		node := n.table.Node(number)
		if at <= index {
			continue
		} else if node != nil {
			u.Nodes = append(u.Nodes, *node)
		} else {
			u.GoneNodes = append(u.GoneNodes, number)
		}
	}
	for k, at := range n.services {
		v := n.table.Service(k)
		if at <= index {
			continue
		} else if v != nil {
			u.Services = append(u.Services, *v)
		} else {
			u.GoneServices = append(u.GoneServices, k)
		}
	}
	slices.SortFunc(u.Nodes, func(a, b state.NetNode) int { return a.Number - b.Number })
	slices.SortFunc(u.Services, func(a, b state.NetService) int { return a.Key().Compare(b.Key()) })
	slices.Sort(u.GoneNodes)
	slices.SortFunc(u.GoneServices, state.ServiceKey.Compare)
	return u
}

// Poll is how a node is told what it does not know; nil while there is nothing, and then changed is closed when there
// may be.
func (n *Table) Poll(req *api.NetworkRequest) (answer func() ([]byte, error), changed <-chan struct{}, nodes int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	since := req.Since
	current := req.Digest == n.table.Digest && (req.RestartDigest == nil || *req.RestartDigest == n.restarts)
	switch {
	case n.table.Index == 0:
		return nil, n.changed, 0
	case req.Generation != n.restore:
		since = 0
	case since > n.table.Index, since > 0 && current:
		return nil, n.changed, 0
	}
	if n.answers[since] == nil {
		u := n.since(since, n.restore)
		n.answers[since] = sync.OnceValues(func() ([]byte, error) { return encodeNet(u) })
	}
	return n.answers[since], nil, n.size
}

func encodeNet(u *state.NetUpdate) ([]byte, error) {
	var out bytes.Buffer
	z, err := flate.NewWriter(&out, flate.BestSpeed)
	if err != nil {
		return nil, err
	}
	if err := json.NewEncoder(z).Encode(u); err != nil {
		return nil, err
	}
	err = z.Close()
	return out.Bytes(), err
}

// StaggerDelay is when a node is told of a change that all are told of: this server must hear its peers meanwhile.
func StaggerDelay(nodeID string, nodes int) time.Duration {
	const atOnce = 250
	if nodes <= atOnce {
		return 0
	}
	h := fnv.New32a()
	_, _ = h.Write([]byte(nodeID)) // never fails
	return time.Duration(int(h.Sum32())%nodes) * netGatherPerNode / 2
}

// BatchDelay returns how long to collect further changes after a change in a cluster of the given size.
func BatchDelay(nodes int) time.Duration {
	return max(netGather, time.Duration(nodes)*netGatherPerNode)
}

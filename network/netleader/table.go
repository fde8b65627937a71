package netleader

import (
	"bytes"
	"compress/flate"
	"encoding/json"
	"hash/fnv"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/netview"
)

const (
	// The first change is sent immediately. Later ones are batched for minBatchDelay, or longer in a large cluster.
	minBatchDelay     = 100 * time.Millisecond
	batchDelayPerNode = 200 * time.Microsecond
	// maxTombstones is how many deletions are remembered. A node that has missed older ones receives the full table.
	maxTombstones = 10_000
	// maxFullAge limits the reuse of an encoded full table. A node refuses its index if another server has sent a
	// later change, which may have been undone before this one noticed it.
	maxFullAge = 5 * time.Second
)

// Table maintains the network table that all nodes need, derived from this server's state. It is safe for concurrent
// use.
type Table struct {
	mu            sync.Mutex
	changed       chan struct{}                          // closed at the next change
	responses     map[responseKey]func() ([]byte, error) // encoded updates, shared between nodes
	fullAt        time.Time                              // when the full table was last dropped from responses
	table         *state.NetTable
	restartDigest uint64                      // the table's RestartDigest
	generation    uint64                      // restore generation of the source snapshot
	floor         uint64                      // deletions up to this index may be forgotten
	size          int                         // number of nodes in the cluster
	services      map[state.ServiceKey]uint64 // index of each service's last possible change or deletion
	nodes         map[int]uint64
	providers     providerIndex
	numbers       map[string]int // node numbers by node ID
	callers       callerIndex
	middlewares   sharedMiddlewares
	routers       *routerIndex
	stopped       stoppedIndex
	ownersAt      uint64                // index of the last possible change to host name owners
	holders       map[string]netip.Addr // floating IPs by the ID of the node that holds them

	impairedDigest uint64 // the table's ImpairedDigest
	isolation      isolationIndex

	regions   regionIndex
	regionsAt uint64 // index of the last possible change to the table's Regions
}

// responseKey holds what an update depends on. It is zero for the full table.
type responseKey struct {
	since        uint64
	jobIsolation bool // see api.NetworkRequest
}

// New returns an empty Table.
func New() *Table {
	t := &Table{changed: make(chan struct{})}
	t.reset(0, 0)
	return t
}

// reset clears the table, so that every node receives a full update.
func (t *Table) reset(index, generation uint64) {
	t.table = &state.NetTable{}
	t.generation = generation
	t.floor = index
	t.restartDigest, t.routers = t.table.RestartDigest(), newRouterIndex()
	t.services = map[state.ServiceKey]uint64{}
	t.nodes = map[int]uint64{}
	t.providers = providerIndex{}
	t.numbers = map[string]int{}
	t.callers = newCallerIndex()
	t.responses = map[responseKey]func() ([]byte, error){}
	t.stopped = stoppedIndex{routes: map[state.JobKey][]state.StoppedRoute{}}
	t.holders, t.regions, t.isolation = nil, regionIndex{}, isolationIndex{}
	t.middlewares = sharedMiddlewares{tags: map[state.JobKey][]string{}}
}

// Current returns the table and a channel that is closed when it changes.
func (t *Table) Current() (*state.NetTable, <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.table, t.changed
}

// Update brings the table up to date with snap. If the table changed, it wakes the waiters and returns true.
func (t *Table) Update(snap *state.Snapshot) (changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if snap.Generation() != t.generation || t.table.Index < snap.DirtyFloor() {
		t.reset(snap.Index(), snap.Generation())
	}
	u := &state.NetUpdate{Index: snap.Index(), Range: snap.PodRange()}
	previous := t.table
	u.Settings, u.Ingress, u.Relays = snap.NetworkSettings(), snap.IngressConfig(), snap.NetRelays()
	if u.Range.IsValid() {
		t.updateNodes(snap, u)
		t.updateImpaired(snap, u)
		t.updateServices(snap, u)
		t.updateOwners(snap, u)
		t.updateIsolation(snap, u)
		t.updateRegions(snap, u)
		t.updateAccess(snap, u)
	}
	t.table, _ = t.table.With(u)
	t.size = snap.NodeCount()
	restarts := t.restartDigest
	if len(u.Services)+len(u.GoneServices)+len(u.Nodes)+len(u.GoneNodes) > 0 || u.Owners != nil ||
		u.Settings != previous.Settings || u.Ingress != previous.Ingress {
		t.restartDigest = netview.RestartDigest(previous, restarts, t.table)
	}
	impaired := t.impairedDigest
	t.impairedDigest = t.table.ImpairedDigest()
	if t.table.Digest == previous.Digest && t.table.Range == previous.Range && t.restartDigest == restarts &&
		t.impairedDigest == impaired {
		return false
	}
	t.responses = map[responseKey]func() ([]byte, error){}
	t.pruneTombstones()
	close(t.changed)
	t.changed = make(chan struct{})
	return true
}

// Wake wakes the waiters although the table has not changed.
func (t *Table) Wake() {
	t.mu.Lock()
	defer t.mu.Unlock()
	close(t.changed)
	t.changed = make(chan struct{})
}

// dirtyNodes returns the nodes that may have changed since the last update. One node's failure can change another; see
// state.Snapshot.Holders.
func (t *Table) dirtyNodes(snap *state.Snapshot) map[string]bool {
	dirty, hasFloatingIP := map[string]bool{}, false
	for id := range snap.NodesDirtySince(t.table.Index) {
		row := snap.Node(id)
		dirty[id] = true
		hasFloatingIP = hasFloatingIP || t.holders[id].IsValid() || row != nil && row.Attributes[state.AttrShared] != ""
	}
	if !hasFloatingIP { // skip Holders, which reads every node
		return dirty
	}
	previous := t.holders
	t.holders = snap.Holders()
	for _, holders := range []map[string]netip.Addr{previous, t.holders} {
		for id := range holders {
			if previous[id] != t.holders[id] {
				dirty[id] = true
			}
		}
	}
	return dirty
}

func (t *Table) updateNodes(snap *state.Snapshot, u *state.NetUpdate) {
	for id := range t.dirtyNodes(snap) {
		var current state.NetNode
		exists := false
		if row := snap.Node(id); row != nil {
			current, exists = row.NetNode()
			current.Holds = t.holders[id]
		}
		previous, known := t.numbers[id]
		if known && (!exists || previous != current.Number) {
			u.GoneNodes = append(u.GoneNodes, previous)
			delete(t.numbers, id)
		}
		if old := t.table.Node(previous); exists && (!known || old == nil || *old != current) {
			t.numbers[id] = current.Number
			u.Nodes = append(u.Nodes, current)
		}
	}
	slices.SortFunc(u.Nodes, func(a, b state.NetNode) int { return a.Number - b.Number })
	u.Nodes = slices.Compact(u.Nodes)
	slices.Sort(u.GoneNodes)
	for _, node := range u.Nodes {
		t.nodes[node.Number] = u.Index
	}
	for _, number := range u.GoneNodes {
		t.nodes[number] = u.Index
	}
}

// updateImpaired must be called after updateNodes.
func (t *Table) updateImpaired(snap *state.Snapshot, u *state.NetUpdate) {
	impaired := map[int]state.Impairment{}
	maps.Copy(impaired, t.table.Impaired)
	for _, number := range u.GoneNodes {
		delete(impaired, number)
	}

	for id := range snap.NodesDirtySince(t.table.Index) {
		if number, listed := t.numbers[id]; listed {
			impaired[number] = snap.Node(id).Impairment()
		}
	}

	maps.DeleteFunc(impaired, func(_ int, i state.Impairment) bool { return i == "" })
	if len(impaired) > 0 {
		u.Impaired = impaired
	}
}

// dirtyServices returns the services that may have changed since the last update.
func (t *Table) dirtyServices(snap *state.Snapshot) map[state.ServiceKey]bool {
	dirty := map[state.ServiceKey]bool{}
	if t.providers.byJob == nil || snap.ServiceNamesIndex() > t.table.Index {
		for _, k := range t.providers.update(snap) {
			dirty[k] = true
		}
	}
	for job := range snap.JobsDirtySince(t.table.Index) {
		t.middlewares.update(snap, job)
		t.routers.update(snap, job)
		t.stopped.update(snap, job)
		for _, k := range t.callers.update(snap, job) {
			dirty[k] = true
		}
		if j := snap.Job(job.Namespace, job.ID); j != nil && j.OneOff != nil {
			for _, name := range j.OneOff.Services {
				dirty[state.ServiceKey{Namespace: j.Namespace, Name: name}] = true
			}
		} else if at := strings.LastIndex(job.ID, "/"); j == nil && at > 0 { // it may have been a one-off job
			for _, k := range t.providers.byJob[state.JobKey{Namespace: job.Namespace, ID: job.ID[:at]}] {
				dirty[k] = true
			}
		}
		for _, k := range t.providers.byJob[job] {
			dirty[k] = true
		}
	}
	for _, k := range t.middlewares.rebuild(snap, t.table, dirty) {
		dirty[k] = true
	}
	return dirty
}

func (t *Table) updateServices(snap *state.Snapshot, u *state.NetUpdate) {
	dirty := t.dirtyServices(snap)
	derived := t.routers.derive(snap, t.middlewares.all, dirty)
	for _, k := range slices.SortedFunc(maps.Keys(dirty), state.ServiceKey.Compare) {
		current, exists := derived[k]
		if exists && t.callers.refs[k] > 0 {
			current.Others = snap.Others(current)
		}
		old := t.table.Service(k)
		switch {
		case exists && (old == nil || !old.Equal(current)):
			u.Services = append(u.Services, *current)
		case !exists && old != nil:
			u.GoneServices = append(u.GoneServices, k)
		case old == nil:
			continue
		}
		t.services[k] = u.Index // even if unchanged: another server may have sent an intermediate state
	}
}

// pruneTombstones forgets all deletions once there are more than maxTombstones.
func (t *Table) pruneTombstones() {
	if len(t.services)+len(t.nodes) <= len(t.table.Services)+len(t.table.Nodes)+maxTombstones {
		return
	}
	maps.DeleteFunc(t.services, func(k state.ServiceKey, _ uint64) bool { return t.table.Service(k) == nil })
	maps.DeleteFunc(t.nodes, func(number int, _ uint64) bool { return t.table.Node(number) == nil })
	t.floor = t.table.Index
}

// since returns the changes after an index of a restore generation.
func (t *Table) since(index, generation uint64, jobIsolation bool) *state.NetUpdate {
	u := &state.NetUpdate{Index: t.table.Index, Generation: t.generation, Range: t.table.Range, Digest: t.table.Digest}
	u.RestartDigest, u.Settings, u.Ingress = t.restartDigest, t.table.Settings, t.table.Ingress
	u.Impaired, u.Relays, u.ImpairedDigest = t.table.Impaired, t.table.Relays, t.impairedDigest
	u.Access = t.table.Access
	if t.regionsAt > index {
		u.Regions = t.table.Regions
	}
	if index == 0 || index < t.floor || generation != t.generation {
		u.Whole = true
		u.Nodes = t.table.Nodes
		u.Services = t.table.Services
		u.Owners, u.Isolation, u.Regions = t.table.Owners, t.table.Isolation, t.table.Regions
		return u
	}
	t.addIsolation(u, index, jobIsolation)
	if t.ownersAt > index {
		u.Owners = t.table.Owners
	}
	for number, at := range t.nodes {
		if at <= index {
			continue
		}
		if node := t.table.Node(number); node != nil {
			u.Nodes = append(u.Nodes, *node)
		} else {
			u.GoneNodes = append(u.GoneNodes, number)
		}
	}
	for k, at := range t.services {
		if at <= index {
			continue
		}
		if v := t.table.Service(k); v != nil {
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

// Poll returns a function that encodes the update for a node, and the number of nodes in the cluster. If there is no
// update, it returns nil and a channel that is closed when there may be one.
func (t *Table) Poll(req *api.NetworkRequest) (encode func() ([]byte, error), changed <-chan struct{}, nodes int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	since := req.Since
	current := req.Digest == t.table.Digest && (req.RestartDigest == nil || *req.RestartDigest == t.restartDigest)
	current = current && (req.ImpairedDigest == nil || *req.ImpairedDigest == t.impairedDigest)
	switch {
	case t.table.Index == 0:
		return nil, t.changed, 0
	case req.Generation != t.generation:
		since = 0
	case since > t.table.Index, since > 0 && current:
		return nil, t.changed, 0
	}

	if since == 0 && time.Since(t.fullAt) >= maxFullAge {
		delete(t.responses, responseKey{})
		t.fullAt = time.Now()
	}
	key := responseKey{since, req.JobIsolation && since > 0}
	if t.responses[key] == nil {
		u := t.since(since, t.generation, key.jobIsolation)
		t.responses[key] = sync.OnceValues(func() ([]byte, error) { return encodeUpdate(u) })
	}
	return t.responses[key], nil, t.size
}

// compressors holds flate writers, each of which takes over a megabyte.
var compressors = sync.Pool{New: func() any {
	z, _ := flate.NewWriter(nil, flate.BestSpeed) // the level is valid
	return z
}}

func encodeUpdate(u *state.NetUpdate) ([]byte, error) {
	var out bytes.Buffer
	z := compressors.Get().(*flate.Writer)
	defer compressors.Put(z)
	z.Reset(&out)

	if err := json.NewEncoder(z).Encode(u); err != nil {
		return nil, err
	}
	err := z.Close()
	return out.Bytes(), err
}

// StaggerDelay returns how long to delay a node's response to a change that all nodes receive. Spreading the responses
// keeps the server responsive to its peers.
func StaggerDelay(nodeID string, nodes int) time.Duration {
	const maxUnstaggered = 250
	if nodes <= maxUnstaggered {
		return 0
	}
	h := fnv.New32a()
	_, _ = h.Write([]byte(nodeID)) // never fails
	return time.Duration(int(h.Sum32())%nodes) * batchDelayPerNode / 2
}

// BatchDelay returns how long to collect further changes after a change in a cluster of the given size.
func BatchDelay(nodes int) time.Duration {
	return max(minBatchDelay, time.Duration(nodes)*batchDelayPerNode)
}

package imageleader

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/state"
)

const (
	// intervalPerNode limits the leader to 100 reports per second.
	intervalPerNode = 10 * time.Millisecond
	// reportSlack is how late a report may be before the node's copies no longer count.
	reportSlack = 15 * time.Second
	// maxHolders limits the holders in a response, and thereby the time that a node can lose to dead ones.
	maxHolders = 3
)

// Directory tracks the copies of pulled images during one term. It is safe for concurrent use, and the zero value is
// ready.
type Directory struct {
	mu      sync.Mutex
	reports map[string]report                          // by node ID
	copies  map[string]map[string]imageshare.ImageCopy // by image ID and node ID
	claims  map[claimKey]claim
	demands demandIndex
	orders  map[string]imageshare.CopyOrders // by node ID

	resolve imageshare.TagResolver
	tags    map[string]*tagStatus // by tagKey

	firstFailures map[firstCopyKey]firstCopyFailures

	startedAt time.Time
	plannedAt time.Time
	complete  bool // all nodes have reported, or have had the time to
}

type report struct {
	*imageshare.CopyReport
	at time.Time
}

// claimKey includes the tenant, so that one tenant's slow pull does not delay another's.
type claimKey struct {
	use              imageshare.ImageUse
	site, arch, pool string
}

type claim struct {
	nodeID  string
	expires time.Time
}

func interval(snap *state.Snapshot) time.Duration {
	return max(imageshare.MinInterval, time.Duration(snap.NodeCount())*intervalPerNode)
}

func archOf(n *state.Node) string { return n.Attributes["cpu.arch"] }

// Report replaces what is known about a node, and returns its orders.
func (d *Directory) Report(snap *state.Snapshot, req *imageshare.CopyReport, now time.Time) *imageshare.CopyOrders {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.start(now)

	d.forget(req.NodeID)
	d.reports[req.NodeID] = report{req, now}
	for _, c := range req.Copies {
		if d.copies[c.ID] == nil {
			d.copies[c.ID] = map[string]imageshare.ImageCopy{}
		}
		c.Tenants = slices.Concat(c.Tenants, d.copies[c.ID][req.NodeID].Tenants) // it may have several names
		d.copies[c.ID][req.NodeID] = c
	}
	d.refresh(snap, now)

	orders := d.orders[req.NodeID]
	orders.Fetch = slices.DeleteFunc(slices.Clone(orders.Fetch), func(use imageshare.ImageUse) bool {
		c := d.copies[imageshare.ID(use.Name)][req.NodeID]
		return !c.Partial && grants(c, use.Tenant) // fetched since the plan was made
	})
	orders.First = slices.DeleteFunc(slices.Clone(orders.First), func(first imageshare.FirstCopy) bool {
		c := d.copies[imageshare.ID(first.Use.Name)][req.NodeID]
		return !c.Partial && grants(c, first.Use.Tenant)
	})
	orders.Interval, orders.Incomplete = interval(snap), !d.complete
	return &orders
}

func (d *Directory) start(now time.Time) {
	if d.reports != nil {
		return
	}
	d.startedAt = now
	d.reports = map[string]report{}
	d.copies = map[string]map[string]imageshare.ImageCopy{}
	d.claims = map[claimKey]claim{}
}

func (d *Directory) forget(nodeID string) {
	old, ok := d.reports[nodeID]
	if !ok {
		return
	}

	delete(d.reports, nodeID)
	for _, c := range old.Copies {
		delete(d.copies[c.ID], nodeID)
		if len(d.copies[c.ID]) == 0 {
			delete(d.copies, c.ID)
		}
	}
}

// refresh drops what has expired and plans the spare copies, at most twice per interval.
func (d *Directory) refresh(snap *state.Snapshot, now time.Time) {
	if now.Sub(d.plannedAt) < interval(snap)/2 {
		return
	}
	d.plannedAt = now

	maxAge := interval(snap) + reportSlack
	for id, r := range d.reports {
		if now.Sub(r.at) > maxAge {
			d.forget(id)
		}
	}
	maps.DeleteFunc(d.claims, func(_ claimKey, c claim) bool { return now.After(c.expires) })

	d.complete = d.complete || now.Sub(d.startedAt) > maxAge || d.allReported(snap)
	d.orders = map[string]imageshare.CopyOrders{}
	if d.complete && len(d.copies) > 0 {
		d.planSpares(snap)
		d.planPulls(snap)
	}
	if d.complete {
		d.planFirstCopies(snap, now)
	}
}

func (d *Directory) allReported(snap *state.Snapshot) bool {
	for n := range snap.Nodes() {
		shares := n.Drivers["containerd"].Healthy
		if _, reported := d.reports[n.ID]; shares && !reported && n.Status == state.NodeStatusReady {
			return false
		}
	}
	return true
}

// Locate returns where a node can fetch an image, and applies the query's claim action.
func (d *Directory) Locate(snap *state.Snapshot, q *imageshare.SourceQuery, now time.Time) *imageshare.ImageSources {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.start(now)
	d.refresh(snap, now)

	to := snap.Node(q.NodeID)
	if q.Tag != nil && to != nil {
		return &imageshare.ImageSources{Pinned: d.pinTag(snap, q, to, now)}
	}

	image := imageshare.ImageUse{Name: q.Use.Name, Tenant: q.Use.Tenant}
	if !d.demands.byUse[image].allows(to) {
		d.demands.update(snap) // the job may be new
	}
	if !d.demands.byUse[image].allows(to) {
		return &imageshare.ImageSources{}
	}
	if q.Use != image {
		return d.locateLayer(snap, q, to, now)
	}

	return &imageshare.ImageSources{
		Holders: d.sources(snap, image, to), Incomplete: !d.complete,
		Claimant: d.applyClaim(claimKey{use: image, site: to.Site, arch: archOf(to)}, q, now),
	}
}

// applyClaim applies a query's claim action, unless it returns another node that has the claim.
func (d *Directory) applyClaim(key claimKey, q *imageshare.SourceQuery, now time.Time) (claimant string) {
	switch c, claimed := d.claims[key]; {
	case claimed && c.nodeID != q.NodeID:
		return c.nodeID
	case q.Claim == imageshare.Acquire:
		d.claims[key] = claim{q.NodeID, now.Add(imageshare.ClaimTTL)}
	case q.Claim == imageshare.Release:
		delete(d.claims, key)
	}
	return ""
}

func grants(c imageshare.ImageCopy, tenant string) bool {
	return slices.Contains(c.Tenants, tenant) || slices.Contains(c.Tenants, imageshare.EveryTenant)
}

// holders returns the ready nodes with a copy that the tenant may use.
func (d *Directory) holders(snap *state.Snapshot, use imageshare.ImageUse) (nodes []*state.Node) {
	for id, c := range d.copies[imageshare.ID(use.Name)] {
		n := snap.Node(id)
		if !c.Partial && grants(c, use.Tenant) && d.demands.byUse[use].allows(n) && n.Status == state.NodeStatusReady {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// sources returns the best holders for a node: those of its site, and among them the last to report. That avoids nodes
// that have just died, and spreads the load.
func (d *Directory) sources(snap *state.Snapshot, use imageshare.ImageUse, to *state.Node) []imageshare.CopyHolder {
	nodes := slices.DeleteFunc(d.holders(snap, use), func(n *state.Node) bool {
		return n.ID == to.ID || archOf(n) != archOf(to)
	})
	slices.SortFunc(nodes, func(a, b *state.Node) int {
		return cmp.Or(prefer(a.Site == to.Site, b.Site == to.Site), d.reports[b.ID].at.Compare(d.reports[a.ID].at))
	})

	var out []imageshare.CopyHolder
	for _, n := range nodes[:min(len(nodes), maxHolders)] {
		c := d.copies[imageshare.ID(use.Name)][n.ID]
		grant := use.Tenant // the credentials of one pool's nodes do not make an image public in another
		if n.NodePool == to.NodePool && slices.Contains(c.Tenants, imageshare.EveryTenant) {
			grant = imageshare.EveryTenant
		}

		c.Tenants, c.Tag, c.Layers = []string{grant}, "", nil
		out = append(out, imageshare.CopyHolder{
			NodeID: n.ID, Name: n.Name, Addr: n.PeerAddr, Remote: n.Site != to.Site, Copy: c,
		})
	}
	return out
}

// prefer orders true before false.
func prefer(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

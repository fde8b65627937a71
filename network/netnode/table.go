package netnode

import (
	"cmp"
	"compress/flate"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/network/reach"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
	"github.com/drover-io/drover/status/netview"
)

const (
	// saveInterval is the minimum time between writes of a changing table. The cached table may be stale, because the
	// servers update it after a restart.
	saveInterval = 2 * time.Second
	// saveWaitPerByte extends that time with the size of the file, which limits the cost for large tables.
	saveWaitPerByte = 10 * time.Microsecond
	// firstPollRetry is the delay after a poll has failed once.
	firstPollRetry = 200 * time.Millisecond
	// deadNodeInterval is how often gossip is checked for dead nodes while no server is reachable.
	deadNodeInterval = time.Second
)

// TableConfig configures a Table.
type TableConfig struct {
	NodeID    string
	ClusterID func() string
	Period    func() time.Duration // returns the lease period; servers respond at least this often
	Servers   func() []string      // returns the servers' peer addresses in polling order
	Peers     *peers.Peers
	Members   func() []api.Member // returns the gossip members; if nil, dead nodes are not dropped
	Dial      func(ctx context.Context, addr string) (net.Conn, error)
	File      string                // caches the table across restarts; "" disables the cache
	Set       func(*state.NetTable) // called serially on every change, never with nil
	Logger    hclog.Logger

	SitePoolIP func(nodeID string) string // returns a live node's IP in the site's gossip, or ""; may be nil
	HostIP     string                     // the node's address, which the cached table may not have yet
	NoProbes   bool                       // the node is simulated and sends no traffic, so it verifies no peers
}

// Table is the node's copy of the cluster's nodes and service endpoints. It is updated from the servers, and from
// gossip while no server is reachable.
type Table struct {
	cfg TableConfig

	publishing sync.Mutex // serializes the calls of cfg.Set

	mu            sync.Mutex
	received      *state.NetTable // from the servers; nil until the first update
	restartDigest uint64          // of received
	generation    uint64          // restore generation of received
	version       tableVersion    // of received; unlike its index and generation, never reset to request a full table
	lastSync      time.Time       // see Heard
	dead          []int           // numbers of the nodes found dead while no server is reachable
	current       *state.NetTable // received without the endpoints of dead nodes
	verified      reach.Verified
}

// tableVersion identifies a table as a server has sent it. Digest is the sum of the table's three digests.
type tableVersion struct{ Generation, Index, Digest uint64 }

func versionOf(u *state.NetUpdate) tableVersion {
	return tableVersion{u.Generation, u.Index, u.Digest + u.RestartDigest + u.ImpairedDigest}
}

// newerThan reports whether an update would bring back an earlier table. The index alone does not show that, because
// servers reuse unchanged responses.
func (v tableVersion) newerThan(u *state.NetUpdate) bool {
	return u != nil && u.Generation == v.Generation && u.Index < v.Index && versionOf(u).Digest != v.Digest
}

// tableFile is the on-disk form of the table.
type tableFile struct {
	Generation uint64
	Table      *state.NetTable
	Level      int            // the highest feature level that the writer supports; 0 up to level 4
	Verified   reach.Verified `json:",omitzero"`
	Version    tableVersion   `json:",omitzero"` // zero up to level 5
}

// OpenTable returns a Table that starts with the table cached by the previous agent process, if any.
func OpenTable(cfg TableConfig) *Table {
	t := &Table{cfg: cfg}
	old, err := readTable(cfg.File)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		cfg.Logger.Warn("cannot read the cached service table; fetching it from the servers", "error", err)
	}
	if old.Table != nil {
		digest := old.Table.Digest + old.Table.RestartDigest() + old.Table.ImpairedDigest()
		t.version = cmp.Or(old.Version, tableVersion{old.Generation, old.Table.Index, digest})
		if old.Level < state.MaxLevel { // the writer dropped the fields that it did not know
			old.Generation = math.MaxUint64 // no server has this generation, so it sends a full table
		}
		t.received, t.generation, t.verified = old.Table, old.Generation, t.cachedContacts(old)
		t.restartDigest = old.Table.RestartDigest()
		t.publish()
	}
	return t
}

func readTable(path string) (cached tableFile, err error) {
	if path == "" {
		return cached, nil
	}
	file, err := os.Open(path)
	if err != nil {
		return cached, err
	}
	defer file.Close()
	err = json.NewDecoder(flate.NewReader(file)).Decode(&cached)
	return cached, err
}

// CachedTable returns the table in a Table's file, or nil if there is none.
func CachedTable(path string) *state.NetTable {
	cached, _ := readTable(path) // the file is only a cache
	return cached.Table
}

// Now returns the current table, or nil if there is none yet.
func (t *Table) Now() *state.NetTable {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.current
}

// Heard returns the start time of the last successful poll, or the zero time if there was none. The table that Now
// returns was current at that time or later.
func (t *Table) Heard() time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.lastSync
}

// Run keeps the table up to date until ctx is canceled.
func (t *Table) Run(ctx context.Context) error {
	var saving sync.WaitGroup
	defer panics.Wait(&saving)
	saving.Go(func() { t.saveLoop(ctx) })

	backoff := pause.Backoff{Initial: firstPollRetry, Max: deadNodeInterval}
	return backoff.Poll(ctx, t.poll, func(err error, wait time.Duration) (time.Duration, error) {
		t.dropDeadNodes(ctx)
		t.cfg.Logger.Debug("service table poll failed", "error", err, "retry_in", wait)
		return wait, nil
	})
}

// poll requests one update from the servers and applies it.
func (t *Table) poll(ctx context.Context) error {
	t.mu.Lock()
	req := &api.NetworkRequest{NodeID: t.cfg.NodeID, ClusterID: t.cfg.ClusterID(), Generation: t.generation}
	req.JobIsolation = true
	if t.received != nil {
		req.Since, req.Digest = t.received.Index, t.received.Digest
		req.RestartDigest, req.ImpairedDigest = new(t.restartDigest), new(t.received.ImpairedDigest())
	}
	version := t.version
	noWait := len(t.dead) > 0 || t.lastSync.IsZero() // needs confirmation even if nothing changed
	t.mu.Unlock()
	period := t.cfg.Period()
	if !noWait {
		req.Wait = api.RenewIn(t.cfg.NodeID, period, time.Now())
	}
	limit := api.PollLimit(req.Wait, period)
	ctx, cancel := context.WithTimeout(ctx, 2*limit+peers.TryFor)
	defer cancel()
	var u *state.NetUpdate
	start := time.Now()
	err := t.cfg.Peers.EachOf(ctx, t.cfg.Servers(), limit, func(ctx context.Context, peer *api.Client) (err error) {
		u, err = peer.NodeNetwork(ctx, req)

		// A server that has just started passes through old states, and sends them when asked for a full table.
		if version.newerThan(u) {
			err = errors.New("the server's service table is older than the cached one")
			t.cfg.Logger.Info("ignoring an older service table", "index", u.Index, "cached_index", version.Index)
		}
		if err == nil || version.newerThan(u) { // unreachable servers have their own condition
			condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, "update the service table", err)
		}
		return err
	})
	if err != nil {
		return err
	}
	t.applyUpdate(u)
	t.mu.Lock()
	first := t.lastSync.IsZero() && t.received != nil // a server that has just started may send no table
	t.lastSync = start
	t.mu.Unlock()
	if first { // publish even if unchanged, because the table is no longer stale
		t.publish()
	}
	return nil
}

// applyUpdate applies an update from a server. A nil update means that nothing has changed.
func (t *Table) applyUpdate(u *state.NetUpdate) {
	t.mu.Lock()
	changed := len(t.dead) > 0
	t.dead = nil
	if u != nil {
		next, same := t.received.With(u)
		t.restartDigest = netview.RestartDigest(t.received, t.restartDigest, next)
		same = same && t.restartDigest == u.RestartDigest
		same = same && (u.ImpairedDigest == 0 || u.ImpairedDigest == next.ImpairedDigest())
		t.received = next
		t.generation, t.version = u.Generation, versionOf(u)
		changed = true
		if !same && !u.Whole {
			next.Index = 0 // requests a full table
			t.cfg.Logger.Debug("service table differs from the server's; requesting a full table")
		}
	}
	t.mu.Unlock()
	if changed {
		t.publish()
	}
}

// dropDeadNodes removes the endpoints of nodes that gossip reports as failed and that are unreachable. It is used while
// no server is reachable.
func (t *Table) dropDeadNodes(ctx context.Context) {
	if t.cfg.Members == nil {
		return
	}
	unreachable := map[string]bool{}
	isServer := map[string]bool{}
	current := t.Now()
	var probes sync.WaitGroup
	var mu sync.Mutex
	for _, m := range t.cfg.Members() {
		isServer[m.ID] = m.Server
		if m.Status != api.MemberFailed || current == nil {
			continue
		}
		probes.Go(func() {
			if t.unreachable(ctx, m.PeerAddr) {
				mu.Lock()
				defer mu.Unlock()
				unreachable[m.ID] = true
			}
		})
	}
	probes.Wait()
	t.mu.Lock()
	dead := deadNodes(t.current, unreachable, isServer, t.dead)
	changed := !slices.Equal(dead, t.dead)
	t.dead = dead
	t.mu.Unlock()
	if changed {
		t.cfg.Logger.Warn("no server is reachable; removing dead nodes from services", "nodes", len(dead))
		t.publish()
	}
}

// deadNodes returns the numbers of the nodes to drop. If more than a third of a site's workers appear dead, this node
// is probably the one that is partitioned, and the previous result stands for that site. Sites are often small, so in a
// cluster with sites that takes more than one worker.
func deadNodes(t *state.NetTable, unreachable, isServer map[string]bool, previous []int) (dead []int) {
	if t == nil {
		return nil
	}

	workers, deadWorkers := map[string]int{}, map[string]int{}
	for _, n := range t.Nodes {
		if !isServer[n.ID] { // all servers are unreachable
			workers[n.Site]++
			if unreachable[n.ID] {
				deadWorkers[n.Site]++
			}
		}
	}

	for _, n := range t.Nodes {
		needsServer := t.Remote(n.Number) && !n.Public.IsValid() // to be dialed
		isDead := unreachable[n.ID] && !needsServer
		if count := deadWorkers[n.Site]; 3*count > workers[n.Site] && (t.Self == 0 || count > 1) {
			isDead = slices.Contains(previous, n.Number)
		}
		if isDead {
			dead = append(dead, n.Number)
		}
	}
	return dead
}

// unreachable reports whether a connection attempt to addr gets no response. A node that refuses the connection is
// reachable: only its agent is down, and its tasks are still running.
func (t *Table) unreachable(ctx context.Context, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, deadNodeInterval)
	defer cancel()
	c, err := t.cfg.Dial(ctx, addr)
	if err == nil {
		_ = c.Close() // only the connection attempt matters
	}
	return err != nil && !errors.Is(err, syscall.ECONNREFUSED)
}

// publish recomputes the current table and passes it to cfg.Set.
func (t *Table) publish() {
	t.publishing.Lock()
	defer t.publishing.Unlock()

	t.mu.Lock()
	self := -1 // until the table lists this node
	if n := FindNode(t.received, t.cfg.NodeID); n != nil {
		self = n.Number
	}
	t.current = t.markUnverified(t.received.Without(t.dead).SeenFrom(self))
	current := t.current
	t.mu.Unlock()
	t.cfg.Set(current)
}

// saveLoop writes the table to disk when it has changed, and once more when ctx is canceled.
func (t *Table) saveLoop(ctx context.Context) {
	if t.cfg.File == "" {
		return
	}
	var last tableFile
	failing := false
	for wait := saveInterval; ; {
		done := pause.Aligned(ctx, wait) != nil
		t.mu.Lock()
		cached := tableFile{t.generation, t.received, state.MaxLevel, t.verified, t.version}
		t.mu.Unlock()
		changed := cached.Table != last.Table || !maps.Equal(cached.Verified, last.Verified)
		if changed && cached.Table != nil {
			err := writeTable(t.cfg.File, cached)
			if err == nil {
				last = cached
			} else if !failing {
				t.cfg.Logger.Warn("cannot cache the service table on disk; retrying", "error", err)
			}
			failing = err != nil
			wait = saveWait(t.cfg.File)
		}
		if done {
			return
		}
	}
}

// saveWait returns the time until the next write. It does not depend on how long the last one took, because one slow
// write would then keep new routes out of the cache for minutes.
func saveWait(path string) time.Duration {
	info, err := os.Stat(path)
	if err != nil { // the write has failed
		return saveInterval
	}
	return max(saveInterval, time.Duration(info.Size())*saveWaitPerByte)
}

func writeTable(path string, cached tableFile) error {
	err := atomicfile.WriteFunc(path, atomicfile.Options{}, func(w io.Writer) error {
		z, err := flate.NewWriter(w, flate.BestSpeed)
		if err != nil {
			return err
		}
		if err := json.NewEncoder(z).Encode(cached); err != nil {
			return err
		}
		return z.Close()
	})
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// FindNode returns the node with an ID, or nil if the table is nil or does not list it.
func FindNode(t *state.NetTable, id string) *state.NetNode {
	if t == nil {
		return nil
	}
	if i := slices.IndexFunc(t.Nodes, func(n state.NetNode) bool { return n.ID == id }); i >= 0 {
		return &t.Nodes[i]
	}
	return nil
}

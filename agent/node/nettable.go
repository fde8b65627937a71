package node

import (
	"compress/flate"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/agent/peers"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/checks"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/network"
	"github.com/drover-io/drover/state"
)

const (
	// saveEvery is how often the table is written down while it changes: what the next agent has from there is old
	// anyway, and the servers tell it the rest. saveShare bounds what that costs.
	saveEvery = 2 * time.Second
	saveShare = 100
	// mournEvery is how often gossip is asked who is dead while no server says it.
	mournEvery = time.Second
	// unknownRetry is how soon servers are asked again that do not know the question yet.
	unknownRetry = 30 * time.Second
)

// TableConfig is what a Table is made with.
type TableConfig struct {
	NodeID    string
	ClusterID func() string
	Period    func() time.Duration // of the node's lease: servers answer as often at least
	Servers   func() []string      // peer addresses in the order in which this node asks them
	Peers     *peers.Peers
	Members   func() []api.Member // as gossip knows them; nil: nobody is mourned
	Dial      checks.Dial
	File      string                // keeps the table for the next agent; "": nothing does
	Set       func(*state.NetTable) // is told of every change, one at a time; never of nil
	Logger    hclog.Logger
}

// Table is what this node knows of the network: it follows the servers, and while none answers, gossip.
type Table struct {
	cfg TableConfig

	mu         sync.Mutex
	told       *state.NetTable // by servers; nil before the first word
	generation uint64          // restore generation of it
	heard      time.Time       // see Heard
	dead       []int           // nodes that gossip calls dead while no server answers
	now        *state.NetTable // what counts: told without the endpoints of dead nodes
}

// kept is a table on disk.
type kept struct {
	Generation uint64
	Table      *state.NetTable
}

// OpenTable reads what the agent before knew.
func OpenTable(cfg TableConfig) *Table {
	t := &Table{cfg: cfg}
	old, err := readTable(cfg.File)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		cfg.Logger.Warn("cannot read what this node knew of services; the servers will say", "error", err)
	}
	if old.Table != nil {
		t.told, t.generation = old.Table, old.Generation
		t.settle()
	}
	return t
}

func readTable(path string) (k kept, err error) {
	if path == "" {
		return k, nil
	}
	file, err := os.Open(path)
	if err != nil {
		return k, err
	}
	defer file.Close()
	err = json.NewDecoder(flate.NewReader(file)).Decode(&k)
	return k, err
}

// Now is the table that counts; nil while nothing is known.
func (t *Table) Now() *state.NetTable {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.now
}

// Heard is when the question was asked that a server answered last: what Now says was so then, or later. Zero: not yet.
func (t *Table) Heard() time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.heard
}

// Run follows until ctx ends.
func (t *Table) Run(ctx context.Context) error {
	var saving sync.WaitGroup
	defer saving.Wait()
	saving.Go(func() { t.save(ctx) })
	for wait := retryMin; ctx.Err() == nil; {
		err := t.ask(ctx)
		if err == nil {
			wait = retryMin
			continue
		}
		if ctx.Err() != nil {
			break
		}
		t.mourn(ctx)
		if refused := new(api.Error); errors.As(err, &refused) && refused.Code == api.CodeNoRoute {
			wait = unknownRetry // a server of an earlier version
		}
		t.cfg.Logger.Debug("no news of services", "error", err, "retry_in", wait)
		if pause.For(ctx, wait) != nil {
			break
		}
		wait = min(2*wait, mournEvery)
	}
	return ctx.Err()
}

// ask asks the servers once and takes over what they say.
func (t *Table) ask(ctx context.Context) error {
	t.mu.Lock()
	req := &api.NetworkRequest{NodeID: t.cfg.NodeID, ClusterID: t.cfg.ClusterID(), Generation: t.generation}
	if t.told != nil {
		req.Since, req.Digest = t.told.Index, t.told.Digest
		req.RestartDigest = new(t.told.RestartDigest())
	}
	atOnce := len(t.dead) > 0 || t.heard.IsZero() // this node waits to know that nothing has changed
	t.mu.Unlock()
	period := t.cfg.Period()
	if !atOnce {
		req.Wait = api.RenewIn(t.cfg.NodeID, period, time.Now())
	}
	limit := api.PollLimit(req.Wait, period)
	ctx, cancel := context.WithTimeout(ctx, 2*limit+peers.TryFor)
	defer cancel()
	var u *state.NetUpdate
	asked := time.Now()
	err := t.cfg.Peers.EachOf(ctx, t.cfg.Servers(), limit, func(ctx context.Context, peer *api.Client) (err error) {
		u, err = peer.NodeNetwork(ctx, req)
		return err
	})
	if err != nil {
		return err
	}
	t.take(u)
	t.mu.Lock()
	first := t.heard.IsZero() && t.told != nil // a server that has just started may have said nothing
	t.heard = asked
	t.mu.Unlock()
	if first { // also when nothing has changed: what counts is not old any more
		t.settle()
	}
	return nil
}

// take takes over what a server says; nil is that nothing has changed.
func (t *Table) take(u *state.NetUpdate) {
	t.mu.Lock()
	changed := len(t.dead) > 0
	t.dead = nil
	if u != nil {
		next, same := t.told.With(u)
		same = same && next.RestartDigest() == u.RestartDigest
		t.told = next
		t.generation = u.Generation
		changed = true
		if !same && !u.Whole {
			next.Index = 0 // which asks for everything
			t.cfg.Logger.Debug("what this node knows of services differs from its server's: asking for all of it")
		}
	}
	t.mu.Unlock()
	if changed {
		t.settle()
	}
}

// mourn takes dead nodes out while no server can: gossip says whose agents do not answer. When many seem dead it is
// this node that is cut off.
func (t *Table) mourn(ctx context.Context) {
	if t.cfg.Members == nil {
		return
	}
	gone := map[string]bool{}
	server := map[string]bool{}
	now := t.Now()
	var knocking sync.WaitGroup
	var mu sync.Mutex
	for _, m := range t.cfg.Members() {
		server[m.ID] = m.Server
		if m.Status != api.MemberFailed || now == nil {
			continue
		}
		knocking.Go(func() {
			if t.silent(ctx, m.PeerAddr) {
				mu.Lock()
				defer mu.Unlock()
				gone[m.ID] = true
			}
		})
	}
	knocking.Wait()
	t.mu.Lock()
	var dead []int
	if t.told != nil {
		others, lost := 0, 0 // that are no servers: those are all silent anyway
		for _, n := range t.told.Nodes {
			if !server[n.ID] {
				others++
			}
			if gone[n.ID] {
				dead = append(dead, n.Number)
				if !server[n.ID] {
					lost++
				}
			}
		}
		if 3*lost > others {
			dead = t.dead
		}
	}
	changed := !slices.Equal(dead, t.dead)
	t.dead = dead
	t.mu.Unlock()
	if changed {
		t.cfg.Logger.Warn("no server answers; services go on without nodes that are dead", "nodes", len(dead))
		t.settle()
	}
}

// silent reports whether nothing comes back from a node. One that refuses connections lost its agent, and its tasks
// live.
func (t *Table) silent(ctx context.Context, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, mournEvery)
	defer cancel()
	c, err := t.cfg.Dial(ctx, addr)
	if err == nil {
		_ = c.Close() // somebody is there
	}
	return err != nil && !errors.Is(err, syscall.ECONNREFUSED)
}

// settle tells what counts now.
func (t *Table) settle() {
	t.mu.Lock()
	t.now = t.told.Without(t.dead)
	now := t.now
	t.mu.Unlock()
	t.cfg.Set(now)
}

// openTable begins with what the agent before knew.
func (c *Client) openTable() {
	c.table = OpenTable(TableConfig{
		NodeID: c.cfg.NodeID, ClusterID: c.agent.ClusterID, Servers: c.cfg.PollServers, Peers: c.peers,
		Period:  func() time.Duration { return c.Period() }, // of the Link, which comes later
		Members: c.cfg.Members, Dial: c.cfg.Dial, File: filepath.Join(c.cfg.DataDir, "client", "services.json.z"),
		Set: c.SetTable, Logger: c.log.Named("services"),
	})
}

// NetTable is what this node knows of services and other nodes; nil while that is nothing.
func (c *Client) NetTable() *state.NetTable { return c.table.Now() }

// linger is how long it takes at most until every node knows that an allocation has left its services: servers gather
// changes for longer where there are many nodes.
func (c *Client) linger() time.Duration {
	const least, perNode = 500 * time.Millisecond, 600 * time.Microsecond
	if t := c.NetTable(); t != nil {
		return max(least, time.Duration(len(t.Nodes))*perNode)
	}
	return least
}

// called reports whether an allocation has callers whom its programs have not heard yet.
func (c *Client) called(a *state.Alloc) bool {
	if c.pods == nil {
		return false
	}
	path, ports := "", []int(nil)
	for _, p := range a.Ports {
		if p.AllocIP != "" {
			path, ports = c.pods.path(a.ID), append(ports, p.To)
		} else if a.Slot == 0 {
			ports = append(ports, p.HostPort)
		}
	}
	called, err := network.Called(path, ports)
	if err != nil {
		c.log.Debug("cannot tell whether an allocation has callers", "alloc", a.ID, "error", err)
	}
	return called
}

// SetTable takes over what the servers say of other nodes and of services.
func (c *Client) SetTable(t *state.NetTable) {
	if c.pods != nil {
		c.pods.setTable(t)
	}
	c.runner.ServicesChanged()
}

// save keeps the table on disk.
func (t *Table) save(ctx context.Context) {
	if t.cfg.File == "" {
		return
	}
	var last *state.NetTable
	for wait := saveEvery; ; {
		over := pause.For(ctx, wait) != nil
		t.mu.Lock()
		k := kept{t.generation, t.told}
		t.mu.Unlock()
		if k.Table != last && k.Table != nil {
			began := time.Now()
			if err := writeTable(t.cfg.File, k); err != nil {
				t.cfg.Logger.Warn("cannot write down what this node knows of services", "error", err)
			}
			last = k.Table
			wait = max(saveEvery, saveShare*time.Since(began))
		}
		if over {
			return
		}
	}
}

func writeTable(path string, k kept) error {
	file, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name()) // where it is not the table by then
	z, err := flate.NewWriter(file, flate.BestSpeed)
	if err == nil {
		err = json.NewEncoder(z).Encode(k)
	}
	if err = errors.Join(err, z.Close(), file.Close()); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return os.Rename(file.Name(), path)
}

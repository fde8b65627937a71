package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"

	"github.com/drover-io/drover/internal/panics"
)

// reclaimAfter is how long a member must be dead before a member at another address may use its ID.
const reclaimAfter = 5 * time.Second

// retransmitMult times ceil(log10(members+1)) is how often each member retransmits a broadcast. With memberlist's
// default of 4, a member of a small cluster occasionally misses a message until the next full state sync, 30 s later,
// and a missed leave message looks like a failure.
const retransmitMult = 6

// ErrClosed means that Close was called.
var ErrClosed = errors.New("gossip closed")

// Gossip is the local member of a gossip pool.
type Gossip struct {
	cfg    Config
	log    hclog.Logger
	table  *table
	list   atomic.Pointer[memberlist.Memberlist]
	cancel context.CancelFunc
	ctx    context.Context
	wg     sync.WaitGroup

	transport atomic.Pointer[memberlist.Transport] // of list

	// These are semaphores because the holder may block on the network, and a goroutine that waits for a mutex stops
	// the clock in a synctest bubble.
	updating semaphore // serializes updates and Leave
	joining  semaphore // serializes joins
	untried  string    // the address that the last unfinished join did not get to; guarded by joining
	// The following fields describe the current memberlist instance and are guarded by updating.
	events *eventFilter
	ring   *memberlist.Keyring // nil if gossip is not encrypted
	down   bool                // memberlist could not be restarted

	mu     sync.Mutex // guards the following fields
	closed bool
	left   bool
}

// semaphore is a lock whose acquisition can be canceled.
type semaphore chan struct{}

func newSemaphore() semaphore { return make(semaphore, 1) }

// acquire blocks until it holds the semaphore or ctx is canceled.
func (s semaphore) acquire(ctx context.Context) error {
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (s semaphore) release() { <-s }

// Open starts a member. It has no peers until Join is called or another member joins it.
func Open(cfg Config) (*Gossip, error) {
	cfg.Tags.ID = cfg.Name
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if cfg.Panics == nil {
		cfg.Panics = panics.NewRecorder(cfg.Logger.Error)
	}
	g := &Gossip{cfg: cfg, log: cfg.Logger.Named("gossip"), table: newTable(cfg), updating: newSemaphore(),
		joining: newSemaphore()}
	g.ctx, g.cancel = context.WithCancel(context.Background())
	if err := g.start(); err != nil {
		g.cancel()
		return nil, err
	}
	g.wg.Go(g.rejoin)
	return g, nil
}

func (g *Gossip) memberlistConfig() (*memberlist.Config, error) {
	mc := memberlist.DefaultLANConfig()
	g.cfg.configurePool(mc)
	mc.Name = g.cfg.Name
	mc.BindAddr, mc.BindPort = g.cfg.BindAddr, g.cfg.BindPort
	mc.AdvertiseAddr = g.cfg.AdvertiseAddr
	mc.AdvertisePort = g.cfg.AdvertisePort
	d := delegate{g.events, g.cfg.Panics}
	mc.Delegate = d
	mc.Events = d
	mc.Alive = d
	mc.Merge = d
	mc.Conflict = d
	var err error
	if mc.Keyring, err = g.cfg.Keys.ring(); err != nil {
		return nil, fmt.Errorf("start gossip: %w", err)
	}
	mc.GossipVerifyOutgoing = !g.cfg.Keys.SpeakClear
	mc.GossipVerifyIncoming = !g.cfg.Keys.HearClear
	mc.DeadNodeReclaimTime = reclaimAfter
	mc.RetransmitMult = retransmitMult
	mc.Logger = log.New(&memberlistLog{log: g.log}, "", 0)
	if g.cfg.Listen != nil {
		if mc.Transport, err = g.cfg.Listen(); err != nil {
			return nil, err
		}
	}
	if mc.Transport == nil {
		nt, err := openNet(g.ctx, g.cfg, mc.Logger)
		if err != nil {
			return nil, err
		}
		mc.Transport = nt
		mc.BindPort = nt.GetAutoBindPort()
	}
	if mc.AdvertisePort == 0 {
		mc.AdvertisePort = mc.BindPort
	}

	mc.Transport = withMuting(mc.Transport, g.table.isMuted)
	return mc, nil
}

// Close stops the member without notifying the others, which will mark it as dead. See Leave.
func (g *Gossip) Close() error {
	g.mu.Lock()
	if g.closed {
		g.mu.Unlock()
		return nil
	}
	g.closed = true
	g.mu.Unlock()
	g.cancel()
	err := g.memberlist().Shutdown()
	g.wg.Wait()
	return err
}

// Join contacts the members at addrs (host:port) and learns about all others from them. It returns the number of
// members that responded, and an error only if none did. ErrOtherCluster and ErrNameTaken mean that a member responded
// but the join was rejected.
func (g *Gossip) Join(ctx context.Context, addrs []string) (int, error) {
	type result struct {
		n   int
		err error
	}
	done := make(chan result, 1)
	err := g.spawn(func() {
		var r result
		r.n, r.err = g.join(ctx, addrs)
		done <- r
	})
	if err != nil {
		return 0, fmt.Errorf("join: %w", err)
	}
	select {
	case r := <-done:
		return r.n, r.err
	case <-ctx.Done():
		return 0, fmt.Errorf("join: %w", context.Cause(ctx))
	}
}

func (g *Gossip) join(ctx context.Context, addrs []string) (int, error) {
	if err := g.joining.acquire(ctx); err != nil {
		return 0, fmt.Errorf("join: %w", err)
	}
	defer g.joining.release()

	// An address that does not respond can take the whole call, so the next call continues after it.
	first := max(0, slices.Index(addrs, g.untried))
	n := 0
	var errs []error
	for _, addr := range slices.Concat(addrs[first:], addrs[:first]) {
		if ctx.Err() != nil || g.ctx.Err() != nil {
			g.untried = addr
			errs = append(errs, fmt.Errorf("join %s: %w", addr, cmp.Or(context.Cause(ctx), ErrClosed)))
			break
		}
		g.table.takeRejection()
		k, err := g.memberlist().Join([]string{addr})
		n += k
		if err == nil {
			continue
		}
		if rejection := g.table.takeRejection(); rejection != nil {
			err = fmt.Errorf("join %s: %w", addr, rejection)
			// memberlist has no sentinel error for this
		} else if strings.Contains(err.Error(), "encryption is not configured") {
			err = fmt.Errorf("join %s: %w", addr, ErrNoKey)
		} else if inner := errors.Unwrap(err); inner != nil {
			err = inner // strip memberlist's multierror wrapper
		}
		errs = append(errs, err)
	}
	if n > 0 {
		return n, nil
	}
	return 0, errors.Join(errs...)
}

// Leave announces that this member is leaving gracefully, and waits up to timeout for the broadcast. Call Close
// afterwards.
func (g *Gossip) Leave(timeout time.Duration) error {
	if err := g.updating.acquire(g.ctx); err != nil {
		return fmt.Errorf("leave: %w", ErrClosed)
	}
	defer g.updating.release()
	if err := g.checkActive(); err != nil {
		return fmt.Errorf("leave: %w", err)
	}
	g.mu.Lock()
	g.left = true
	g.mu.Unlock()
	// memberlist's callbacks cannot tell a leave from a failure, so announce it in the tags first.
	g.table.setTags(func(t *Tags) { t.Left = true })
	g.sendLeaveNotice()
	start := time.Now()
	if err := g.memberlist().UpdateNode(timeout / 2); err != nil {
		g.log.Warn("leave was not broadcast in time; other members may report a failure", "error", err)
	}
	if err := g.memberlist().Leave(max(timeout-time.Since(start), time.Millisecond)); err != nil {
		return fmt.Errorf("leave: %w", err)
	}
	return nil
}

// UpdateTags changes the tags that this member advertises. Other members receive them within a second or two.
func (g *Gossip) UpdateTags(t Tags) error {
	t.ID = g.cfg.Name
	if _, err := t.encode(); err != nil {
		return fmt.Errorf("update tags: %w", err)
	}
	if err := g.updating.acquire(g.ctx); err != nil {
		return fmt.Errorf("update tags: %w", ErrClosed)
	}
	defer g.updating.release()
	if err := g.checkActive(); err != nil {
		return fmt.Errorf("update tags: %w", err)
	}
	g.table.setTags(func(old *Tags) { *old = t })
	// The broadcast is asynchronous. The only possible error is the timeout, which is intended.
	_ = g.memberlist().UpdateNode(time.Nanosecond)
	return nil
}

// Tags returns the tags that this member advertises.
func (g *Gossip) Tags() Tags {
	g.table.mu.Lock()
	defer g.table.mu.Unlock()
	return g.table.tags
}

// Addr returns the advertised gossip address of this member, as host:port.
func (g *Gossip) Addr() string {
	m, _ := g.Member(g.cfg.Name)
	return m.Addr
}

// Members returns all known members, including this one, sorted by ID. Members that are dead or have left are listed
// for Config.RememberDead.
func (g *Gossip) Members() []Member { return g.table.list() }

// Member returns one member by its ID.
func (g *Gossip) Member(id string) (Member, bool) {
	g.table.mu.Lock()
	defer g.table.mu.Unlock()
	m, ok := g.table.members[id]
	return m, ok
}

// Forget removes a member that is dead or has left, and reports whether it is no longer listed. Live members are not
// removed, and a member that rejoins is listed again.
func (g *Gossip) Forget(id string) bool { return g.table.forget(id) }

// PeerAddr returns the last advertised peer address of a member, whether or not it is alive. Raft uses it to resolve
// server IDs.
func (g *Gossip) PeerAddr(id string) (string, bool) {
	m, ok := g.Member(id)
	return m.PeerAddr, ok && m.PeerAddr != ""
}

// Conflicts returns the node IDs that two live agents currently claim.
func (g *Gossip) Conflicts() []Conflict { return g.table.conflictList() }

// Changed returns a channel that is signaled when members, tags or conflicts may have changed. Signals are coalesced.
func (g *Gossip) Changed() <-chan struct{} { return g.table.changed }

// checkActive returns an error if the member is closed or has left.
func (g *Gossip) checkActive() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.closed:
		return ErrClosed
	case g.left:
		return errors.New("this member has left")
	}
	return nil
}

// spawn runs f in a goroutine that Close waits for.
func (g *Gossip) spawn(f func()) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return ErrClosed
	}
	g.wg.Go(f)
	return nil
}

// rejoin periodically contacts a random dead member.
func (g *Gossip) rejoin() {
	tick := time.NewTicker(g.cfg.RejoinInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-g.ctx.Done():
			return
		}
		var dead []Member
		for _, m := range g.Members() {
			if m.Status == Dead && m.ID != g.cfg.Name {
				dead = append(dead, m)
			}
		}
		if len(dead) == 0 || g.checkActive() != nil {
			continue
		}
		m := dead[rand.IntN(len(dead))]
		if _, err := g.join(g.ctx, []string{m.Addr}); err != nil {
			g.log.Debug("cannot reconnect to dead member", "id", m.ID, "addr", m.Addr, "error", err)
		}
	}
}

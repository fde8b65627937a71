package network

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/network/nft"
	"github.com/drover-io/drover/state"
)

const (
	// sweepRetry is the time until an unfinished sweep is repeated. Linux sends a challenge ACK at most twice a second.
	sweepRetry = time.Second
	// sweepDelay collects a burst of changes into one sweep, and leaves the CPU to the work that they cause.
	sweepDelay = 100 * time.Millisecond
	// The pause after a sweep keeps sweeps below 1/sweepShare of a CPU, up to this limit.
	maxSweepPause = 10 * time.Second
	sweepShare    = 50
	// stalledAfter is how late a sweep must be for a peer to have rebooted unnoticed.
	stalledAfter = 3 * time.Second
	// maxChallenges is how often the client of a lost connection is challenged before its entry is deleted.
	maxChallenges = 20
	// verifyFor is how long the repetition of a verification waits for the address to respond.
	verifyFor = 30 * time.Second
)

// sweeper resets the TCP connections of this node, its pods and its external clients to lost allocations. Only wake is
// safe for concurrent use.
type sweeper struct {
	conn   *nft.Conn // not that of the rules, because listing connections may take long
	raw    int       // the socket for challenges
	probe  probeFunc
	synced chan struct{} // see wake

	firstIndex uint64   // of the table with which the agent started
	last       *targets // of the last sweep
	missed     bool     // tables may have been missed since then
	unfinished bool     // the same table needs another sweep
	challenges map[nft.TCPFlow]int
	verifying  map[netip.AddrPort]time.Time // the first challenge, for the addresses that await the second
}

// probeFunc returns an error unless an address accepts a connection in time.
type probeFunc func(ctx context.Context, addr netip.AddrPort, wait time.Duration) error

func openSweeper(self int, t *state.NetTable, probe probeFunc) (*sweeper, error) {
	conn, err := nft.Open()
	if err != nil {
		return nil, fmt.Errorf("connect to conntrack: %w", err)
	}

	raw, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open a raw socket: %w", err), conn.Close())
	}

	s := &sweeper{conn: conn, raw: raw, probe: probe, synced: make(chan struct{}, 1)}
	s.firstIndex, s.last, s.missed = t.Index, newTargets(t, self), true
	return s, nil
}

func (s *sweeper) close() error { return errors.Join(s.conn.Close(), unix.Close(s.raw)) }

// wake announces that a table has been applied.
func (s *sweeper) wake() {
	select {
	case s.synced <- struct{}{}:
	default:
	}
}

// requestSweep hands the applied table to the sweeper. n.mu must be held.
func (n *Network) requestSweep() {
	if old := n.syncedTable; n.unswept == nil && old != nil && !maps.Equal(old.Impaired, n.table.Impaired) {
		n.unswept = old
	}
	n.syncedTable = n.table
	n.sweeper.wake()
}

// tableToSweep returns the latest applied table. The sweeper skips those in between, but must learn of the endpoints
// that a node had when it failed.
func (n *Network) tableToSweep() *state.NetTable {
	n.mu.Lock()
	latest, skipped := n.syncedTable, n.unswept
	n.unswept = nil
	n.mu.Unlock()

	if last := n.sweeper.last; skipped != nil && skipped != last.table {
		last.addFormer(skipped)
	}
	return latest
}

// sweepConnections runs the sweeper until ctx is canceled.
func (n *Network) sweepConnections(ctx context.Context) {
	s := n.sweeper
	for rest := time.Duration(0); ; {
		start := time.Now()
		if n.restSweeper(ctx, rest) != nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-s.synced:
			if pause.For(ctx, sweepDelay) != nil {
				return
			}
		case <-time.After(pause.Align(sweepRetry)):
		}
		s.missed = s.missed || time.Since(start) > rest+sweepRetry+stalledAfter
		rest = 0

		t := n.tableToSweep()
		if t == s.last.table && !s.missed && !s.unfinished {
			continue
		}

		var err error
		cost := cpuTime(func() { err = s.sweep(ctx, t) })
		rest = min(cost*sweepShare, maxSweepPause)
		if err != nil {
			s.unfinished, err = true, fmt.Errorf("reset the connections to lost allocations: %w", err)
		}

		n.mu.Lock()
		n.sweepErr = err
		n.mu.Unlock()
	}
}

// restSweeper waits between two sweeps. A node's failure ends the long pause that a large conntrack table causes.
func (n *Network) restSweeper(ctx context.Context, rest time.Duration) error {
	for urgent := false; rest > 0 && !urgent; rest -= sweepRetry {
		if err := pause.For(ctx, min(rest, sweepRetry)); err != nil {
			return err
		}

		n.mu.Lock()
		urgent = !maps.Equal(n.syncedTable.Impaired, n.sweeper.last.table.Impaired)
		n.mu.Unlock()
	}
	return nil
}

// sweep compares the open connections with a table.
func (s *sweeper) sweep(ctx context.Context, t *state.NetTable) error {
	current := newTargets(t, s.last.self)
	current.cached = t.Index == s.firstIndex
	judge := func(f nft.TCPFlow) verdict {
		if f.Mark == lostMark {
			return resetNow
		}
		if f.Unanswered || f.Closed {
			return leaveAlone
		}

		_, verifying := s.verifying[f.Answered]
		return current.judge(f.Flow, s.last, s.missed || verifying)
	}

	flows, err := s.conn.TCPFlows(func(f nft.TCPFlow) bool { return judge(f) != leaveAlone })
	if err != nil {
		return err
	}
	due := map[verdict][]nft.TCPFlow{}
	for _, f := range flows {
		v := judge(f)
		due[v] = append(due[v], f)
	}

	earlier := s.challenges
	s.last, s.missed, s.challenges = current, false, map[nft.TCPFlow]int{}
	err = errors.Join(s.reset(due[resetNow], earlier), s.reset(s.gone(ctx, due[resetIfGone], earlier), nil))
	s.verify(ctx, due[verify])
	s.unfinished = len(due[resetNow])+len(due[resetIfGone])+len(s.verifying) > 0
	return err
}

// verify challenges the clients of connections. It does so again in a later sweep when their address responds, because
// the path to a machine that has just booted may not work yet.
func (s *sweeper) verify(ctx context.Context, flows []nft.TCPFlow) {
	var mu sync.Mutex
	pending := map[netip.AddrPort]time.Time{}
	forEachAddr(flows, func(addr netip.AddrPort, flows []nft.TCPFlow) {
		first, started := s.verifying[addr]
		if !started {
			first = time.Now()
		}

		age := time.Since(first)
		last := age >= verifyFor || age >= sweepRetry && !isSilence(s.probe(ctx, addr, firstProbeWait))
		if !started || last {
			for _, f := range flows {
				challenge(s.raw, f)
			}
		}

		if !last {
			mu.Lock()
			defer mu.Unlock()
			pending[addr] = first
		}
	})
	s.verifying = pending
}

// forEachAddr calls do concurrently with the connections to each address, and waits for all calls.
func forEachAddr(flows []nft.TCPFlow, do func(netip.AddrPort, []nft.TCPFlow)) {
	byAddr := map[netip.AddrPort][]nft.TCPFlow{}
	for _, f := range flows {
		byAddr[f.Answered] = append(byAddr[f.Answered], f)
	}

	var calls errgroup.Group
	calls.SetLimit(maxProbes)
	for addr, flows := range byAddr {
		calls.Go(func() error {
			do(addr, flows)
			return nil
		})
	}
	_ = calls.Wait() // none returns an error
}

// reset marks connections as lost and challenges their clients, given the number of earlier challenges.
func (s *sweeper) reset(flows []nft.TCPFlow, earlier map[nft.TCPFlow]int) error {
	for _, f := range flows {
		if f.Closed || f.Unanswered || earlier[f] >= maxChallenges {
			if err := s.conn.Forget(f); err != nil {
				return err
			}
			continue
		}

		if err := s.conn.SetMark(f, lostMark); err != nil {
			return err
		}
		challenge(s.raw, f)
		s.challenges[f] = earlier[f] + 1
	}
	return nil
}

// gone returns the connections whose addresses do not respond. It verifies the others once, because another
// machine may have their address now.
func (s *sweeper) gone(ctx context.Context, flows []nft.TCPFlow, earlier map[nft.TCPFlow]int) (gone []nft.TCPFlow) {
	var mu sync.Mutex
	forEachAddr(flows, func(addr netip.AddrPort, flows []nft.TCPFlow) {
		wait := firstProbeWait
		if slices.ContainsFunc(flows, func(f nft.TCPFlow) bool { return earlier[f] > 0 }) {
			wait = probeWait // it has responded before
		}
		err := s.probe(ctx, addr, wait)
		// This node refuses for pods without a route. A host that refuses is alive, and its task may be draining.
		noPod := errors.Is(err, unix.ECONNREFUSED) && s.last.table.Range.Contains(addr.Addr())

		mu.Lock()
		defer mu.Unlock()
		if isSilence(err) || noPod {
			gone = append(gone, flows...)
			return
		}

		for _, f := range flows {
			if earlier[f] == 0 {
				challenge(s.raw, f)
			}
			s.challenges[f] = 1
		}
	})
	return gone
}

package server

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/drover-io/drover/state"
)

const (
	// holderLook is the time between looks at the nodes that hold shared addresses, holderLimit how long they have to
	// answer.
	holderLook  = 500 * time.Millisecond
	holderLimit = 400 * time.Millisecond
	// holderLooks is how many times in a row a holder must be silent. One that is cut off takes less time to give the
	// address up: see holdShared in agent/node.
	holderLooks = 4
	// maxHeirs bounds how many others are asked at once whether they can take an address.
	maxHeirs = 16
)

// watchHolders gives the address of a machine that is silent to another node, until ctx ends. Clients wait for it, so
// it does not wait until the node is judged. before led the last term: when it is silent now, it has been for a while.
func (t *term) watchHolders(ctx context.Context, before string) error {
	silent := map[string]int{before: holderLooks - 1} // looks in a row, by node ID
	look := time.NewTicker(holderLook)
	defer look.Stop()
	for {
		silent = t.lookAtHolders(ctx, silent)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-look.C:
		}
	}
}

// lookAtHolders returns for how many looks in a row each silent holder has been so, given what it was before.
func (t *term) lookAtHolders(ctx context.Context, was map[string]int) map[string]int {
	snap := t.s.store.Snapshot()
	if !snap.PodRange().IsValid() {
		return nil
	}
	var holders []*state.Node
	addrs := snap.Holders()
	for id := range addrs {
		holders = append(holders, snap.Node(id))
	}
	now := map[string]int{}
	for _, n := range t.s.silent(ctx, holders) {
		if now[n.ID] = was[n.ID] + 1; now[n.ID] >= holderLooks {
			t.passOn(ctx, snap, addrs[n.ID])
		}
	}
	return now
}

// passOn has a silent holder yield its address, and with it the heirs that are silent, too. It does nothing when all
// are.
func (t *term) passOn(ctx context.Context, snap *state.Snapshot, a netip.Addr) {
	heirs := snap.Heirs(a)
	holder := heirs[0]
	heirs = heirs[1:min(len(heirs), maxHeirs)]
	silent := t.s.silent(ctx, heirs)
	if len(silent) == len(heirs) || ctx.Err() != nil {
		return
	}
	yield := state.YieldAddress{Term: t.number, Time: t.clock.Now()}
	for _, n := range append(silent, holder) {
		yield.NodeIDs = append(yield.NodeIDs, n.ID)
	}
	if _, _, err := t.s.commit(ctx, yield); err != nil {
		t.log.Warn("cannot give a shared address to another node; trying again", "address", a, "error", err)
		return
	}
	t.log.Info("a shared address goes to another node", "address", a, "silent", holder.Name)
}

// silent are the nodes whose machines nothing comes back from.
func (s *Server) silent(ctx context.Context, nodes []*state.Node) (out []*state.Node) {
	ctx, cancel := context.WithTimeout(ctx, holderLimit)
	defer cancel()
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, n := range nodes {
		asking.Go(func() {
			c, err := s.prober.Dial(ctx, n.PeerAddr)
			if err == nil {
				_ = c.Close() // it was to see whether somebody is there
			}
			if err == nil || errors.Is(err, syscall.ECONNREFUSED) {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			out = append(out, n)
		})
	}
	asking.Wait()
	return out
}

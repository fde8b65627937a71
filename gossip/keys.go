package gossip

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// Keys configures gossip encryption. Keys can be rotated without an interruption in three steps: every member installs
// the new key, then every member uses it, and then the old key is removed.
type Keys struct {
	// List holds keys of 16, 24 or 32 bytes. The first key encrypts and all of them decrypt. Members without a valid
	// key are rejected. If List is empty, gossip is not encrypted.
	List [][]byte
	// SpeakClear sends plaintext and HearClear accepts plaintext. They allow members to enable encryption one at a
	// time.
	SpeakClear, HearClear bool
}

func (k Keys) validate() error {
	for _, key := range k.List {
		if err := memberlist.ValidateKey(key); err != nil {
			return fmt.Errorf("encryption key has %d bytes; it must have 16, 24 or 32", len(key))
		}
	}
	return nil
}

// ring returns the keys as a memberlist keyring, or nil if there are none.
func (k Keys) ring() (*memberlist.Keyring, error) {
	if len(k.List) == 0 {
		return nil, nil // plaintext gossip has no keyring
	}
	return memberlist.NewKeyring(k.List, k.List[0])
}

const (
	// reopenTries is the number of attempts to bind the port again after closing it.
	reopenTries = 20
	// rejoinPeers is the number of members to sync with after memberlist is restarted.
	rejoinPeers = 3
)

// SetKeys replaces the encryption keys without losing the member list.
func (g *Gossip) SetKeys(keys Keys) error {
	if err := keys.validate(); err != nil {
		return err
	}
	if err := g.updating.acquire(g.ctx); err != nil {
		return ErrClosed
	}
	defer g.updating.release()
	if err := g.checkActive(); err != nil {
		return err
	}
	current := g.cfg.Keys
	if !g.down && len(current.List) > 0 && len(keys.List) > 0 && current.SpeakClear == keys.SpeakClear &&
		current.HearClear == keys.HearClear {
		g.cfg.Keys = keys
		return replaceKeys(g.ring, keys.List)
	}
	if !g.down && len(current.List) == 0 && len(keys.List) == 0 {
		return nil
	}
	g.cfg.Keys = keys
	return g.reopen()
}

// replaceKeys makes keys the contents of ring.
func replaceKeys(ring *memberlist.Keyring, keys [][]byte) error {
	for _, key := range keys {
		if err := ring.AddKey(key); err != nil {
			return err
		}
	}
	if err := ring.UseKey(keys[0]); err != nil {
		return err
	}
	for _, old := range ring.GetKeys() {
		if !slices.ContainsFunc(keys, func(k []byte) bool { return slices.Equal(k, old) }) {
			if err := ring.RemoveKey(old); err != nil {
				return err
			}
		}
	}
	return nil
}

// reopen restarts memberlist, which cannot change at run time whether it sends or accepts plaintext.
func (g *Gossip) reopen() error {
	if err := g.joining.acquire(g.ctx); err != nil {
		return ErrClosed
	}
	defer g.joining.release()
	var others []string
	for _, m := range g.Members() {
		if m.Status == Alive && m.ID != g.cfg.Name {
			others = append(others, m.Addr)
		}
	}
	g.events.stopped.Store(true)
	g.down = true
	if err := g.memberlist().Shutdown(); err != nil {
		return fmt.Errorf("restart gossip: %w", err)
	}
	if err := g.restart(); err != nil {
		return fmt.Errorf("restart gossip: %w", err)
	}
	g.down = false
	joined := 0
	for _, addr := range others {
		if n, err := g.memberlist().Join([]string{addr}); err == nil {
			joined += n
		}
		if joined >= rejoinPeers || g.ctx.Err() != nil {
			break
		}
	}
	if joined > 0 || len(others) == 0 {
		g.table.markMissingDead(g.memberlist().Members())
	}
	return nil
}

// restart starts memberlist on its previous port.
func (g *Gossip) restart() error {
	for try := 1; ; try++ {
		err := g.start()
		if err == nil || try == reopenTries {
			return err
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-g.ctx.Done():
			return ErrClosed
		}
	}
}

// start starts memberlist.
func (g *Gossip) start() error {
	g.events = &eventFilter{table: g.table}
	mc, err := g.memberlistConfig()
	if err != nil {
		return err
	}
	list, err := memberlist.Create(mc)
	if err != nil {
		return errors.Join(fmt.Errorf("start gossip: %w", err), mc.Transport.Shutdown())
	}
	g.ring, g.cfg.BindPort = mc.Keyring, mc.BindPort
	g.list.Store(list)
	g.transport.Store(&mc.Transport)
	return nil
}

func (g *Gossip) memberlist() *memberlist.Memberlist { return g.list.Load() }

// eventFilter forwards the events of one memberlist instance until that is stopped. Its timers can still fire after it
// has been shut down.
type eventFilter struct {
	*table
	stopped atomic.Bool
}

// NotifyJoin implements memberlist.EventDelegate.
func (s *eventFilter) NotifyJoin(n *memberlist.Node) {
	if !s.stopped.Load() {
		s.table.NotifyJoin(n)
	}
}

// NotifyUpdate implements memberlist.EventDelegate.
func (s *eventFilter) NotifyUpdate(n *memberlist.Node) {
	if !s.stopped.Load() {
		s.table.NotifyUpdate(n)
	}
}

// NotifyLeave implements memberlist.EventDelegate.
func (s *eventFilter) NotifyLeave(n *memberlist.Node) {
	if !s.stopped.Load() {
		s.table.NotifyLeave(n)
	}
}

// markMissingDead marks every live member that is not in alive as dead.
func (t *table) markMissingDead(alive []*memberlist.Node) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, m := range t.members {
		if m.Status == Alive && !slices.ContainsFunc(alive, func(n *memberlist.Node) bool { return n.Name == id }) {
			m.Status, m.Since = Dead, time.Now()
			t.members[id] = m
		}
	}
	t.notify()
}

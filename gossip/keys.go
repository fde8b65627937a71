package gossip

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// Keys are how gossip is encrypted. Members that have changed their keys in steps understand each other all the while:
// first all know the new one, then all use it, then the old one goes.
type Keys struct {
	// List has keys of 16, 24 or 32 bytes. The first encrypts, all decrypt, and who has none is kept out. Without any,
	// everything is in the clear.
	List [][]byte
	// SpeakClear encrypts nothing yet, and HearClear understands who does not: members get their first key one by one.
	SpeakClear, HearClear bool
}

func (k Keys) validate() error {
	for _, key := range k.List {
		if err := memberlist.ValidateKey(key); err != nil {
			return fmt.Errorf("encrypt key has %d bytes, need 16, 24 or 32", len(key))
		}
	}
	return nil
}

// ring is the keys as memberlist takes them; nil for none.
func (k Keys) ring() (*memberlist.Keyring, error) {
	if len(k.List) == 0 {
		return nil, nil //nolint:nilnil // gossip in the clear has no keyring
	}
	return memberlist.NewKeyring(k.List, k.List[0])
}

const (
	// reopenTries is how often the port is tried that was just closed.
	reopenTries = 20
	// greet is how many members are asked who is there after gossip was opened anew.
	greet = 3
)

// SetKeys changes the keys. Who was there stays so.
func (g *Gossip) SetKeys(keys Keys) error {
	if err := keys.validate(); err != nil {
		return err
	}
	if err := g.updating.take(g.ctx); err != nil {
		return ErrClosed
	}
	defer g.updating.give()
	if err := g.open(); err != nil {
		return err
	}
	now := g.cfg.Keys
	if !g.down && len(now.List) > 0 && len(keys.List) > 0 && now.SpeakClear == keys.SpeakClear &&
		now.HearClear == keys.HearClear {
		g.cfg.Keys = keys
		return exchange(g.ring, keys.List)
	}
	if !g.down && len(now.List) == 0 && len(keys.List) == 0 {
		return nil
	}
	g.cfg.Keys = keys
	return g.reopen()
}

// exchange gives a keyring other keys.
func exchange(ring *memberlist.Keyring, keys [][]byte) error {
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

// reopen starts memberlist anew, as it cannot change whether it understands what is in the clear.
func (g *Gossip) reopen() error {
	if err := g.joining.take(g.ctx); err != nil {
		return ErrClosed
	}
	defer g.joining.give()
	var others []string
	for _, m := range g.Members() {
		if m.Status == Alive && m.ID != g.cfg.Name {
			others = append(others, m.Addr)
		}
	}
	g.session.over.Store(true)
	g.down = true
	if err := g.memberlist().Shutdown(); err != nil {
		return fmt.Errorf("open gossip anew: %w", err)
	}
	if err := g.restart(); err != nil {
		return fmt.Errorf("open gossip anew: %w", err)
	}
	g.down = false
	met := 0
	for _, addr := range others {
		if n, err := g.memberlist().Join([]string{addr}); err == nil {
			met += n
		}
		if met >= greet || g.ctx.Err() != nil {
			break
		}
	}
	if met > 0 || len(others) == 0 {
		g.table.settle(g.memberlist().Members())
	}
	return nil
}

// restart starts memberlist on the port that it had.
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
	g.session = &session{table: g.table}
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
	return nil
}

func (g *Gossip) memberlist() *memberlist.Memberlist { return g.list.Load() }

// session passes on what one memberlist tells, until it is over: timers of one that was shut down still call.
type session struct {
	*table
	over atomic.Bool
}

// NotifyJoin is told that a member appeared or came back.
func (s *session) NotifyJoin(n *memberlist.Node) {
	if !s.over.Load() {
		s.table.NotifyJoin(n)
	}
}

// NotifyUpdate is told that a member's tags changed.
func (s *session) NotifyUpdate(n *memberlist.Node) {
	if !s.over.Load() {
		s.table.NotifyUpdate(n)
	}
}

// NotifyLeave is told that a member died or left.
func (s *session) NotifyLeave(n *memberlist.Node) {
	if !s.over.Load() {
		s.table.NotifyLeave(n)
	}
}

// settle finds those dead who are not among the live ones.
func (t *table) settle(alive []*memberlist.Node) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, m := range t.members {
		if m.Status == Alive && !slices.ContainsFunc(alive, func(n *memberlist.Node) bool { return n.Name == id }) {
			m.Status, m.Since = Dead, time.Now()
			t.members[id] = m
		}
	}
	t.mark()
}

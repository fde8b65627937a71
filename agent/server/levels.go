package server

import (
	"context"
	"slices"
	"sync"

	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// featureLevels holds the highest feature level that each server has announced in this term.
type featureLevels struct {
	mu        sync.Mutex
	announced map[string]int
}

func newFeatureLevels() *featureLevels { return &featureLevels{announced: map[string]int{}} }

func (l *featureLevels) set(id string, level int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.announced[id] = level
}

func (l *featureLevels) of(id string) (level int, known bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	level, known = l.announced[id]
	return level, known
}

// common returns the highest feature level that all servers support. known is false until all have announced theirs.
func (l *featureLevels) common(servers []consensus.Peer) (level int, known bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, s := range servers {
		announced, ok := l.announced[s.ID]
		if !ok {
			return 0, false
		}
		if i == 0 || announced < level {
			level = announced
		}
	}
	return level, len(servers) > 0
}

// heldLevel limits a level to the one that the agents from before an upgrade support, but not below
// feature.MinLevel. u may be nil.
func heldLevel(u *state.Upgrade, level int) int {
	// A server that returns after the finalization restores its previous binary if the new agent fails.
	mayRevert := func(n state.UpgradeNode) bool { return n.Server && n.Status == state.UpgradeNodeRestarting }
	if u == nil || u.Ended() && !slices.ContainsFunc(u.Nodes, mayRevert) {
		return level
	}
	return min(level, max(u.Level, feature.MinLevel))
}

// raiseLevel raises the feature level once every server in the Raft configuration supports it, unless an upgrade can
// still be rolled back.
func (t *term) raiseLevel(ctx context.Context) error {
	t.levels.set(t.s.cfg.NodeID, state.MaxLevel)
	level, known := t.levels.common(t.s.raft.Peers())
	level = heldLevel(t.s.store.Snapshot().Upgrade(), level)
	if !known || level <= t.s.store.Snapshot().Level() {
		return nil
	}

	return t.commitLevel(ctx, level)
}

func (t *term) commitLevel(ctx context.Context, level int) error {
	_, _, err := t.s.commit(ctx, state.RaiseLevel{
		Term: t.number, Level: level, Time: t.clock.Now(), PodRange: t.s.cfg.Network.Range,
		NewCluster: t.s.store.Snapshot().IsNew(), Encryption: t.initialEncryption(level),
	})
	if err == nil {
		t.log.Info("raised the cluster's feature level", "level", level)
	}
	return err
}

// initialEncryption returns the encryption of the pod network for a new cluster that starts at the given level, or ""
// for any other cluster.
func (t *term) initialEncryption(level int) string {
	switch {
	case level < feature.EncryptedPods || !t.s.store.Snapshot().IsNew():
		return ""
	case t.s.cfg.Network.Transport == config.TransportRouted: // the operator has chosen a transport without tunnels
		return state.EncryptionPreferred
	}
	return state.EncryptionRequired
}

// raisesLevel reports whether an encoded command may raise the feature level. A snapshot after each one means that a
// server soon has no entries of an older level to replay.
func raisesLevel(command []byte) bool { return state.KindOf(command) == "RaiseLevel" }

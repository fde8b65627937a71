package server

import (
	"context"
	"slices"
	"sync"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/internal/keylock"
	"github.com/drover-io/drover/state"
)

// featureLevels holds the highest feature level that each server has announced in this term.
type featureLevels struct {
	mu        sync.Mutex
	announced map[string]int

	raising keylock.Set // with one key; see commitAtLevel
	inDoubt bool        // guarded by raising; the last proposal failed, and may still raise the level
}

func newFeatureLevels() *featureLevels { return &featureLevels{announced: map[string]int{}} }

func (l *featureLevels) set(id string, level int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.announced[id] = level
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

// heldLevel limits a level to the one that the agents from before an upgrade support. u may be nil.
func heldLevel(u *state.Upgrade, level int) int {
	// A server that returns after the finalization restores its previous binary if the new agent fails.
	mayRevert := func(n state.UpgradeNode) bool { return n.Server && n.Status == state.UpgradeNodeRestarting }
	if u == nil || u.Ended() && !slices.ContainsFunc(u.Nodes, mayRevert) {
		return level
	}
	return min(level, u.Level)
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

	defer t.levels.raising.Lock("")()
	_, _, err := t.s.commit(ctx, state.RaiseLevel{
		Term: t.number, Level: level, Time: t.clock.Now(), PodRange: t.s.cfg.Network.Range,
		NewCluster: level >= 4 && t.s.store.Snapshot().IsNew(),
	})
	t.levels.inDoubt = err != nil
	if err == nil {
		t.log.Info("raised the cluster's feature level", "level", level)
	}
	return err
}

// commitAtLevel commits a command unless the feature level has changed. The level does not rise meanwhile.
func (t *term) commitAtLevel(ctx context.Context, cmd state.Command, level int) (value any, index uint64, err error) {
	unlock, err := t.levels.raising.LockContext(ctx, "")
	if err != nil {
		return nil, 0, err
	}
	defer unlock()

	if t.s.store.Snapshot().Level() != level || t.levels.inDoubt {
		return nil, 0, api.NewError(api.CodeBusy, "try again", "the cluster's feature level changed during the request")
	}
	return t.s.commit(context.WithoutCancel(ctx), cmd) // a canceled proposal may still enter the log
}

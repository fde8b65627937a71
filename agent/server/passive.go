package server

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// resume activates a passive cluster, and then takes over the backup location. In this order, a recovery does not
// depend on the location.
func (t *term) resume(ctx context.Context) error {
	snap := t.s.store.Snapshot()
	if !snap.Passive() {
		return t.offsite.Resume(ctx)
	}

	if err := t.s.checkOriginalStopped(ctx, snap); err != nil {
		return err
	}
	if _, _, err := t.s.commit(ctx, state.ActivateCluster{Time: t.clock.Now()}); err != nil {
		return err
	}
	t.log.Warn("the restored cluster now replaces the original")

	if snap.BackupSettings().Location == "" {
		return nil
	}
	if err := t.offsite.Resume(ctx); err != nil {
		return api.NewError(api.CodeConflict, "fix the location or configure another, then repeat the command",
			"the cluster is now active, but backups remain paused: %s", err)
	}
	return nil
}

// checkOriginalStopped returns an error if a machine of the original responds that cannot join this cluster.
func (s *Server) checkOriginalStopped(ctx context.Context, snap *state.Snapshot) error {
	ctx, cancel := context.WithTimeout(ctx, staleAfter)
	defer cancel()

	var all errgroup.Group
	for _, addr := range snap.ReplacedAddrs() {
		all.Go(func() error { return s.checkStopped(ctx, snap, addr) })
	}
	return all.Wait()
}

func (s *Server) checkStopped(ctx context.Context, snap *state.Snapshot, addr string) error {
	id, err := s.cfg.Identify(ctx, addr)
	if err != nil {
		return nil // no agent there has a certificate of this cluster
	}
	if m := snap.TrustedNode(id); m != nil && (!m.Server || !snap.IsFormerMember(id)) {
		return nil // another member has the address now
	}

	if removed := snap.RemovedNode(id); removed != nil {
		return api.NewError(api.CodeConflict,
			"do not resume a rehearsal. In a recovery, keep that data by restoring again on empty machines and "+
				"resuming before you remove any node, or give it up by powering that machine off",
			"node %s of the original cluster is running at %s, but was removed here; it may have newer data than "+
				"the backup", removed.Name, addr)
	}

	if p, err := s.peers.Server(addr).Progress(ctx); err == nil && !p.HasLog {
		return nil
	}
	return api.NewError(api.CodeConflict,
		"do not resume a rehearsal; if this cluster replaces the original, stop that agent first",
		"a server of the original cluster is running at %s", addr)
}

// mayBeOriginals reports whether the cluster is passive and a node that it does not trust may be the original's. That
// node must get no response, because it would stop if it were told that it is not a member.
func mayBeOriginals(snap *state.Snapshot, id string) bool {
	return snap.IsFormerMember(id) || snap.Passive() && snap.RemovedNode(id) == nil
}

// hasFormerMembers reports whether machines of the original may return once the cluster is active.
func hasFormerMembers(snap *state.Snapshot) bool {
	for m := range snap.TrustedNodes() {
		if snap.IsFormerMember(m.NodeID) {
			return true
		}
	}
	return false
}

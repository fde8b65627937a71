package backupleader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup/rest"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
)

const (
	restorePoll = 100 * time.Millisecond // the least time between two looks at the state
	// placeInterval is the time between attempts to place the same restores, and to contact a former member.
	placeInterval    = 2 * time.Second
	lookupTimeout    = 10 * time.Second
	progressInterval = 2 * time.Second
	// Each attempt downloads the volume again, so the delay doubles.
	minRestoreRetry = 2 * time.Second
	maxRestoreRetry = 5 * time.Minute
	// nodeAttempts is the number of failures after which a restore tries another node.
	nodeAttempts = 3
)

// errNotYet means that the node is still preparing the volume.
var errNotYet = errors.New("the volume is being created or moved")

// restoreTask is a restore into one target, or the wait for a former member.
type restoreTask struct {
	restore  state.RestoreRef
	target   state.RestoreTarget
	member   string
	location string // with its credentials, so that correcting them ends the delay
}

// RunRestores carries out the restores in the state until ctx is canceled.
func (s *Service) RunRestores(ctx context.Context) error {
	var tasks sync.WaitGroup
	defer panics.Wait(&tasks)
	running := map[restoreTask]context.CancelFunc{}

	for ctx.Err() == nil {
		changed := s.cfg.Store.Watch(state.KeyIndex()) // KeyAll misses restores, whose table has no topic
		wanted := restoreTasks(s.cfg.Store.Snapshot())
		for task, cancel := range running {
			if !wanted[task] {
				cancel()
				delete(running, task)
			}
		}
		for task := range wanted {
			if running[task] == nil {
				taskCtx, cancel := context.WithCancel(ctx)
				running[task] = cancel
				tasks.Go(func() { s.runRestoreTask(taskCtx, task) })
			}
		}

		_ = pause.For(ctx, restorePoll) // the loop checks ctx
		select {
		case <-ctx.Done():
		case <-changed.C():
		}
		changed.Stop()
	}
	return ctx.Err()
}

// restoreTasks returns the tasks that should be running. The zero task places restores.
func restoreTasks(snap *state.Snapshot) map[restoreTask]bool {
	wanted, settings := map[restoreTask]bool{}, snap.BackupSettings()
	for _, n := range snap.AwaitedNodes() {
		wanted[restoreTask{member: n.NodeID}] = true
	}

	for _, r := range snap.VolumeRestores() {
		if r.Failing && snap.RestoreMayMove(r) {
			wanted[restoreTask{}] = true
		}

		target := snap.RestoreTarget(r)
		switch n := snap.Node(target.NodeID); {
		case r.Ended != 0:
		case snap.RestoreNeedsNode(r):
			wanted[restoreTask{}] = true
		case snap.AwaitsNode(target.NodeID):
		case r.Standby && (n == nil || n.Removed()): // a replica may have survived
		default:
			location := fmt.Sprint(settings.Location, settings.Credentials)
			wanted[restoreTask{restore: r.Ref(), target: target, location: location}] = true
		}
	}
	return wanted
}

// runRestoreTask repeats a task until the state no longer calls for it.
func (s *Service) runRestoreTask(ctx context.Context, task restoreTask) {
	for retry, failures := minRestoreRetry, 0; ctx.Err() == nil; {
		delay := placeInterval
		switch {
		case task == restoreTask{}:
			s.placeRestores(ctx)
		case task.member != "":
			s.contactMember(ctx, task.member)
		default:
			attempted, err := s.advanceRestore(ctx, task)
			if err != nil && !errors.Is(err, errNotYet) && !ofLocation(err) {
				failures++
			}
			s.reportRestore(ctx, task.restore, err, failures >= nodeAttempts)
			if attempted {
				delay, retry = retry, min(2*retry, maxRestoreRetry)
			}
		}
		_ = pause.For(ctx, delay) // the loop checks ctx
	}
}

func (s *Service) placeRestores(ctx context.Context) {
	snap, searching := s.cfg.Store.Snapshot(), map[state.RestoreRef]bool{}
	for _, r := range snap.VolumeRestores() {
		if !r.Standby || !snap.RestoreNeedsNode(r) {
			continue
		}

		var found bool
		var err error
		if snap.StandbyDirectory(r) != nil {
			found, err = s.adoptMovedDirectory(ctx, snap, r)
		}
		if !found && err == nil {
			err = s.checkNotConverted(ctx, snap, r)
		}
		s.reportRestore(ctx, r.Ref(), err, false)
		if found {
			return
		}
		searching[r.Ref()] = err != nil
	}

	for _, cmd := range sched.Restores(snap, s.cfg.Now()) {
		var refs []state.RestoreRef
		switch cmd := cmd.(type) {
		case state.PlaceRestores:
			refs = cmd.Restores
		case state.UpdateRestore:
			refs = append(refs, cmd.Restore)
		}
		if slices.ContainsFunc(refs, func(ref state.RestoreRef) bool { return searching[ref] }) {
			continue
		}

		err := s.cfg.Commit(ctx, cmd)
		for _, ref := range refs {
			s.reportRestore(ctx, ref, err, false)
		}
	}
}

// contactMember records the return of a member that has no reason to register again.
func (s *Service) contactMember(ctx context.Context, id string) {
	snap, addr := s.cfg.Store.Snapshot(), ""
	if n := snap.Node(id); n != nil {
		addr = n.PeerAddr
	} else if m := snap.TrustedNode(id); m != nil {
		addr = m.PeerAddr
	}
	if addr == "" {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, placeInterval)
	defer cancel()
	if pong, err := s.cfg.Peer(addr).Ping(ctx); err == nil && pong.NodeID == id {
		_ = s.cfg.Commit(ctx, state.NoteNodeReturn{Term: s.cfg.Term, NodeID: id, Time: s.cfg.Now()}) // it is retried
	}
}

func (s *Service) updateRestore(ctx context.Context, ref state.RestoreRef, cmd state.UpdateRestore) error {
	cmd.Term, cmd.Restore, cmd.Time = s.cfg.Term, ref, s.cfg.Now()
	return s.cfg.Commit(ctx, cmd)
}

// reportRestore stores why a restore has failed, unless that is known.
func (s *Service) reportRestore(ctx context.Context, ref state.RestoreRef, err error, failing bool) {
	r := s.cfg.Store.Snapshot().ActiveRestore(ref)
	if r == nil || err == nil || errors.Is(err, errNotYet) || ctx.Err() != nil {
		return
	}

	report := state.UpdateRestore{Op: state.RestoreReport, Problem: shorten(err.Error()), Failing: failing}
	if r.Problem != report.Problem || r.Failing != failing {
		s.cfg.Log.Warn("cannot restore a volume", "volume", ref.Key, "error", err)
		_ = s.updateRestore(ctx, ref, report) // the next attempt reports again
	}
}

// advanceRestore takes the next step of a restore that has a node. attempted is set if it sent a request to the node.
func (s *Service) advanceRestore(ctx context.Context, task restoreTask) (attempted bool, err error) {
	snap := s.cfg.Store.Snapshot()
	r := snap.ActiveRestore(task.restore)
	if r == nil || !restoreTasks(snap)[task] {
		return false, nil
	}

	if snap.StandbyDirectory(r) != nil {
		return false, s.locateDirectory(ctx, snap, r)
	}
	returnedEmpty := r.Standby && r.Origin != "" && !slices.Contains(snap.VolumeOwner(r.Key).Nodes, r.Origin)
	if returnedEmpty {
		if err := s.checkNotConverted(ctx, snap, r); err != nil {
			return false, err
		}
	}
	adopted := r.PoolID != "" && r.PoolID != task.target.PoolID // see Snapshot.AdoptsImage
	if r.Standby || adopted {
		return false, s.updateRestore(ctx, r.Ref(), state.UpdateRestore{Op: state.RestoreDrop})
	}
	if reason := abandonReason(snap, r); reason != "" {
		return false, s.updateRestore(ctx, r.Ref(), state.UpdateRestore{Op: state.RestoreAbandon, Problem: reason})
	}
	if err := checkRestoreTarget(snap, r); err != nil {
		return false, err
	}

	restored, err := s.restoreOnNode(ctx, snap, r)
	if err != nil {
		return true, err
	}
	s.cfg.Log.Info("restored a volume", "volume", r.Key, "backup", r.Backup, "node", task.target.NodeID)
	return true, s.updateRestore(ctx, r.Ref(),
		state.UpdateRestore{Op: state.RestoreComplete, Target: task.target, Previous: restored.Previous})
}

// abandonReason returns why a restore must not or cannot be carried out, or "".
func abandonReason(snap *state.Snapshot, r *state.VolumeRestore) string {
	switch {
	case r.From.Snapshot == "":
		return fmt.Sprintf("backup %s does not have the volume", r.Backup)
	case r.Generation != snap.Generation() && !r.Empty:
		return "the cluster's state was restored in the meantime, so the volume may have newer data"
	}
	return ""
}

// checkRestoreTarget returns why the node cannot start a restore now.
func checkRestoreTarget(snap *state.Snapshot, r *state.VolumeRestore) error {
	target, v := snap.RestoreTarget(r), snap.Volume(r.Key)
	pooled := target.PoolID != ""

	switch n := snap.Node(target.NodeID); {
	case pooled && snap.PrimaryFault(v) != "":
		return fmt.Errorf("%s; %s", snap.PrimaryFault(v), snap.PrimaryRemedy(v))
	case n.Status != state.NodeStatusReady:
		return fmt.Errorf("node %s is %s", n.Name, n.Status)
	case n.Attributes[state.AttrRestic] == "":
		return fmt.Errorf("node %s lacks restic; install it", n.Name)
	case pooled && !v.Pool.Created && v.Pool.Primary().Status.Problem != "":
		return fmt.Errorf("node %s cannot create the volume: %s", n.Name, v.Pool.Primary().Status.Problem)
	case !target.Settled:
		return errNotYet
	}
	return nil
}

func (s *Service) restoreOnNode(ctx context.Context, snap *state.Snapshot,
	r *state.VolumeRestore) (restored *api.RestoredVolume, err error) {
	defer s.pruning.pause()()
	l, err := s.open(snap)
	if err != nil {
		return nil, err
	}

	reportedAt, copied := time.Now(), int64(0)
	progress := func(p api.NodeBackupProgress) {
		if p.Done > copied && time.Since(reportedAt) >= progressInterval {
			reportedAt, copied = time.Now(), p.Done
			report := state.UpdateRestore{Op: state.RestoreReport, Copied: copied, Problem: r.Problem}
			_ = s.updateRestore(ctx, r.Ref(), report) // only for display
		}
	}

	n, req := snap.Node(snap.RestoreTarget(r).NodeID), restoreRequest(snap, r)
	err = s.withGrants(ctx, l, n.ID, rest.Read, []string{r.From.Repository},
		func(ctx context.Context, access []api.BackupAccess) (err error) {
			req.Gateway, req.Access = s.cfg.Gateway, access[0]
			if restored, err = s.cfg.Peer(n.PeerAddr).NodeRestore(ctx, req, progress); err != nil {
				return nodeError(n.Name, err)
			}
			return nil
		})
	s.suspect(ctx, l, r.From.Repository, err)
	return restored, err
}

func restoreRequest(snap *state.Snapshot, r *state.VolumeRestore) *api.NodeRestoreRequest {
	to, from := snap.RestoreTarget(r), r.From
	req := &api.NodeRestoreRequest{
		Volume: api.VolumeDataRequest{Key: r.Key, Dir: to.Dir, PoolID: to.PoolID, Generation: to.Generation,
			KeepAs: cmp.Or(snap.VolumeOwner(r.Key).Pending.KeepAs, state.UndoPrefix)},
		From: api.SavedVolume{Snapshot: from.Snapshot, Bytes: from.Bytes, Mode: from.Mode, UID: from.UID,
			GID: from.GID, Allocated: from.Allocated},
		IfEmpty: r.Generation != snap.Generation(), // it may have completed, and jobs may have written since
	}

	if !r.Empty {
		limitMB, volumes := snap.SnapshotShare(snap.VolumeOwner(r.Key).Namespaces()[0])
		var ids []string
		for _, v := range volumes {
			if v.Pool.Member(to.NodeID) != nil {
				ids = append(ids, v.Pool.ID)
			}
		}
		req.Volume.ShareMB, req.Volume.SharedBy = limitMB, strings.Join(ids, " ")
	}
	return req
}

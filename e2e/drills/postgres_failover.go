package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/postgres"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// dateError is how far the dates that a cluster records may differ from the clock.
const dateError = time.Second

// failover is the outcome of a node's death.
type failover struct {
	took     time.Duration
	commits  []postgres.Commit // all that the node had acknowledged
	snapshot string            // the name under which it must keep them
}

// failOver kills the database's node, and compares the loss with what the cluster has stated before and afterwards.
func (p *postgresDrill) failOver(ctx context.Context, victim *testbed.Node) (f failover, err error) {
	if _, err := p.load.WaitCommits(ctx, time.Now(), commitsPerStep); err != nil {
		return f, err
	}
	asked := time.Now()
	v, _, err := victim.API.Volume(ctx, p.db.Name, api.QueryOptions{})
	if err != nil {
		return f, err
	}
	announced := v.Replication.Loss
	if announced == nil || announced.Since == 0 {
		return f, fmt.Errorf("the status has no bound of the loss: %s", v.Replication.LossText)
	}
	died := time.Now()
	if err := victim.Crash(); err != nil {
		return f, err
	}
	off := time.Now()
	first, err := p.load.WaitCommits(ctx, off, commitsPerStep)
	if err != nil {
		return f, err
	}
	commits := p.load.Commits()
	missing, err := p.db.Verify(ctx, commits)
	if err != nil {
		return f, err
	}
	if v, err = p.db.WaitReplicated(ctx); err != nil { // the third node replaces the replica
		return f, err
	}
	recorded := v.Pool.LastFailover
	if recorded == nil || recorded.Time < asked.UnixNano() || v.NodeName == victim.Name {
		return f, fmt.Errorf("the volume is on %s, and its last failover is %+v", v.NodeName, recorded)
	}
	p.countLost(missing, asked.Add(-announced.AtMost), "failover")
	var period time.Duration
	if len(missing) > 0 {
		from, until := missing[0].Acked, missing[len(missing)-1].Sent
		if from.Add(dateError).UnixNano() < recorded.LostFrom || until.UnixNano() > recorded.LostUntil ||
			until.After(off) {
			return f, fmt.Errorf("the commits from %s to %s are lost, but the volume records %s to %s", from, until,
				time.Unix(0, recorded.LostFrom), time.Unix(0, recorded.LostUntil))
		}
		period = died.Sub(from)
	}
	p.load.Forget(missing)
	p.progress("%s died: the database is on %s, without %d commits of the last %.2f s (announced: %.2f s)", victim.Name,
		v.NodeName, len(missing), period.Seconds(), (announced.AtMost + died.Sub(asked)).Seconds())
	return failover{took: first.Acked.Sub(died), snapshot: recorded.Snapshot,
		commits: slices.DeleteFunc(commits, func(c postgres.Commit) bool { return c.Sent.After(off) })}, nil
}

// bringBack boots a former primary. It must not start the database, and must keep the commits that were lost.
func (p *postgresDrill) bringBack(ctx context.Context, n *testbed.Node, f failover) error {
	if err := n.PowerOn(); err != nil {
		return err
	}
	started := false
	if _, err := waitfor.Poll(ctx, 2*time.Minute, 50*time.Millisecond, func(ctx context.Context) error {
		started = started || len(testbed.Named(n.Processes(), "postgres")) > 0
		list, err := n.API.VolumeSnapshots(ctx, p.db.Name, api.QueryOptions{})
		if err == nil && !slices.ContainsFunc(list.Snapshots, func(s api.VolumeSnapshot) bool {
			return s.Name == f.snapshot && s.Kind == api.SnapshotLost
		}) {
			err = fmt.Errorf("there is no snapshot %s; warnings: %q", f.snapshot, list.Warnings)
		}
		return err
	}); err != nil {
		return err
	}
	if started {
		return errors.New("it has started the database again")
	}
	if err := p.verifyLostSnapshot(ctx, f); err != nil {
		return err
	}
	p.progress("%s is back, and its snapshot %s has every commit", n.Name, f.snapshot)
	if _, err := p.settle(ctx); err != nil {
		return err
	}
	if err := p.verifyAll(ctx, p.db, p.load.Commits(), "return"); err != nil {
		return err
	}
	_, err := waitfor.Poll(ctx, time.Minute, 500*time.Millisecond, func(ctx context.Context) error {
		return p.drover(ctx, "health")
	})
	return err
}

// verifyLostSnapshot runs a second database on the snapshot of a former primary, as the manual describes, and then
// deletes both.
func (p *postgresDrill) verifyLostSnapshot(ctx context.Context, f failover) error {
	db, err := postgres.New(p.bed, "recovered")
	if err != nil {
		return err
	}
	archive := filepath.Join(p.dir, f.snapshot+".tar")
	if err := p.commands(ctx,
		[]string{"volume", "export", p.db.Name, archive, "--snapshot", f.snapshot},
		[]string{"volume", "create", db.Name, "--capacity", volumeCapacity},
		[]string{"volume", "import", db.Name, archive},
	); err != nil {
		return err
	}
	if err := errors.Join(os.Remove(archive), db.Start(ctx)); err != nil {
		return err
	}
	if err := errors.Join(p.verifyAll(ctx, db, f.commits, "snapshot "+f.snapshot), db.Stop(ctx)); err != nil {
		return err
	}
	return p.commands(ctx,
		[]string{"volume", "delete", "--yes", db.Name},
		[]string{"volume", "snapshot", "delete", "--yes", p.db.Name, f.snapshot})
}

// commands runs commands until one fails.
func (p *postgresDrill) commands(ctx context.Context, commands ...[]string) error {
	for _, args := range commands {
		if err := p.drover(ctx, args...); err != nil {
			return err
		}
	}
	return nil
}

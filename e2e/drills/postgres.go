package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/postgres"
	"github.com/drover-io/drover/e2e/testbed"
)

const (
	snapshotCount = 12
	// commitsPerStep is how many commits precede and follow each step, to show that it happened under load.
	commitsPerStep = 200
	volumeCapacity = "384MiB"
)

// postgresDrill takes a replicated PostgreSQL through snapshots and restores, and then in each run through a drain, the
// death of its node, and that node's return. It counts as lost only the commits that Drover had promised to keep.
type postgresDrill struct {
	*rig
	db   *postgres.Database
	load *postgres.Load
}

func postgresDrills() []drill {
	p := &postgresDrill{}
	return []drill{{
		name: "postgres", driver: testbed.DriverExec, servers: 3, lane: 1, runTime: time.Minute, maxRuns: 4,
		config: postgres.AgentConfig(3072), prepare: p.prepare, run: p.run,
	}}
}

// drover runs a command that must succeed.
func (p *postgresDrill) drover(ctx context.Context, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	return p.bed.RunningNodes()[0].Do(ctx, args...)
}

func (p *postgresDrill) prepare(ctx context.Context, r *rig) (err error) {
	p.rig = r
	if p.db, err = postgres.New(r.bed, "pg"); err != nil {
		return err
	}
	if err := p.drover(ctx, "volume", "create", p.db.Name, "--capacity", volumeCapacity, "--replicas", "1",
		"--replication-interval", "2s", "--failover-after", "0s"); err != nil {
		return err
	}
	if err := p.db.Start(ctx); err != nil {
		return err
	}
	if p.load, err = postgres.NewLoad(ctx, p.db); err != nil {
		return err
	}
	snapshots, err := p.takeSnapshots(ctx)
	if err != nil {
		return err
	}
	return p.restoreSnapshots(ctx, snapshots)
}

// volumeSnapshot is a snapshot that was taken between two times.
type volumeSnapshot struct {
	name       string
	start, end time.Time
}

// takeSnapshots takes snapshots under load, every other one during a checkpoint.
func (p *postgresDrill) takeSnapshots(ctx context.Context) (snapshots []volumeSnapshot, err error) {
	defer p.load.Start(ctx)()
	for i := range snapshotCount {
		if _, err := p.load.WaitCommits(ctx, time.Now(), commitsPerStep); err != nil {
			return nil, err
		}
		s := volumeSnapshot{name: fmt.Sprint("load-", i), start: time.Now()}
		var g errgroup.Group
		g.Go(func() error { return p.drover(ctx, "volume", "snapshot", "create", p.db.Name, s.name) })
		if i%2 == 1 {
			g.Go(func() error {
				_, err := p.db.Query(ctx, "CHECKPOINT")
				return err
			})
		}
		if err := g.Wait(); err != nil {
			return nil, err
		}
		s.end = time.Now()
		snapshots = append(snapshots, s)
	}
	_, err = p.load.WaitCommits(ctx, time.Now(), commitsPerStep)
	return snapshots, err
}

// restoreSnapshots runs the database on each snapshot. It then restores the state that the first restore has kept.
func (p *postgresDrill) restoreSnapshots(ctx context.Context, snapshots []volumeSnapshot) error {
	var present string
	for _, s := range snapshots {
		previous, err := p.restore(ctx, s.name)
		if err != nil {
			return err
		}
		present = cmp.Or(present, previous)
		commits := p.load.Commits()
		missing, err := p.db.Verify(ctx, commits)
		if err != nil {
			return fmt.Errorf("snapshot %s: %w", s.name, err)
		}
		p.countLost(missing, s.start, "snapshot "+s.name)
		later := func(c postgres.Commit) bool { return c.Sent.After(s.end) }
		if kept := countFunc(commits, later) - countFunc(missing, later); kept > 0 {
			return fmt.Errorf("after the restore of snapshot %s, the database has %d later commits", s.name, kept)
		}
	}
	if _, err := p.restore(ctx, present); err != nil {
		return err
	}
	p.progress("the database has recovered from each of %d snapshots", len(snapshots))
	return p.verifyAll(ctx, p.db, p.load.Commits(), "snapshot "+present)
}

// restore restarts the database on a snapshot. It returns the snapshot that has the former contents.
func (p *postgresDrill) restore(ctx context.Context, name string) (previous string, err error) {
	if err := p.db.Stop(ctx); err != nil {
		return "", err
	}
	replaced, err := p.bed.Nodes[0].API.RestoreVolume(ctx, p.db.Name, api.VolumeSnapshotRequest{Name: name},
		api.WriteOptions{})
	if err != nil {
		return "", fmt.Errorf("restore snapshot %s: %w", name, err)
	}
	return replaced.Previous, p.db.Start(ctx)
}

func countFunc(commits []postgres.Commit, match func(postgres.Commit) bool) (n int) {
	for _, c := range commits {
		if match(c) {
			n++
		}
	}
	return n
}

// countLost adds the missing commits that were acknowledged before a time to the tally.
func (p *postgresDrill) countLost(missing []postgres.Commit, before time.Time, step string) {
	if n := countFunc(missing, func(c postgres.Commit) bool { return c.Acked.Before(before) }); n > 0 {
		p.tally.lost += n
		p.progress("%s: %d commits are lost, the first one %s too early", step, n, before.Sub(missing[0].Acked))
	}
}

// verifyAll checks that a database is consistent and has all of the commits.
func (p *postgresDrill) verifyAll(ctx context.Context, db *postgres.Database, commits []postgres.Commit,
	step string) error {
	missing, err := db.Verify(ctx, commits)
	if err != nil {
		return fmt.Errorf("%s: %w", step, err)
	}
	p.countLost(missing, time.Now(), step)
	p.tally.acked = len(p.load.Commits())
	return nil
}

// run returns the time from the node's death to the first commit on another node. In every other run, the node that
// dies is also the leader.
func (p *postgresDrill) run(ctx context.Context, _ *rig, run int) (time.Duration, error) {
	defer p.load.Start(ctx)()
	if err := p.drain(ctx); err != nil {
		return 0, fmt.Errorf("drain: %w", err)
	}
	victim, err := p.chooseVictim(ctx, run%2 == 1)
	if err != nil {
		return 0, err
	}
	f, err := p.failOver(ctx, victim)
	if err != nil {
		return 0, fmt.Errorf("failover from %s: %w", victim.Name, err)
	}
	if err := p.bringBack(ctx, victim, f); err != nil {
		return 0, fmt.Errorf("return of %s: %w", victim.Name, err)
	}
	return f.took, nil
}

// settle waits until the volume is replicated under load.
func (p *postgresDrill) settle(ctx context.Context) (*api.VolumeView, error) {
	if _, err := p.load.WaitCommits(ctx, time.Now(), commitsPerStep); err != nil {
		return nil, err
	}
	return p.db.WaitReplicated(ctx)
}

func (p *postgresDrill) drain(ctx context.Context) error {
	v, err := p.settle(ctx)
	if err != nil {
		return err
	}
	from, start := p.db.Node(v, v.Pool.Primary()), time.Now()
	if err := p.drover(ctx, "node", "drain", "--enable", "--yes", from.Name); err != nil {
		return err
	}
	if v, err = p.settle(ctx); err != nil {
		return err
	}
	if v.NodeName == from.Name || len(testbed.Named(from.Processes(), "postgres")) > 0 {
		return fmt.Errorf("the database is still on %s", from.Name)
	}
	p.progress("drained %s: the database is on %s, after %.1f s without a commit", from.Name, v.NodeName,
		p.load.LongestGap(start).Seconds())
	return errors.Join(p.verifyAll(ctx, p.db, p.load.Commits(), "drain"),
		p.drover(ctx, "node", "eligibility", "--enable", from.Name))
}

// chooseVictim moves the database to the leader or to a follower, and returns that node.
func (p *postgresDrill) chooseVictim(ctx context.Context, wantLeader bool) (*testbed.Node, error) {
	leader, err := p.bed.Leader(ctx)
	if err != nil {
		return nil, err
	}
	v, err := p.db.WaitReplicated(ctx)
	if err != nil {
		return nil, err
	}
	suits := func(n *testbed.Node) bool { return (n == leader) == wantLeader }
	if n := p.db.Node(v, v.Pool.Primary()); suits(n) {
		return n, nil
	}
	n := p.bed.Nodes[slices.IndexFunc(p.bed.Nodes, suits)]
	if err := p.drover(ctx, "volume", "move", p.db.Name, "--to", n.Name); err != nil {
		return nil, err
	}
	if _, err := p.settle(ctx); err != nil {
		return nil, err
	}
	return n, p.verifyAll(ctx, p.db, p.load.Commits(), "move")
}

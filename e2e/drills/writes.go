package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/state"
)

const (
	writers      = 16
	acksBefore   = 200 // per run, before the fault
	acksAfter    = 50  // per run, after the fault
	writeTimeout = 6 * time.Second
)

// writeLog records the acknowledged job registrations of all runs.
type writeLog struct {
	pause time.Duration // after each acknowledged write

	mu   sync.Mutex
	job  *state.Job
	acks []ack
}

// ack is one acknowledged write.
type ack struct {
	id            string
	started, done time.Time
}

func writeDrills() []drill {
	base := drill{
		driver: testbed.DriverExec, servers: 3, lane: 1, runTime: 3 * time.Second, limit: 5 * time.Second,
		limitP50: 2 * time.Second,
		minAcked: 2000, prepare: prepareWrites, finish: checkAllReplicated,
	}
	leader, follower := base, base
	leader.name, follower.name = "leader-kill", "follower-kill"
	leader.run = func(ctx context.Context, r *rig, i int) (time.Duration, error) {
		return killUnderWrites(ctx, r, i, func(current *testbed.Node) *testbed.Node { return current })
	}
	follower.run = func(ctx context.Context, r *rig, i int) (time.Duration, error) {
		return killUnderWrites(ctx, r, i, func(current *testbed.Node) *testbed.Node {
			for off := range r.bed.Nodes {
				if n := r.bed.Nodes[(i+off)%len(r.bed.Nodes)]; n != current {
					return n
				}
			}
			return nil
		})
	}
	return []drill{leader, follower}
}

// prepareWrites parses the job that is registered repeatedly under different names. It has no allocations, so that only
// the Raft log is exercised.
func prepareWrites(_ context.Context, r *rig) (err error) {
	r.writes.job, err = testbed.ParseJob(r.helloJob(testbed.Job{ID: "w", CPU: 10, MemoryMB: 32}).String())
	return err
}

// killUnderWrites kills one agent with SIGKILL while jobs are registered through all agents. It returns the time until
// the first write that started after the kill is acknowledged.
func killUnderWrites(ctx context.Context, r *rig, run int,
	choose func(current *testbed.Node) *testbed.Node) (time.Duration,
	error) {
	current, err := r.bed.Leader(ctx)
	if err != nil {
		return 0, err
	}
	victim := choose(current)
	before := r.writes.count()
	writing, stop := context.WithCancel(ctx)
	defer stop()
	var wg sync.WaitGroup
	for w := range writers {
		wg.Go(func() { r.write(writing, run, w) })
	}
	waitAcks := func(n int) error {
		_, err := waitfor.Poll(ctx, 30*time.Second, 5*time.Millisecond, func(context.Context) error {
			if got := r.writes.count() - before; got < n {
				return fmt.Errorf("%d of %d writes are acknowledged", got, n)
			}
			return nil
		})
		return err
	}
	err = waitAcks(acksBefore)
	killed := time.Now()
	if err == nil {
		err = victim.KillAgent(ctx)
	}
	var took time.Duration
	if err == nil {
		took, err = r.writes.firstAfter(ctx, killed)
	}
	if err == nil {
		err = waitAcks(r.writes.count() - before + acksAfter)
	}
	stop()
	wg.Wait()
	if err != nil {
		return 0, fmt.Errorf("while %s was down: %w", victim.Name, err)
	}
	if err := victim.StartAgent(); err != nil {
		return 0, err
	}
	if _, err := r.bed.WaitReady(ctx, time.Minute); err != nil {
		return 0, err
	}
	r.tally.acked = r.writes.count()
	return took, r.countMissing(ctx, victim, false)
}

// write registers jobs through each agent in turn until ctx is done. A failed write may or may not have been applied,
// so it is not recorded.
func (r *rig) write(ctx context.Context, run, writer int) {
	for seq := 0; ctx.Err() == nil; seq++ {
		n := r.bed.Nodes[(writer+seq)%len(r.bed.Nodes)]
		job := *r.writes.job
		job.ID = fmt.Sprintf("w-%d-%d-%d", run, writer, seq)
		job.Name = job.ID
		a := ack{id: job.ID, started: time.Now()}
		call, cancel := context.WithTimeout(ctx, writeTimeout)
		_, err := n.API.RegisterJob(call, &api.JobRegisterRequest{Job: &job}, api.WriteOptions{})
		cancel()
		if err == nil {
			a.done = time.Now()
			r.writes.add(a)
			_ = pause.For(ctx, r.writes.pause) // the loop checks ctx
			continue
		}
		select {
		case <-ctx.Done():
		case <-time.After(10 * time.Millisecond): // a stopped agent refuses immediately, so avoid a busy loop
		}
	}
}

func (w *writeLog) add(a ack) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.acks = append(w.acks, a)
}

func (w *writeLog) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.acks)
}

// firstAfter returns the time from t until the first acknowledgment of a write that started after t.
func (w *writeLog) firstAfter(ctx context.Context, t time.Time) (took time.Duration, err error) {
	_, err = waitfor.Poll(ctx, 30*time.Second, 5*time.Millisecond, func(context.Context) error {
		w.mu.Lock()
		defer w.mu.Unlock()
		for _, a := range w.acks {
			if a.started.After(t) && (took == 0 || a.done.Sub(t) < took) {
				took = a.done.Sub(t)
			}
		}
		if took == 0 {
			return fmt.Errorf("no write has been acknowledged")
		}
		return nil
	})
	return took, err
}

// checkAllReplicated reads every acknowledged write back from each server's local state.
func checkAllReplicated(ctx context.Context, r *rig) error {
	for _, n := range r.bed.Nodes {
		if err := r.countMissing(ctx, n, true); err != nil {
			return fmt.Errorf("read from %s: %w", n.Name, err)
		}
	}
	return nil
}

// countMissing adds the acknowledged writes that node n does not return to the tally. It reads the node's local state
// if local is set, and the leader's otherwise.
func (r *rig) countMissing(ctx context.Context, n *testbed.Node, local bool) error {
	lost := 0
	// A server's local state may lag briefly. Retrying cannot hide a write that is really lost.
	_, err := waitfor.Poll(ctx, 20*time.Second, 200*time.Millisecond, func(ctx context.Context) error {
		have, err := jobIDs(ctx, n, local)
		if err != nil {
			return err
		}
		lost = 0
		for _, a := range r.writes.acks {
			if !have[a.id] {
				lost++
			}
		}
		if lost > 0 && local {
			return fmt.Errorf("%d acknowledged writes are missing", lost)
		}
		return nil
	})
	r.tally.lost += lost
	return err
}

// jobIDs returns the set of all job IDs.
func jobIDs(ctx context.Context, n *testbed.Node, local bool) (map[string]bool, error) {
	out := map[string]bool{}
	q := api.QueryOptions{Stale: local, PerPage: 1000}
	for {
		page, meta, err := n.API.Jobs(ctx, q)
		if err != nil {
			return nil, err
		}
		for _, j := range page {
			out[j.ID] = true
		}
		if meta.NextToken == "" {
			return out, nil
		}
		q.NextToken = meta.NextToken
	}
}

package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/e2e/postgres"
	"github.com/drover-io/drover/e2e/testbed"
)

// upgradePatience limits a command or a wait of a cluster upgrade. It allows for a busy host.
const upgradePatience = 10 * time.Minute

// upgradeCase is one run of a clusterUpgrade. Each starts from the state that the previous one has left.
type upgradeCase struct {
	name   string
	before func(context.Context) error // may move tasks, so it runs without load; may be nil
	run    func(context.Context) error
}

// clusterUpgrade runs `drover upgrade` on a cluster with a service and a PostgreSQL singleton. It counts failed
// requests and transactions, and missing commits and jobs, as lost.
type clusterUpgrade struct {
	*rig
	cases []upgradeCase

	original, next, crashing string // paths of the binaries

	db     *postgres.Database
	dbNode *testbed.Node
	load   *postgres.Load
}

func clusterUpgradeDrills() []drill {
	c := &clusterUpgrade{}
	c.cases = []upgradeCase{
		{name: "an upgrade", run: c.upgrade},
		{name: "a rollback", run: c.rollBack},
		{name: "a truncated file", run: c.truncatedFile},
		{name: "a binary that crashes", run: c.crashingBinary},
		{name: "the leader is killed", run: c.killLeader},
		{name: "a worker is off", before: c.powerOffWorker, run: c.workerOff},
	}

	single := &clusterUpgrade{}
	single.cases = []upgradeCase{
		{name: "a truncated file", run: single.truncatedFile},
		{name: "a binary that crashes", run: single.crashingBinary},
		{name: "an upgrade", run: single.upgrade},
		{name: "a rollback", run: single.rollBack},
		{name: "another upgrade", run: single.upgrade},
	}

	return []drill{c.describe("cluster-upgrade", 3, 2), single.describe("cluster-upgrade-single", 1, 0)}
}

func (c *clusterUpgrade) describe(name string, servers, clients int) drill {
	return drill{
		name: name, driver: testbed.DriverContainerd, servers: servers, clients: clients, ownBinaries: true,
		lane: 2, cases: len(c.cases), runTime: time.Duration(servers+clients) * 15 * time.Second, minAcked: 1000,
		counts: []string{countMoved, countDoubled, countOrphans, countLogLines}, config: postgres.AgentConfig(1024),
		prepare: c.prepare, run: c.run, finish: c.finish,
	}
}

func (c *clusterUpgrade) prepare(ctx context.Context, r *rig) error {
	c.rig, c.original = r, r.bed.Drover
	if err := errors.Join(c.buildVersions(ctx), prepareWrites(ctx, r)); err != nil {
		return err
	}
	r.writes.pause = 250 * time.Millisecond

	r.ingressHost = "web.example.com"
	ingress := fmt.Sprintf("ingress { hosts = [%q] }\n", r.ingressHost)
	service := strings.Replace(checkedService, "check {", ingress+"check {", 1)
	job := testbed.Job{Count: len(r.bed.Nodes), Env: numberedLines(), Group: service}
	if err := r.start(ctx, job); err != nil {
		return err
	}
	if err := c.drover(ctx, "job", "wait", "--for", "healthy", jobID); err != nil {
		return err
	}
	return errors.Join(c.startDatabase(ctx), r.waitServing(ctx, r.allocCount))
}

// startDatabase runs PostgreSQL on the first worker, or on the only server.
func (c *clusterUpgrade) startDatabase(ctx context.Context) (err error) {
	c.dbNode = c.bed.Nodes[c.drill.servers%len(c.bed.Nodes)]
	if c.db, err = postgres.New(c.bed, "pg"); err != nil {
		return err
	}
	if err := c.drover(ctx, "volume", "create", c.db.Name, "--capacity", volumeCapacity, "--replicas", "0",
		"--node", c.dbNode.Name); err != nil {
		return err
	}
	if err := c.db.Start(ctx); err != nil {
		return err
	}

	c.load, err = postgres.NewLoad(ctx, c.db)
	c.load.Pause = 200 * time.Millisecond
	return err
}

// drover runs a command that must succeed.
func (c *clusterUpgrade) drover(ctx context.Context, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, upgradePatience)
	defer cancel()
	return c.bed.Nodes[0].Do(ctx, args...)
}

// run runs a case under load, and checks that the tasks and the machines are undisturbed.
func (c *clusterUpgrade) run(ctx context.Context, _ *rig, run int) (time.Duration, error) {
	step := c.cases[run]
	if step.before != nil {
		if err := step.before(ctx); err != nil {
			return 0, fmt.Errorf("%s: %w", step.name, err)
		}
	}
	tasks, err := c.takeSnapshot(ctx, c.bed.Nodes...)
	if err != nil {
		return 0, err
	}

	start := time.Now()
	if err := c.underLoad(ctx, run); err != nil {
		return 0, fmt.Errorf("%s: %w", step.name, err)
	}
	took := time.Since(start)

	return took, errors.Join(c.checkTasksAndLogs(ctx, tasks), eventually(ctx, c.checkMachines))
}

// underLoad runs a case while the service, the database and the API receive requests.
func (c *clusterUpgrade) underLoad(ctx context.Context, run int) error {
	const startTime = "SELECT pg_postmaster_start_time()"
	started, err := c.db.Query(ctx, startTime)
	if err != nil {
		return err
	}

	writing, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	defer c.load.Start(ctx)()
	wg.Go(func() { c.write(writing, run, 0) })

	first, err := c.load.WaitCommits(ctx, time.Now(), 1)
	if err != nil {
		return err
	}
	if err := c.withTraffic(ctx, c.bed.RunningNodes(), c.cases[run].run); err != nil {
		return err
	}
	if _, err := c.load.WaitCommits(ctx, time.Now(), 1); err != nil {
		return err
	}
	c.progress("%s: at most %.1f s without a commit", c.cases[run].name, c.load.LongestGap(first.Acked).Seconds())

	now, err := c.db.Query(ctx, startTime)
	if err == nil && now != started {
		c.tally.restarted++
		c.progress("the database has restarted at %s", now)
	}
	return err
}

// checkMachines returns nil if no machine has a zombie and the cluster has no problem.
func (c *clusterUpgrade) checkMachines(ctx context.Context) error {
	for _, n := range c.bed.Nodes {
		if err := n.CheckNoZombies(); err != nil {
			return err
		}
	}
	return c.drover(ctx, "health")
}

// finish finalizes the last upgrade, and reads back every acknowledged write.
func (c *clusterUpgrade) finish(ctx context.Context, r *rig) error {
	if err := c.finalize(ctx); err != nil {
		return err
	}
	return c.countWrites(ctx, r)
}

func (c *clusterUpgrade) finalize(ctx context.Context) error {
	if err := c.drover(ctx, "upgrade", "finalize", "--yes"); err != nil {
		return err
	}
	if err := eventually(ctx, func(ctx context.Context) error {
		return errors.Join(c.bed.CheckUpgradeCleaned(ctx), c.checkMachines(ctx))
	}); err != nil {
		return err
	}
	if c.drover(ctx, "upgrade", "rollback", "--yes") == nil {
		return errors.New("a finalized upgrade was rolled back")
	}
	return nil
}

// countWrites adds the commits and the jobs to the tally. The load must have stopped.
func (c *clusterUpgrade) countWrites(ctx context.Context, r *rig) error {
	commits := c.load.Commits()
	missing, err := c.db.Verify(ctx, commits)
	for _, n := range r.bed.Nodes[:r.drill.servers] {
		err = errors.Join(err, r.countMissing(ctx, n, true))
	}

	r.progress("%d requests, %d commits and %d jobs were acknowledged", r.tally.acked, len(commits), r.writes.count())
	r.tally.acked += len(commits) + r.writes.count()
	r.tally.lost += len(missing) + c.load.Failed()
	return err
}

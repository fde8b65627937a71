package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/drover-io/drover/e2e/gauge"
	"github.com/drover-io/drover/e2e/postgres"
	"github.com/drover-io/drover/e2e/testbed"
)

// storageBench measures PostgreSQL on the volumes of three nodes.
type storageBench struct {
	*bench
	bed        *testbed.Testbed
	seconds    int // of one pgbench run, and between two transfers to a replica
	replicated *postgres.Database
	load       *postgres.Load
}

func storageFlags(b *bench, f *flag.FlagSet) func(context.Context) error {
	b.addRunsFlag(f)
	only := f.String("only", "", "take only this measurement: throughput, move, failover, disk or backup")
	seconds := f.Int("seconds", 5, "duration of one run of pgbench")
	return func(ctx context.Context) (err error) {
		s := &storageBench{bench: b, seconds: *seconds}
		names := []string{"throughput", "move", "failover", "disk", "backup"}
		if names, err = testbed.SelectByName("measurement", names, func(name string) string { return name },
			strings.Fields(*only)); err != nil {
			return err
		}
		if s.seconds < 1 {
			return errors.New("--seconds must be at least 1")
		}

		if err = s.measureDatabases(ctx, names); err == nil && slices.Contains(names, "disk") {
			err = s.measureOwnDisk(ctx)
		}
		if err != nil || !slices.Contains(names, "backup") {
			return err
		}
		return b.measureBackups(ctx)
	}
}

// measureDatabases takes those of the named measurements that share a cluster of three nodes.
func (s *storageBench) measureDatabases(ctx context.Context, names []string) error {
	parts := map[string]func(context.Context) error{
		"throughput": s.measureThroughput, "move": s.measureMove, "failover": s.measureFailover,
	}
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return parts[name] == nil })
	if len(names) == 0 {
		return nil
	}

	o := testbed.Options{Dir: s.dir, Drover: s.drover, Servers: 3,
		Driver: testbed.DriverExec, Config: postgres.AgentConfig(4096)}
	return testbed.With(ctx, o, time.Minute, func(bed *testbed.Testbed) error {
		s.bed = bed
		if err := s.prepare(ctx); err != nil {
			return err
		}
		for _, name := range names {
			if err := parts[name](ctx); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
		return nil
	})
}

func (s *storageBench) prepare(ctx context.Context) (err error) {
	if s.replicated, err = s.start(ctx, s.bed.Nodes[0], "replicated", "--capacity", "512MiB", "--replicas", "1",
		"--replication-interval", fmt.Sprint(s.seconds, "s"), "--failover-after", "0s"); err != nil {
		return err
	}
	s.load, err = postgres.NewLoad(ctx, s.replicated)
	return err
}

// start creates a volume on a node, and runs a database with pgbench's tables on it.
func (s *storageBench) start(ctx context.Context, n *testbed.Node, name string,
	flags ...string) (*postgres.Database, error) {
	db, err := postgres.New(s.bed, name)
	if err != nil {
		return nil, err
	}
	create := []string{"volume", "create", name, "--node", n.Name, "--mode", "0777"}
	if err := s.bed.Nodes[0].Do(ctx, append(create, flags...)...); err != nil {
		return nil, err
	}
	if err := db.Start(ctx); err != nil {
		return nil, err
	}
	if _, err := db.Run(ctx, "pgbench", "--initialize", "--scale", "4"); err != nil {
		return nil, err
	}
	_, err = db.Query(ctx, "CHECKPOINT")
	return db, err
}

// measureThroughput runs pgbench in turn on a plain directory, a pool volume and a replicated one.
func (s *storageBench) measureThroughput(ctx context.Context) error {
	plainRate := s.newResult("directory-transactions", "1/s")
	poolRatio := s.newTarget("pool-throughput", "%", atLeast, 85)
	replicatedRatio := s.newResult("replicated-throughput", "%")
	if _, fileSystem := gauge.DiskOf(s.dir); fileSystem != "ext4" {
		logf("the directory volume is on %s; to compare with ext4, pass a directory on it as --dir", fileSystem)
	}
	plain, err := s.start(ctx, s.bed.Nodes[0], "directory", "--type", "created")
	if err != nil {
		return err
	}
	pool, err := s.start(ctx, s.bed.Nodes[0], "pool", "--capacity", "512MiB")
	if err != nil {
		return err
	}
	for run := range s.runs {
		if _, err := s.replicated.WaitReplicated(ctx); err != nil { // a transfer would disturb the others
			return err
		}
		order := []*postgres.Database{plain, pool, s.replicated}
		if run%2 == 1 {
			slices.Reverse(order[:2])
		}
		rates, err := s.pgbenchEach(ctx, order)
		if err != nil {
			return err
		}
		plainRate.add(rates[plain])
		poolRatio.add(100 * rates[pool] / rates[plain])
		replicatedRatio.add(100 * rates[s.replicated] / rates[plain])
	}
	return errors.Join(plain.Stop(ctx), pool.Stop(ctx))
}

// pgbenchEach runs pgbench on one database after another.
func (s *storageBench) pgbenchEach(ctx context.Context,
	order []*postgres.Database) (rates map[*postgres.Database]float64, err error) {
	rates = map[*postgres.Database]float64{}
	for _, db := range order {
		if rates[db], err = s.pgbench(ctx, db); err != nil {
			return nil, err
		}
		logf("%s: %.0f transactions per second", db.Name, rates[db])
	}
	return rates, nil
}

// pgbench returns the transactions per second of one run.
func (s *storageBench) pgbench(ctx context.Context, db *postgres.Database) (float64, error) {
	out, err := db.Run(ctx, "pgbench", "--client", "4", "--time", strconv.Itoa(s.seconds))
	if err != nil {
		return 0, err
	}
	if _, err := db.Query(ctx, "CHECKPOINT"); err != nil { // leaves no writes for the next database's run
		return 0, err
	}
	match := regexp.MustCompile(`(?m)^tps = ([0-9.]+)`).FindStringSubmatch(out)
	if match == nil {
		return 0, fmt.Errorf("pgbench has printed no rate: %s", out)
	}
	return strconv.ParseFloat(match[1], 64)
}

// settle waits until the volume is replicated under load, and returns its nodes.
func (s *storageBench) settle(ctx context.Context) (primary, replica *testbed.Node, err error) {
	if _, err := s.load.WaitCommits(ctx, time.Now(), 100); err != nil {
		return nil, nil, err
	}
	v, err := s.replicated.WaitReplicated(ctx)
	if err != nil {
		return nil, nil, err
	}
	return s.replicated.Node(v, v.Pool.Primary()), s.replicated.Node(v, v.Pool.Member(v.Replication.Loss.Replica)), nil
}

// measureMove measures the longest time without a commit while the volume moves to its replica.
func (s *storageBench) measureMove(ctx context.Context) error {
	downtime := s.newTarget("move-downtime", "s", atMost, 5)
	defer s.load.Start(ctx)()
	for range s.runs {
		_, replica, err := s.settle(ctx)
		if err != nil {
			return err
		}
		start := time.Now()
		if err := s.bed.Nodes[0].Do(ctx, "volume", "move", s.replicated.Name, "--to", replica.Name); err != nil {
			return err
		}
		if _, err := s.load.WaitCommits(ctx, time.Now(), 100); err != nil {
			return err
		}
		gap := s.load.LongestGap(start)
		logf("moved to %s with %.1f s of downtime", replica.Name, gap.Seconds())
		downtime.add(gap.Seconds())
	}
	missing, err := s.replicated.Verify(ctx, s.load.Commits())
	if len(missing) > 0 {
		downtime.failure = fmt.Sprintf("%d commits were lost", len(missing))
	}
	return err
}

// measureFailover measures the time from the death of the primary node to the first commit on another node.
func (s *storageBench) measureFailover(ctx context.Context) error {
	took := s.newTarget("failover", "s", atMost, 20)
	defer s.load.Start(ctx)()
	for range s.runs {
		primary, _, err := s.settle(ctx)
		if err != nil {
			return err
		}
		leader, err := s.bed.Leader(ctx)
		if err != nil {
			return err
		}
		died := time.Now()
		if err := primary.Crash(); err != nil {
			return err
		}
		first, err := s.load.WaitCommits(ctx, time.Now(), 1)
		if err != nil {
			return err
		}
		logf("failed over from %s in %.1f s; the leader was %s", primary.Name, first.Acked.Sub(died).Seconds(),
			leader.Name)
		took.add(first.Acked.Sub(died).Seconds())
		if err := primary.PowerOn(); err != nil {
			return err
		}
		if _, err := s.bed.WaitReady(ctx, time.Minute); err != nil {
			return err
		}
	}
	_, err := s.replicated.Verify(ctx, nil)
	return err
}

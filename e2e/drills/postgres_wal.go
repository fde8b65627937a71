package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/postgres"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// benchRate is the transactions per second of pgbench. It leaves the host's processors to the cluster.
const benchRate = 50

// walDrill takes a PostgreSQL with separate volumes for its data and its write-ahead log through random faults.
type walDrill struct {
	postgresDrill
	random *rand.Rand
	faults []walFault // what remains of a shuffled list of all faults
}

// walFault is injected into the primary node or that of the replicas. It returns when all nodes run again.
type walFault struct {
	name   string
	inject func(ctx context.Context, primary, replica *testbed.Node) error
}

func walDrills() []drill {
	w := &walDrill{}
	return []drill{{
		name: "postgres-wal", driver: testbed.DriverExec, servers: 3, lane: 1, runTime: 25 * time.Second, runFactor: 2,
		config: postgres.AgentConfig(3072), prepare: w.prepare, run: w.run,
	}}
}

func (w *walDrill) volumes() []string { return []string{w.db.Name, w.db.WALVolume} }

func (w *walDrill) prepare(ctx context.Context, r *rig) (err error) {
	seed, err := strconv.ParseUint(os.Getenv("SEED"), 10, 64)
	if err != nil {
		seed = 1
	}
	r.progress("SEED=%d", seed)
	w.rig, w.random = r, rand.New(rand.NewPCG(seed, 0))

	if w.db, err = postgres.New(r.bed, "pg"); err != nil {
		return err
	}
	w.db.WALVolume = "wal"
	for i, interval := range []string{"2s", "5s"} {
		if err := w.drover(ctx, "volume", "create", w.volumes()[i], "--capacity", "192MiB", "--replicas", "1",
			"--node", r.bed.Nodes[1].Name, "--replication-interval", interval, "--failover-after", "0s"); err != nil {
			return err
		}
	}

	if err := w.db.Start(ctx); err != nil {
		return err
	}
	return w.db.InitBench(ctx)
}

func (w *walDrill) nextFault() walFault {
	if len(w.faults) == 0 {
		w.faults = []walFault{
			{"the primary loses power", w.powerFailure},
			{"the primary's disk dies", w.deadDisk},
			{"the primary is cut off", w.partition},
			{"the replica's disk dies", w.deadReplicaDisk},
			{"a file system gets an error", w.fileSystemError},
			{"both agents are killed", w.killAgents},
			{"the volumes move, and their new disk dies", w.moveAndFail},
			{"a snapshot is restored", w.snapshotAndRestore},
		}
		w.random.Shuffle(len(w.faults), func(i, j int) { w.faults[i], w.faults[j] = w.faults[j], w.faults[i] })
	}
	next := w.faults[0]
	w.faults = w.faults[1:]
	return next
}

func (w *walDrill) run(ctx context.Context, _ *rig, _ int) (time.Duration, error) {
	return w.survive(ctx, w.nextFault())
}

// survive injects a fault under load, and returns the time until the database is replicated again. It must then be
// consistent, and have what was replicated before the fault.
func (w *walDrill) survive(ctx context.Context, f walFault) (time.Duration, error) {
	defer w.db.StartBench(ctx, benchRate)()
	if err := eventually(ctx, func(ctx context.Context) error {
		count, err := w.db.BenchCount(ctx)
		if err != nil || count < w.tally.acked+benchRate {
			return errors.Join(errors.New("pgbench makes no progress"), err)
		}
		w.tally.acked = count
		return nil
	}); err != nil {
		return 0, err
	}
	if _, err := w.db.Query(ctx, fmt.Sprintf("CREATE TABLE replicated_%d ()", w.tally.acked)); err != nil {
		return 0, err
	}
	primary, replica, err := w.members(ctx)
	if err := errors.Join(err, pause.For(ctx, time.Duration(w.random.Int64N(int64(4*time.Second))))); err != nil {
		return 0, err
	}

	w.progress("primary %s, replica %s: %s", primary.Name, replica.Name, f.name)
	start := time.Now()
	if err := f.inject(ctx, primary, replica); err != nil {
		return 0, fmt.Errorf("%s: %w", f.name, err)
	}
	if _, _, err := w.members(ctx); err != nil {
		return 0, err
	}
	took := time.Since(start)

	if _, err := w.db.Query(ctx, fmt.Sprint("DROP TABLE replicated_", w.tally.acked)); err != nil {
		return 0, fmt.Errorf("find a commit that had been replicated: %w", err)
	}
	w.tally.acked, err = w.db.VerifyBench(ctx)
	return took, errors.Join(err, w.deleteKeptSnapshots(ctx))
}

func eventually(ctx context.Context, f func(context.Context) error) error {
	_, err := waitfor.Eventually(ctx, 3*time.Minute, 500*time.Millisecond, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		return f(ctx)
	})
	return err
}

// members waits until the database runs and is replicated, and returns the nodes of its primary and of a replica.
func (w *walDrill) members(ctx context.Context) (primary, replica *testbed.Node, err error) {
	if _, err := w.bed.WaitReady(ctx, 2*time.Minute); err != nil {
		return nil, nil, err
	}
	v, err := w.db.WaitReplicated(ctx)
	if err != nil {
		return nil, nil, err
	}
	return w.db.Node(v, v.Pool.Primary()), w.db.Node(v, v.Pool.Replicas()[0]), w.db.WaitResponding(ctx)
}

// deleteKeptSnapshots frees the space of the snapshots that failovers, repairs and restores have left.
func (w *walDrill) deleteKeptSnapshots(ctx context.Context) error {
	return eventually(ctx, func(ctx context.Context) (failed error) {
		for _, volume := range w.volumes() {
			list, err := w.bed.Nodes[0].API.VolumeSnapshots(ctx, volume, api.QueryOptions{})
			if err != nil {
				return err
			}
			for _, s := range list.Snapshots {
				if s.Name != releasedSnapshot {
					failed = errors.Join(failed,
						w.drover(ctx, "volume", "snapshot", "delete", "-y", volume, s.Name, "--node", s.NodeNames[0]))
				}
			}
		}
		return failed
	})
}

// awaitFailover waits until the database runs on another node.
func (w *walDrill) awaitFailover(ctx context.Context, from *testbed.Node) error {
	if _, err := w.db.WaitVolume(ctx, func(v *api.VolumeView) error {
		if v.NodeName == from.Name {
			return fmt.Errorf("it is still on %s: %+v", from.Name, v.Replication)
		}
		return nil
	}); err != nil {
		return err
	}

	if len(testbed.Named(from.Processes(), "postgres")) > 0 {
		return fmt.Errorf("the database still runs on %s", from.Name)
	}
	return w.db.WaitResponding(ctx)
}

func (w *walDrill) powerFailure(ctx context.Context, n, _ *testbed.Node) error {
	return errors.Join(n.Crash(), w.awaitFailover(ctx, n), n.PowerOn())
}

func (w *walDrill) partition(ctx context.Context, n, _ *testbed.Node) error {
	return errors.Join(n.CutLink(), w.awaitFailover(ctx, n), n.HealLink())
}

// onPoolMount runs a command with the mount point of one of a node's own loop devices, which has the given suffix.
func onPoolMount(ctx context.Context, n *testbed.Node, suffix string, command ...string) error {
	mounts, err := os.ReadFile(fmt.Sprintf("/proc/%d/mounts", n.InitPID()))
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(mounts)) {
		dir := strings.Fields(line)[1]
		if strings.HasPrefix(line, "/dev/loop") && strings.HasPrefix(dir, n.Dir+"/") && strings.HasSuffix(dir, suffix) {
			_, err := n.Run(ctx, append(command, dir)...)
			return err
		}
	}
	return fmt.Errorf("%s has no mount of a loop device that ends in %s", n.Name, suffix)
}

// failDisk makes every access to a node's pool fail until it reboots.
func failDisk(ctx context.Context, n *testbed.Node) error {
	return onPoolMount(ctx, n, "/pool/xfs", "xfs_io", "-x", "-c", "shutdown")
}

func (w *walDrill) deadDisk(ctx context.Context, n, _ *testbed.Node) error {
	if err := failDisk(ctx, n); err != nil {
		return err
	}
	return errors.Join(w.awaitFailover(ctx, n), n.Crash(), n.PowerOn())
}

func (w *walDrill) deadReplicaDisk(ctx context.Context, _, n *testbed.Node) error {
	if err := failDisk(ctx, n); err != nil {
		return err
	}
	_, err := w.db.WaitReplicated(ctx) // to the third node
	return errors.Join(err, n.Crash(), n.PowerOn())
}

func (w *walDrill) fileSystemError(ctx context.Context, n, _ *testbed.Node) error {
	name := w.volumes()[w.random.IntN(2)]
	v, _, err := n.API.Volume(ctx, name, api.QueryOptions{})
	if err == nil {
		err = eventually(ctx, func(ctx context.Context) error { // it fails while a snapshot has frozen the volume
			return onPoolMount(ctx, n, "/mounts/"+v.Pool.ID, "mount", "-o", "remount,abort")
		})
	}
	if err != nil {
		return err
	}

	return eventually(ctx, func(ctx context.Context) error {
		v, _, err := n.API.Volume(ctx, name, api.QueryOptions{})
		if err == nil && v.Pool.Primary().Status.Repaired == "" {
			err = fmt.Errorf("the volume has not been repaired: %+v", v.Pool.Primary().Status)
		}
		return err
	})
}

func (w *walDrill) killAgents(ctx context.Context, primary, replica *testbed.Node) error {
	return errors.Join(replica.KillAgent(ctx), replica.StartAgent(), primary.KillAgent(ctx), primary.StartAgent())
}

func (w *walDrill) move(ctx context.Context, from, to *testbed.Node) error {
	if err := w.drover(ctx, "volume", "move", w.db.WALVolume, "--to", to.Name); err != nil {
		return err
	}
	return w.awaitFailover(ctx, from)
}

func (w *walDrill) moveAndFail(ctx context.Context, from, to *testbed.Node) error {
	if err := w.move(ctx, from, to); err != nil {
		return err
	}
	return w.deadDisk(ctx, to, from)
}

func (w *walDrill) snapshotAndRestore(ctx context.Context, _, _ *testbed.Node) error {
	if err := w.drover(ctx, "volume", "snapshot", "create", w.db.Name, "busy"); err != nil {
		return err
	}
	return w.whileStopped(ctx, "busy", "volume", "restore", "--yes")
}

// whileStopped stops the database, runs a command with each volume and the name of a snapshot, and starts it again.
func (w *walDrill) whileStopped(ctx context.Context, snapshot string, command ...string) error {
	if err := w.db.Stop(ctx); err != nil {
		return err
	}
	for _, volume := range w.volumes() {
		if err := w.drover(ctx, append(command, volume, snapshot)...); err != nil {
			return err
		}
	}
	return w.db.Start(ctx)
}

package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/drover-io/drover/e2e/postgres"
	"github.com/drover-io/drover/e2e/released"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/state"
)

// releasedSnapshot is the name of the snapshots that the released version takes.
const releasedSnapshot = "released"

// volumeUpgradeDrill upgrades a server and two workers under a replicated database. After each agent the volumes move
// to the other worker and back, so that each version is once the primary and once the replica.
type volumeUpgradeDrill struct {
	walDrill
	order []int // indexes of the nodes; the server is 0
}

func volumeUpgradeDrills() []drill {
	inThisOrder := func(name string, order ...int) drill {
		u := &volumeUpgradeDrill{order: order}
		return drill{
			name: name, driver: testbed.DriverExec, servers: 1, clients: 2, lane: 2, runTime: 40 * time.Second,
			released: released.Level7, config: postgres.AgentConfig(3072),
			prepare: u.prepare, run: u.run, finish: inOrder(atLevel(state.MaxLevel), u.finish),
		}
	}
	return []drill{inThisOrder("upgrade-volumes", 0, 2, 1), inThisOrder("upgrade-volumes-workers", 1, 2, 0)}
}

func (u *volumeUpgradeDrill) prepare(ctx context.Context, r *rig) error {
	u.rig = r
	if err := u.drover(ctx, "node", "eligibility", "--disable", r.bed.Nodes[0].Name); err != nil {
		return err
	}
	if err := u.walDrill.prepare(ctx, r); err != nil {
		return err
	}
	return u.whileStopped(ctx, releasedSnapshot, "volume", "snapshot", "create")
}

func (u *volumeUpgradeDrill) run(ctx context.Context, _ *rig, run int) (time.Duration, error) {
	n := u.bed.Nodes[u.order[run]]
	return u.survive(ctx, walFault{"upgrade of " + n.Name, func(ctx context.Context, a, b *testbed.Node) error {
		if err := u.upgrade(ctx, n); err != nil {
			return err
		}
		return errors.Join(u.move(ctx, a, b), u.move(ctx, b, a))
	}})
}

// upgrade replaces an agent, and counts it if the database restarts.
func (u *volumeUpgradeDrill) upgrade(ctx context.Context, n *testbed.Node) error {
	const startTime = "SELECT pg_postmaster_start_time()"
	before, err := u.db.Query(ctx, startTime)
	if err != nil {
		return err
	}

	n.Binary = u.bed.Drover
	if err := errors.Join(n.KillAgent(ctx), n.StartAgent()); err != nil {
		return err
	}
	if _, _, err := u.members(ctx); err != nil {
		return err
	}

	after, err := u.db.Query(ctx, startTime)
	if after != before {
		u.tally.restarted++
	}
	return err
}

// finish fails over, and restores the snapshots that the released version has taken and replicated.
func (u *volumeUpgradeDrill) finish(ctx context.Context, _ *rig) error {
	if _, err := u.survive(ctx, walFault{"the primary's disk dies", u.deadDisk}); err != nil {
		return err
	}
	if err := u.whileStopped(ctx, releasedSnapshot, "volume", "restore", "--yes"); err != nil {
		return err
	}

	count, err := u.db.VerifyBench(ctx)
	if count != 0 {
		return fmt.Errorf("the restored snapshot has %d later transactions", count)
	}
	return err
}

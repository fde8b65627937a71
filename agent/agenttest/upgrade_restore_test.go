package agenttest

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

// All servers are lost, and the cluster is restored on a new one from a snapshot that precedes any upgrade. The
// singleton's node does not return. watchHolders fails the test if the singleton runs twice.
func TestRestoreOnANewServerWaitsForExtendedLeases(t *testing.T) {
	tier.Slow(t, "runs clusters for several minutes of virtual time")
	for name, tc := range map[string]struct {
		upgrading, survivor, declareLost bool
		missesUpgrade                    bool // the survivor is down until the restore
		joinsLate, restoreAgain          bool
		within                           time.Duration
	}{
		"upgrade":                      {upgrading: true, within: 6 * time.Minute},
		"upgrade, and a node survives": {upgrading: true, survivor: true, within: 6 * time.Minute},
		"upgrade that a node missed":   {upgrading: true, survivor: true, missesUpgrade: true, within: 6 * time.Minute},
		"upgrade, and two restores":    {upgrading: true, restoreAgain: true, within: 6 * time.Minute},
		"upgrade of an unlisted node":  {upgrading: true, joinsLate: true, within: 6 * time.Minute},
		"the nodes are declared lost":  {declareLost: true, within: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			inSecureBubble(t, func(t *testing.T, secure *secureCluster) {
				secure.Add(false)
				secure.Nodes[0].Stop()
				c := addInstallers(secure.Cluster)
				c.Nodes[0].Start()
				var restore *agent.Membership
				if tc.joinsLate {
					time.Sleep(10 * time.Second)
					restore = c.saveForRestore()
				}
				secure.joinAll()
				worker, other, fresh := c.Nodes[3], c.Nodes[4], c.Add(false)
				holders := watchHolders(t, c.Cluster)
				c.submit(worker, singletonOn(worker))
				holders.await(c.Cluster, 1, time.Minute)
				if !tc.joinsLate {
					restore = c.saveForRestore()
				}
				founderID := c.Nodes[0].ID()

				if tc.missesUpgrade {
					other.Stop()
				}
				if tc.upgrading {
					c.start()
					c.runUntil(func(*state.Upgrade) bool { return slices.Contains(c.restarts, worker) })
				} else {
					worker.Die()
				}
				for _, n := range c.Nodes[:3] {
					n.Die()
				}
				if !tc.survivor {
					other.Die()
				}
				if tc.missesUpgrade {
					other.Start()
				}

				secure.nextMembership = restore
				fresh.Start()
				c.resume(fresh)
				c.Eventually(time.Minute, func() error { return c.Run(fresh, singletonOn(fresh)) })
				if tc.restoreAgain {
					c.restore(fresh, c.backup(fresh))
				}
				if tc.joinsLate {
					c.succeed(fresh.API.DeclareNodeLost(t.Context(), founderID, api.WriteOptions{}))
				}
				if tc.declareLost {
					c.succeed(fresh.API.RemoveLostNodes(t.Context(), api.WriteOptions{}))
				}
				holders.await(c.Cluster, 2, tc.within)
			})
		})
	}
}

func singletonOn(n *Node) *state.Job {
	job := singletonJob(1, "1")
	job.Constraints = []state.Constraint{{LTarget: "${node.unique.name}", Operand: "=", RTarget: n.Name}}
	return job
}

// saveForRestore saves a snapshot, and returns the membership with which a new server restores it.
func (c *Cluster) saveForRestore() *agent.Membership {
	file := filepath.Join(c.t.TempDir(), "backup.snap")
	code, _, err := c.Nodes[0].Root().RecoveryCode(c.t.Context(), api.QueryOptions{})
	if err := errors.Join(err, os.WriteFile(file, c.backup(c.Nodes[0]), 0o600)); err != nil {
		c.t.Fatal(err)
	}
	return &agent.Membership{Restore: file, RecoveryCode: code.Code}
}

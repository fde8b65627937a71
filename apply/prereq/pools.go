package prereq

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// checkPool reports a node pool that does not exist.
func (c *checker) checkPool(job *state.Job) {
	if pool := state.PoolOf(job.NodePool); c.snap.NodePool(pool) == nil {
		c.add(job, state.Prerequisite{
			Kind: state.PrerequisiteNodePool, Blocking: true,
			Summary: fmt.Sprintf("Node pool %q does not exist. Create it:", pool),
			Command: "echo " + wording.ShellQuote(fmt.Sprintf("node_pool %q {}", pool)) + " | drover node pool apply -",
		})
	}
}

// mustRejoin reports whether a node needs a new invitation to be in a pool. A worker cannot choose its own pool.
func (c *checker) mustRejoin(n *state.Node, pool string) bool {
	moved := *n
	moved.NodePool = pool
	return c.snap.CheckPool(&moved) != nil
}

// inviteCommand returns the command that invites a node to a pool.
func inviteCommand(pool string) string {
	if pool == state.NodePoolDefault {
		return "drover invite"
	}
	return "drover invite --pool " + wording.ShellQuote(pool)
}

// rejoinPrerequisite describes how workers move to another pool.
func rejoinPrerequisite(names []string, pool string) state.Prerequisite {
	return state.Prerequisite{
		Kind: state.PrerequisiteNodePool, Command: "drover invite --pool " + wording.ShellQuote(pool),
		Summary: fmt.Sprintf("A worker needs an invitation to change its pool. After you configure %s, stop the "+
			"agent there, and start it with the command that this prints, adding --service or --config as "+
			"before:", nodeList(names)),
	}
}

// provideNodesInPool reports that one of the nodes has to move to the job's pool.
func (c *checker) provideNodesInPool(job *state.Job, nodes []*state.Node) {
	pool := state.PoolOf(job.NodePool)
	c.add(job, state.Prerequisite{
		Kind:    state.PrerequisiteNodePool,
		Summary: fmt.Sprintf("No suitable node is in node pool %q. Configure %s:", pool, onNodes(nodes)),
		Config:  settings{keyPool: pool}.config(),
	})
	workers := slices.DeleteFunc(slices.Clone(nodes), func(n *state.Node) bool { return !c.mustRejoin(n, pool) })
	if len(workers) > 0 {
		c.add(job, rejoinPrerequisite(namesOf(workers), pool))
	}
}

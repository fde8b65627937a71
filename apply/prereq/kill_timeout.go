package prereq

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/zclconf/go-cty/cty"

	"github.com/drover-io/drover/state"
)

// kindKillTimeout is a kind of its own, because other node settings explain why a job cannot be placed.
const kindKillTimeout = "kill timeout"

// checkKillTimeouts reports the nodes that would kill a task early, with one setting that suits all jobs.
func (c *checker) checkKillTimeouts(demands []*demand) {
	var needed time.Duration
	var jobs []state.JobKey
	nodes := map[string]bool{}
	for _, d := range demands {
		var longest time.Duration
		for i := range d.group.Tasks {
			longest = max(longest, d.group.Tasks[i].KillTimeout)
		}

		for _, n := range d.Nodes {
			if limit, err := time.ParseDuration(n.Attributes[state.AttrMaxKillTimeout]); err == nil && limit < longest {
				needed, jobs, nodes[n.Name] = max(needed, longest), addJob(jobs, d.job), true
			}
		}
	}
	if len(jobs) == 0 {
		return
	}

	c.list = append(c.list, state.Prerequisite{
		Kind: kindKillTimeout, Jobs: jobs,
		Summary: fmt.Sprintf("Tasks may take %s to stop, but are killed earlier on %s. Configure:", needed,
			nodeList(slices.Collect(maps.Keys(nodes)))),
		Config: setting(cty.StringVal(needed.String()), "client", "max_kill_timeout"),
	})
}

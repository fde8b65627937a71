package upgradeleader

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/upgrade"
)

// planTimeout is how long an agent may take to respond to its first order, for which it hashes its binary.
const planTimeout = 10 * time.Second

// Plan inspects every agent, and returns what an upgrade would do.
func (c *Controller) Plan(ctx context.Context, req *api.UpgradeRequest) *api.UpgradePlan {
	snap := c.cfg.Snapshot()
	machines := inOrder(machinesOf(snap, c.cfg.Servers()), false)

	p := plan(req, machines, c.inspect(ctx, machines, planTimeout))
	if err := upgrade.CheckCluster(snap); err != nil {
		p.Errors = append(p.Errors, err.Error())
	}
	if u := snap.Upgrade(); u != nil && u.Active() {
		p.Errors = []string{"another upgrade is in progress; see `drover upgrade status`"}
	} else if u != nil && u.Status == state.UpgradeComplete && !u.Rollback && !repeats(u, req) {
		p.Warnings = append(p.Warnings, "the last upgrade is not finalized; a rollback will undo only this one")
	}
	return p
}

// repeats reports whether a request has a file of an upgrade.
func repeats(u *state.Upgrade, req *api.UpgradeRequest) bool {
	return slices.ContainsFunc(req.Files, func(f state.UpgradeFile) bool { return slices.Contains(u.Files, f) })
}

// Prepare returns the row of an upgrade if the servers allow it. Workers are checked before any node restarts.
func (c *Controller) Prepare(ctx context.Context, req *api.UpgradeRequest) (*state.Upgrade, error) {
	if err := upgrade.CheckCluster(c.cfg.Snapshot()); err != nil {
		return nil, api.NewError(api.CodeConflict, "", "cannot start the upgrade: %s", err)
	}

	for _, f := range req.Files {
		if info, err := os.Stat(c.cfg.Files.Path(f.Digest)); err != nil || info.Size() != f.Size {
			return nil, api.NewError(api.CodeNotFound, "upload it", "the leader does not have the file %s", f.Digest)
		}
	}

	machines := machinesOf(c.cfg.Snapshot(), c.cfg.Servers())
	u := &state.Upgrade{Source: req.Source, Files: req.Files, ReadyTimeout: req.ReadyTimeout}
	u.BatchSize = batchSize(req, slices.Collect(maps.Values(machines)))
	for _, m := range machines {
		u.Nodes = append(u.Nodes, *pendingNode(m))
	}

	servers := slices.DeleteFunc(inOrder(machines, false), func(m *Machine) bool { return !m.Server })
	if p := plan(req, servers, c.inspect(ctx, servers, requestTimeout)); len(p.Errors) > 0 {
		return nil, api.NewError(api.CodeConflict, "", "cannot start the upgrade: %s", p.Errors[0])
	}
	return u, nil
}

func (c *Controller) inspect(ctx context.Context, machines []*Machine, timeout time.Duration) map[string]observation {
	orders := map[*Machine]api.UpgradeOrder{}
	for _, m := range machines {
		if !m.Down {
			orders[m] = api.UpgradeOrder{}
		}
	}
	return c.send(ctx, orders, timeout)
}

func batchSize(req *api.UpgradeRequest, machines []*Machine) int {
	if req.BatchSize > 0 {
		return req.BatchSize
	}

	workers := 0
	for _, m := range machines {
		if !m.Server {
			workers++
		}
	}
	return min(max(workers/10, 1), upgrade.MaxBatchSize)
}

func plan(req *api.UpgradeRequest, machines []*Machine, seen map[string]observation) *api.UpgradePlan {
	p := &api.UpgradePlan{BatchSize: batchSize(req, machines), Files: neededFiles(req.Files, machines, seen)}
	q := quorumOf(machines)

	for _, m := range machines {
		n := planNode(p.Files, m, seen[m.ID])
		p.Nodes = append(p.Nodes, n)

		restarts := n.Action == api.UpgradeNow
		switch awaited := q.awaited(m); {
		case n.Action == api.UpgradeImpossible:
			p.Errors = append(p.Errors, fmt.Sprintf("node %s: %s", m.Name, n.Reason))
		case n.Action == api.UpgradeManually && m.Server:
			p.Errors = append(p.Errors, fmt.Sprintf("server %s must be upgraded by hand first: %s", m.Name, n.Reason))
		case restarts && awaited != nil:
			p.Errors = append(p.Errors, fmt.Sprintf("restarting server %s would lose quorum, because server %s is "+
				"unreachable or behind; bring that server back, or remove it", m.Name, awaited.Name))
		}
	}

	if q.lostByAnyRestart() {
		p.Warnings = append(p.Warnings, "the cluster has fewer than three servers, so it accepts no changes while one "+
			"restarts; tasks keep running")
	}
	return p
}

// neededFiles returns the files that some agent installs, or may install when it returns.
func neededFiles(files []state.UpgradeFile, machines []*Machine, seen map[string]observation) []state.UpgradeFile {
	return slices.DeleteFunc(slices.Clone(files), func(f state.UpgradeFile) bool {
		return !slices.ContainsFunc(machines, func(m *Machine) bool {
			if r := seen[m.ID].report; r != nil {
				return f.Arch == r.Arch && (f.Format == "" || f.Format == r.Format)
			}
			return m.Arch == "" || f.Arch == m.Arch
		})
	})
}

func planNode(files []state.UpgradeFile, m *Machine, o observation) api.UpgradePlanNode {
	n := api.UpgradePlanNode{ID: m.ID, Name: m.Name, Server: m.Server, Leader: m.Leader}
	n.Version, n.Arch = m.Version, m.Arch

	r := o.report
	if r == nil {
		n.Action = api.UpgradeOnReturn
		if _, err := (&api.UpgradeReport{Arch: m.Arch}).Needs(files); err != nil && m.Arch != "" {
			n.Action, n.Reason = api.UpgradeImpossible, err.Error()
		}
		return n
	}

	n.Version, n.Arch, n.Format = r.Version, r.Arch, r.Format
	stored, err := r.Needs(files)
	if m.Server {
		stored = files
	}
	if err == nil {
		err = r.CheckSpace(stored)
	}

	switch {
	case r.Runs(files):
		n.Action = api.UpgradeUnchanged
	case r.Refusal != "":
		n.Action, n.Reason = api.UpgradeManually, r.Refusal
	case err != nil:
		n.Action, n.Reason = api.UpgradeImpossible, err.Error()
	default:
		n.Action = api.UpgradeNow
	}
	return n
}

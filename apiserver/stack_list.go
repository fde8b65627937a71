package apiserver

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/git/stacksource"
	"github.com/drover-io/drover/state"
)

func stackKeyOf(k *state.Stack) string { return k.Namespace + "\x00" + k.Name }

// listStacks lists the stacks, and the Git sources that have not created theirs yet.
func listStacks(c *call, snap *state.Snapshot) ([]api.StackListItem, error) {
	stacks := slices.Collect(snap.StacksByPrefix(c.opts.namespace, c.opts.prefix))
	for src := range snap.StackSources(c.opts.namespace) {
		if strings.HasPrefix(src.Name, c.opts.prefix) && snap.Stack(src.Namespace, src.Name) == nil {
			stacks = append(stacks, &state.Stack{Namespace: src.Namespace, Name: src.Name})
		}
	}
	slices.SortFunc(stacks, func(a, b *state.Stack) int { return strings.Compare(stackKeyOf(a), stackKeyOf(b)) })

	rows := filtered(slices.Values(stacks), func(k *state.Stack) bool { return c.canSee(k.Namespace) })
	return page(c, rows, stackKeyOf, func(k *state.Stack) api.StackListItem { return c.stackItem(snap, k) })
}

func (c *call) stackItem(snap *state.Snapshot, k *state.Stack) api.StackListItem {
	item := api.StackListItem{
		Namespace: k.Namespace, Name: k.Name, CreateIndex: k.CreateIndex, ModifyIndex: k.ModifyIndex,
	}
	if len(k.Versions) > 0 {
		item.Version, item.SubmitTime = k.Versions[0].Version, snap.Date(k.Versions[0].Time)
	}
	for j := range snap.JobsOfStack(k.Namespace, k.Name) {
		if !j.Stop {
			item.Jobs++
		}
		if !j.Stop && snap.JobStatus(j) == state.JobStatusRunning {
			item.Running++
		}
	}

	if src := snap.StackSource(k.Namespace, k.Name); src != nil {
		item.Commit, item.SourceStatus = c.sourceStatus(snap, src)
	}
	return item
}

// sourceStatus returns the commit of a source's last run, and its status in lists.
func (c *call) sourceStatus(snap *state.Snapshot, src *state.StackSource) (commit, status string) {
	s := stacksource.StatusOf(snap, src, c.clusterNow(snap), c.s.b.Decider.Explain)
	switch {
	case src.Paused != "":
		return s.Commit, "paused"
	case src.Failure != nil:
		return s.Commit, "retrying"
	}
	return s.Commit, string(s.Result)
}

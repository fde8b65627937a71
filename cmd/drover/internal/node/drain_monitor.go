package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/job"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// DrainMonitor reports the progress of a drain until it finishes.
type DrainMonitor struct {
	*cli.App
	Client       *api.Client
	Node         api.NodeListItem
	Out          io.Writer
	Remaining    []api.AllocListItem // allocations that have yet to stop
	ignoreSystem bool                // allocations of system jobs keep running
	systemAllocs int
	services     []api.AllocListItem // one allocation of each service group that the node had
	failingSince time.Time           // when requests started to fail, or the node stopped being ready
	lastLine     string
}

// Wait returns nil once the node is empty, or the cause if ctx is done first.
func (m *DrainMonitor) Wait(ctx context.Context) error {
	for {
		done, err := m.poll(ctx)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case done:
			return err
		case err == nil:
			m.failingSince = time.Time{}
		case cli.IsNotFound(err), errors.Is(err, api.ErrForbidden), errors.Is(err, api.ErrInvalid):
			return err
		case m.failingSince.IsZero():
			m.failingSince = time.Now()
			m.printOnce("  " + cli.BriefError(err) + "; retrying")
		case time.Since(m.failingSince) > cli.RetryTimeout:
			return err
		}
		_ = pause.For(ctx, DrainPollInterval)
	}
}

// poll reads the progress of the drain and reports whether it has finished.
func (m *DrainMonitor) poll(ctx context.Context) (done bool, err error) {
	n, _, err := m.Client.Node(ctx, m.Node.ID, api.QueryOptions{})
	if err != nil {
		return false, err
	}
	allocs, _, err := api.All(ctx, func(ctx context.Context, q api.QueryOptions) ([]api.AllocListItem, api.QueryMeta,
		error) {
		return m.Client.NodeAllocations(ctx, n.ID, q)
	}, api.QueryOptions{})
	if err != nil {
		return false, err
	}
	if drain := n.Node.Drain; drain != nil {
		m.ignoreSystem = drain.IgnoreSystemJobs
	}
	m.Remaining = slices.DeleteFunc(allocs, alloc.IsTerminal)
	all := len(m.Remaining)
	m.Remaining = slices.DeleteFunc(m.Remaining, func(x api.AllocListItem) bool {
		return m.ignoreSystem && x.JobType == state.JobTypeSystem
	})
	m.systemAllocs = all - len(m.Remaining)
	m.noteServices()
	switch {
	case n.Status == state.NodeStatusDown:
		return true, fmt.Errorf("node %s is down: its allocations are being rescheduled on other nodes\n  The drain "+
			"finishes when the node reconnects and stops its remaining allocations", n.Name)
	case n.Drain:
		reason, err := m.explainBlocked(ctx, n)
		if err == nil && len(m.Remaining) > 0 {
			m.printOnce(fmt.Sprintf("  %s remaining: %s%s", cli.Plural(len(m.Remaining), "allocation"),
				AllocNames(m.Remaining), reason))
		}
		return false, err
	case n.DrainAborted:
		return true, abortedDrainError(ctx, m.Client, m.Node)
	case n.Eligibility == state.NodeEligible || len(m.Remaining) > 0:
		return true, fmt.Errorf("the drain of node %s was canceled with %s remaining", n.Name,
			cli.Plural(len(m.Remaining), "allocation"))
	}
	return true, nil
}

// noteServices records the service groups of the remaining allocations.
func (m *DrainMonitor) noteServices() {
	for _, x := range m.Remaining {
		sameGroup := func(o api.AllocListItem) bool {
			return o.Namespace == x.Namespace && o.JobID == x.JobID && o.TaskGroup == x.TaskGroup
		}
		if x.JobType == state.JobTypeService && !slices.ContainsFunc(m.services, sameGroup) {
			m.services = append(m.services, x)
		}
	}
}

// warnUnplaced names the services that have left the node and found no other. It skips jobs that it cannot read.
func (m *DrainMonitor) warnUnplaced(ctx context.Context) {
	for _, x := range m.services {
		j, _, err := m.Client.Job(ctx, x.JobID, api.QueryOptions{Namespace: x.Namespace})
		if err == nil && j.Blocked != nil && j.Blocked.Groups[x.TaskGroup] > 0 {
			fmt.Fprintf(m.Err, "Warning: %s has stopped, and its job has an allocation that cannot be placed: %s\n"+
				"  Details: %s\n", x.Name, j.Blocked.Reason, job.CommandLine(m.App, "why", x.Namespace, x.JobID))
		}
	}
}

// printOnce prints line unless it is the same as the previous line.
func (m *DrainMonitor) printOnce(line string) {
	if line != m.lastLine {
		m.lastLine = line
		fmt.Fprintln(m.Out, line)
	}
}

// explainBlocked returns text that explains what the remaining allocations are waiting for, and how to proceed.
func (m *DrainMonitor) explainBlocked(ctx context.Context, n *api.NodeView) (string, error) {
	if n.Status == state.NodeStatusDisconnected {
		return fmt.Sprintf("\n    %s is unreachable: its agent will stop the allocations when it reconnects\n    If "+
			"the node is permanently lost: %s", n.Name, wording.Command("node remove", "", n.Name)), nil
	}
	var out strings.Builder
	seen := map[state.JobKey]bool{}
	for _, x := range m.Remaining {
		key := state.JobKey{Namespace: x.Namespace, ID: x.JobID}
		if seen[key] || x.DesiredStatus != state.DesiredRun {
			continue
		}
		seen[key] = true
		switch {
		case state.RunsToEnd(x.JobType):
			fmt.Fprintf(&out, "\n    %s is a %s job and runs to completion", x.JobID, x.JobType)
			continue
		case x.JobType == state.JobTypeSystem: // system jobs stop last
			continue
		}
		j, _, err := m.Client.Job(ctx, x.JobID, api.QueryOptions{Namespace: x.Namespace})
		if err != nil && !cli.IsNotFound(err) {
			return "", err
		}
		if err != nil {
			continue
		}
		if reason := waitReason(j, x.TaskGroup); reason != "" {
			fmt.Fprintf(&out, "\n    %s %s\n    Details: %s", x.JobID, reason,
				job.CommandLine(m.App, "why", x.Namespace, x.JobID))
		}
	}
	if out.Len() > 0 {
		deadlineText := "There is no deadline"
		if n.Node.Drain != nil && n.Node.Drain.Deadline > 0 {
			deadlineText = "They will be stopped at " + cli.Time(n.Node.Drain.Deadline)
		}
		fmt.Fprintf(&out, "\n    %s; to stop them now: %s", deadlineText,
			wording.Command("node drain --force", "", n.Name))
	}
	return out.String(), nil
}

// waitReason returns what keeps an allocation of a group on its node, or "".
func waitReason(j *api.JobView, group string) string {
	c := j.JobSummary.Condition
	isAwaited := c.Preparation != nil && c.Preparation.TaskGroup == group && c.Code != state.JobDeploymentFailed

	switch {
	case isAwaited && c.Preparation.Status.Error != "":
		return "keeps running, because its replacement cannot start: " + c.Preparation.Status.Error
	case j.Blocked != nil && j.Blocked.Groups[group] > 0:
		return "is waiting for capacity on another node: " + j.Blocked.Reason
	}
	return ""
}

// AllocNames formats the names of allocations for a message.
func AllocNames(allocs []api.AllocListItem) string {
	const maxListed = 5
	var names []string
	for _, x := range allocs[:min(len(allocs), maxListed)] {
		names = append(names, x.Name)
	}
	slices.Sort(names)
	if omitted := len(allocs) - maxListed; omitted > 0 {
		names = append(names, fmt.Sprintf("%d more", omitted))
	}
	return strings.Join(names, ", ")
}

package job

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// readOutcome fetches the job's latest deployment and, unless short is set, its most recent failures.
func (st *jobStatus) readOutcome(ctx context.Context, r *cli.Query, c *api.Client, q api.QueryOptions,
	short bool) error {
	var err error
	if st.Rollout != nil {
		st.Deployment, err = cli.FetchOne(ctx, r, q, st.ID, c.JobDeployment)
		if err != nil && !cli.IsNotFound(err) {
			return err
		}
	}
	if short {
		return nil
	}
	failed := unreplacedFailures(st.Job, st.Allocations)
	if st.LastCrash, err = findCrash(ctx, r, c, q, failed); err != nil {
		return err
	}
	st.LastFailure, err = findFailure(ctx, r, c, q, st.Allocations, failed)
	return err
}

// outcomeFields returns the key/value pairs for the ready count and the status of the current deployment.
func (st jobStatus) outcomeFields() (pairs []string) {
	if st.Stop || st.StartsRuns() || state.RunsToEnd(st.Type) {
		return nil
	}
	ready, canaries := map[string]bool{}, 0
	for _, x := range st.Allocations {
		if x.Ready && x.Canary {
			canaries++
		} else if x.Ready {
			ready[x.Name] = true // an allocation and its replacement count once
		}
	}
	wanted := sumGroups(st.JobSummary, func(g api.GroupSummary) int { return g.Wanted })
	count := fmt.Sprintf("%d of %d", len(ready), wanted)
	switch {
	case canaries == 1:
		count += ", and 1 canary"
	case canaries > 1:
		count += fmt.Sprintf(", and %d canaries", canaries)
	}
	pairs = []string{"Ready", count}
	if d := st.Deployment; d != nil {
		status := fmt.Sprintf("version %d, %s", d.JobVersion, d.Status)
		if description := withVerdict(*d).description(); description != "" {
			status += ": " + description
		}
		pairs = append(pairs, "Deployment", status)
	}
	return pairs
}

// writeDeployment prints the progress of a deployment that replaces an older version and has not succeeded.
func (st jobStatus) writeDeployment(w io.Writer, a *cli.App) error {
	d := st.Deployment
	if d == nil || st.Rollout.Fresh {
		return nil
	}
	code := withVerdict(*d).verdict.Code
	if code == state.VerdictSucceeded || code == state.VerdictRecovered {
		return nil
	}

	fmt.Fprintln(w, "\nLatest Deployment")
	if err := writeDeploymentGroups(w, d); err != nil {
		return err
	}
	if code == state.VerdictAwaitingPromotion {
		fmt.Fprintf(w, "  Promote the canaries: %s\n", CommandLine(a, "promote", st.Namespace, st.ID))
	}
	return nil
}

// writeUnexplained prints the state of the allocations that no problem describes: those that are still starting, those
// that have recovered, and those of further groups.
func (st jobStatus) writeUnexplained(w io.Writer) {
	explained := map[string]bool{} // by group
	for _, x := range st.Allocations {
		shows := func(p state.Problem) bool { return p.Kind == state.ProblemFailing && p.AllocID == x.ID }
		explained[x.TaskGroup] = explained[x.TaskGroup] || slices.ContainsFunc(st.Health.Problems, shows)
	}
	rest := slices.DeleteFunc(slices.Clone(st.Allocations), func(x api.AllocListItem) bool {
		return explained[x.TaskGroup]
	})

	crash := st.LastCrash
	if crash != nil && !slices.ContainsFunc(rest, func(x api.AllocListItem) bool { return x.Name == crash.Name }) {
		crash = nil
	}
	writeFailed(w, unreplacedFailures(st.Job, rest), crash)

	last := st.LastFailure
	if last != nil && slices.ContainsFunc(rest, func(x api.AllocListItem) bool { return x.ID == last.AllocID }) {
		last.Print(w)
	}
	alloc.WriteFailingChecks(w, rest)
	alloc.WriteNotReady(w, slices.DeleteFunc(rest, alloc.HasCriticalCheck))
	alloc.WriteStaleVariables(w, st.Allocations)
}

// findCrash calls alloc.ReadCrash with queries that honor --stale and --watch.
func findCrash(
	ctx context.Context, r *cli.Query, c *api.Client, q api.QueryOptions, failed []api.AllocListItem,
) (*alloc.Crash, error) {
	return alloc.ReadCrash(failed, func(id string) (*api.AllocView, error) {
		return cli.FetchOne(ctx, r, q, id, c.Allocation)
	})
}

// findFailure returns the most recent task failure among allocs. It returns nil if no task has failed, or if the
// failure belongs to an allocation in failed, which the caller already prints.
func findFailure(
	ctx context.Context, r *cli.Query, c *api.Client, q api.QueryOptions, allocs, failed []api.AllocListItem,
) (*alloc.Failure, error) {
	last := alloc.LastFailure(allocs)
	if last == nil || slices.ContainsFunc(failed, func(x api.AllocListItem) bool { return x.ID == last.AllocID }) {
		return nil, nil
	}
	row, err := cli.FetchOne(ctx, r, q, last.AllocID, c.Allocation)
	if cli.IsNotFound(err) {
		return nil, nil // the allocation was garbage collected after it was listed
	}
	if err != nil {
		return nil, err
	}
	if crash := row.TaskStates[last.Task].Crash; crash != nil && crash.Time >= last.Time {
		last.CrashTail = *crash
	}
	if last.Time == 0 {
		return nil, nil // the task was only restarted on request
	}
	return last, nil
}

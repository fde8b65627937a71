package stack

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/appview"
	"github.com/drover-io/drover/apply/git/stacksource"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

func writeStack(w io.Writer, stack *api.StackView, releases []appview.Release) error {
	latest := stack.Versions[0]
	err := cli.WriteKeyValues(w, "Name", stack.Name, "Namespace", stack.Namespace,
		"Version", fmt.Sprint(latest.Version), "Applied", cli.Time(latest.Time))
	if err != nil {
		return err
	}
	if stack.Source != nil {
		if err := writeSource(w, stack.Source); err != nil {
			return err
		}
	}

	var drift []appview.ReleaseChange
	if releases[0].Drift {
		drift, releases = releases[0].Changes, releases[1:]
	}

	fmt.Fprintln(w, "\nJobs")
	var rows [][]string
	for _, j := range stack.Jobs {
		rows = append(rows, []string{j.ID, j.Type, j.Status, fmt.Sprint(j.Version), describeDrift(&j, latest, drift)})
	}
	if err := cli.WriteTable(w, "ID|Type|Status|Version|Since Applied", rows); err != nil {
		return err
	}

	fmt.Fprintln(w, "\nVersions")
	rows = nil
	for _, v := range stack.Versions {
		var r appview.Release // stays empty if a new version has displaced it between the two requests
		if i := slices.IndexFunc(releases, func(r appview.Release) bool { return r.Version == v.Version }); i >= 0 {
			r = releases[i]
		}
		rows = append(rows, []string{
			fmt.Sprint(v.Version), cli.Time(v.Time), strconv.Itoa(len(v.Jobs)), cli.OrDash(shortCommit(r.Commit)),
			cli.OrDash(r.By), describeResult(r), cli.OrDash(v.Reason),
		})
	}
	return cli.WriteTable(w, "Version|Applied|Jobs|Commit|Author|Result|Reason", rows)
}

// describeDrift returns how a job has changed since the latest version of its stack.
func describeDrift(j *api.JobListItem, latest state.StackVersion, drift []appview.ReleaseChange) string {
	switch version, inStack := memberVersion(latest, j.ID); {
	case j.ScheduleOf != "" && !j.Stop:
		return "follows " + j.ScheduleOf
	case j.Stop && !inStack:
		return "not in the stack"
	case j.Stop:
		return "stopped"
	case !inStack:
		return "started"
	case slices.ContainsFunc(drift, func(c appview.ReleaseChange) bool { return c.Job == j.ID }):
		return fmt.Sprintf("changed, was version %d", version)
	}
	return "unchanged"
}

// describeResult returns how the deployment of a release has ended, and whether it runs.
func describeResult(r appview.Release) string {
	result := strings.ReplaceAll(cmp.Or(string(r.Verdict.Code), "applied"), "_", " ")
	if r.RolledBack {
		result = "rolled back"
	}
	if r.Live {
		result += " (live)"
	}
	return result
}

// shortCommit abbreviates the ID of a commit. Those of builds and checkouts are short already, and may have a suffix.
func shortCommit(commit string) string {
	if strings.ContainsAny(commit, "-,") {
		return commit
	}
	return stacksource.Short(commit)
}

// revertTarget returns the version of a stack that --to selects, or the default one. With data, the leader chooses the
// default, and the result is nil.
func revertTarget(
	ctx context.Context, c *api.Client, stack *api.StackView, to string, isSet, data bool,
) (*uint64, error) {
	if !isSet {
		if err := checkDefaultRevert(ctx, c, stack, data); err != nil || data {
			return nil, err
		}
		return previousVersion(ctx, c, stack)
	}

	list, _, err := c.StackReleases(ctx, stack.Name, api.QueryOptions{Namespace: stack.Namespace})
	if err != nil {
		return nil, err
	}
	version, err := findRelease(slices.DeleteFunc(list.Releases, func(r appview.Release) bool { return r.Drift }), to)
	if err != nil {
		return nil, fmt.Errorf("cannot revert stack %q: %w\n  See %s", stack.Name, err,
			wording.InlineCommand("stack status", stack.Namespace, stack.Name))
	}
	return &version, nil
}

// minCommitDigits is the length to which Git abbreviates a commit by default. A shorter number is never a commit.
const minCommitDigits = 7

// findRelease returns the version that a number or a commit names. The leader reports an unknown number.
func findRelease(releases []appview.Release, name string) (uint64, error) {
	number, err := strconv.ParseUint(strings.TrimPrefix(name, "v"), 10, 64)
	if err == nil && len(name) < minCommitDigits {
		return unscaled(releases, number), nil
	}

	wanted, wantsDirty := strings.CutSuffix(strings.ToLower(name), "-dirty")
	if len(wanted) < minCommitDigits {
		return 0, fmt.Errorf("--to must be a version, or at least %d digits of a commit, got %q", minCommitDigits, name)
	}

	// A clean checkout of the commit comes first, then a release that succeeded, and then the newest.
	var best *appview.Release
	bestRank := 0
	for i, r := range releases {
		for commit := range strings.SplitSeq(r.Commit, ", ") {
			commit, dirty := strings.CutSuffix(commit, "-dirty")
			matches := strings.HasPrefix(commit, wanted) || strings.HasPrefix(wanted, commit)
			if commit == "" || !matches {
				continue
			}

			rank := 1
			if dirty == wantsDirty {
				rank += 2
			}
			if hasSucceeded(r) {
				rank++
			}
			if rank > bestRank {
				best, bestRank = &releases[i], rank
			}
		}
	}
	if best == nil {
		return 0, fmt.Errorf("none of its stored versions is from commit %s", name)
	}
	return best.Version, nil
}

// unscaled returns the release that a number selects. That of a scaling selects the release that was scaled.
func unscaled(releases []appview.Release, number uint64) uint64 {
	isStored := slices.ContainsFunc(releases, func(r appview.Release) bool { return r.Version == number })
	i := slices.IndexFunc(releases, func(r appview.Release) bool { return slices.Contains(r.Scalings, number) })
	if isStored || i < 0 {
		return number
	}
	return releases[i].Version
}

func hasSucceeded(r appview.Release) bool {
	return slices.Contains([]state.VerdictCode{"", state.VerdictSucceeded, state.VerdictRecovered}, r.Verdict.Code)
}

package job

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/state"
)

// jobVersion is one version of a job as `job history` shows it.
type jobVersion struct {
	*state.Job
	Diff []state.DiffLine `json:",omitempty"` // from the previous stored version
}

func newJobHistory(a *cli.App) *cobra.Command {
	var s cli.Output
	var diffs, full bool
	var version, against versionName
	cmd := &cobra.Command{
		Use:   "history <job>",
		Short: "List the versions of a job",
		Example: "  drover job history hello\n  drover job history -p hello              # with the changes of each\n" +
			"  drover job history --version 4 --diff-version 2 hello\n" +
			"  drover job history --diff-version stable hello",
		SuggestFor: []string{"versions", "log"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			found, err := c.FindJob(ctx, args[0], api.QueryOptions{})
			if err != nil {
				return err
			}
			resp, _, err := c.JobVersions(ctx, found.ID, api.QueryOptions{Namespace: found.Namespace})
			if err != nil {
				return err
			}
			if against != "" {
				return showDifference(a, s, resp.Versions, found.ID, against, version.or(found.Version))
			}
			history := historyOf(resp, diffs)
			if version != "" {
				one, err := versionOf(resp.Versions, found.ID, version)
				if err != nil {
					return err
				}
				history = onlyVersion(history, one.Version)
			}
			return s.Print(a.Out, history, func(w io.Writer) error { return writeHistory(w, history, diffs, full) })
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	s.AddFlags(cmd)
	fs := cmd.Flags()
	fs.BoolVarP(&diffs, "diff", "p", false, "show what changed in each version")
	fs.BoolVar(&full, "full", false, "show the full specification of each version as JSON")
	fs.Var(&version, "version", "only this `version`, by number or tag")
	fs.Var(&against, "diff-version", "compare --version, or the current one, with this `version`")
	fs.Var(&against, "diff-tag", "the same as --diff-version, for a `tag`")
	completeVersionFlags(a, cmd, "version", "diff-version", "diff-tag")
	return cmd
}

func historyOf(resp *api.JobVersionsResponse, diffs bool) []jobVersion {
	var out []jobVersion
	for i, v := range resp.Versions {
		one := jobVersion{Job: v}
		if diffs && i < len(resp.Diffs) {
			one.Diff = resp.Diffs[i]
		}
		out = append(out, one)
	}
	return out
}

func onlyVersion(history []jobVersion, version uint64) []jobVersion {
	for i, v := range history {
		if v.Version == version {
			return history[i : i+1]
		}
	}
	return nil
}

func writeHistory(w io.Writer, history []jobVersion, diffs, full bool) error {
	if !diffs && !full {
		heads := "Version|Newest|Submit Date|Groups|Deployment|Reason|Tag"
		known := slices.ContainsFunc(history, func(v jobVersion) bool { return submitterFacts(v.Job) != nil })
		if known {
			heads += "|Submitted By"
		}
		var rows [][]string
		for i, v := range history {
			rows = append(rows, []string{strconv.FormatUint(v.Version, 10), strconv.FormatBool(i == 0 && !v.Stop),
				humanize.Time(v.SubmitTime), groupCounts(v.Job), rolloutWords(v.Job), versionReason(v.Job),
				tagWords(v.Job)})
			if known {
				rows[i] = append(rows[i], humanize.OrDash(v.SubmittedBy))
			}
		}
		return cli.WriteTable(w, heads, rows)
	}
	for i, v := range history {
		if i > 0 {
			fmt.Fprintln(w)
		}
		if err := cli.WriteKeyValues(w, append([]string{
			"Version", strconv.FormatUint(v.Version, 10), "Submit Date", humanize.Time(v.SubmitTime),
			"Groups", groupCounts(v.Job), "Deployment", rolloutWords(v.Job), "Reason", versionReason(v.Job),
			"Tag", tagWords(v.Job),
		}, submitterFacts(v.Job)...)...); err != nil {
			return err
		}
		if diffs && len(v.Diff) > 0 {
			fmt.Fprintln(w, "Changes:")
			writeDiffLines(w, v.Diff)
		}
		if full {
			if err := cli.WriteJSON(w, v.Job); err != nil {
				return err
			}
		}
	}
	return nil
}

// rolloutWords is how the roll-out of a version stands or ended.
func rolloutWords(j *state.Job) string {
	if j.Rollout == nil {
		return "-"
	}
	return j.Rollout.Status
}

// versionReason says why a version came to be.
func versionReason(j *state.Job) string { return cmp.Or(j.Reason, "registered") }

// submitterFacts say who registered a version, where that is known.
func submitterFacts(j *state.Job) []string {
	if j.SubmittedBy == "" {
		return nil
	}
	return []string{"Submitted By", j.SubmittedBy}
}

// tagWords is a version's tag with its description.
func tagWords(j *state.Job) string {
	switch tag := j.VersionTag; {
	case tag == nil:
		return "-"
	case tag.Description != "":
		return tag.Name + ": " + tag.Description
	default:
		return tag.Name
	}
}

// groupCounts lists the groups of a job with their counts: "web=3 db=1".
func groupCounts(j *state.Job) string {
	var out []string
	for _, g := range j.TaskGroups {
		out = append(out, fmt.Sprintf("%s=%d", g.Name, g.Count))
	}
	return strings.Join(out, " ")
}

// versionDifference is how two versions of a job differ.
type versionDifference struct {
	From, To uint64
	Diff     []state.DiffLine
}

func showDifference(a *cli.App, s cli.Output, versions []*state.Job, id string, from, to versionName) error {
	old, err := versionOf(versions, id, from)
	if err != nil {
		return err
	}
	now, err := versionOf(versions, id, to)
	if err != nil {
		return err
	}
	d := versionDifference{From: old.Version, To: now.Version, Diff: state.DiffJobs(old, now)}
	return s.Print(a.Out, d, func(w io.Writer) error {
		if len(d.Diff) == 0 {
			_, err := fmt.Fprintf(w, "Versions %d and %d of job %q are the same.\n", d.From, d.To, id)
			return err
		}
		fmt.Fprintf(w, "Changes from version %d to %d of job %q:\n", d.From, d.To, id)
		writeDiffLines(w, d.Diff)
		return nil
	})
}

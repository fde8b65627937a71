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
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// jobVersion is a job version as printed by `job history`.
type jobVersion struct {
	*state.Job
	Diff []state.DiffLine `json:",omitempty"` // changes since the previous stored version

	Settings []deploy.Change `json:",omitempty"` // Diff in the user's terms
	Commit   string          `json:",omitempty"` // from which its images were built
}

func newJobHistory(a *cli.App) *cobra.Command {
	var s cli.Output
	var diffs, full bool
	var version, diffVersion versionName
	cmd := &cobra.Command{
		Use:   "history <job>",
		Short: "List the versions of a job",
		Example: "  drover job history hello\n  drover job history -p hello              # include the changes in " +
			"each version\n  drover job history --version 4 --diff-version 2 hello\n  drover job history " +
			"--diff-version stable hello",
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
			if diffVersion != "" {
				return showDifference(ctx, a, c, s, resp.Versions, diffVersion, version.or(found.Version))
			}
			history := historyOf(resp, diffs)
			if version != "" {
				selected, err := versionOf(resp.Versions, found.ID, version)
				if err != nil {
					return err
				}
				history = onlyVersion(history, selected.Version)
			}
			return s.Print(a.Out, history, func(w io.Writer) error { return writeHistory(w, history, diffs, full) })
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	s.AddFlags(cmd)
	fs := cmd.Flags()
	fs.BoolVarP(&diffs, "diff", "p", false, "show the changes in each version")
	fs.BoolVar(&full, "full", false, "show the full specification of each version as JSON")
	fs.Var(&version, "version", "show only this `version` (number or tag)")
	fs.Var(&diffVersion, "diff-version", "compare this `version` with --version or the current version")
	fs.Var(&diffVersion, "diff-tag", "same as --diff-version, for a `tag`")
	completeVersionFlags(a, cmd, "version", "diff-version", "diff-tag")
	return cmd
}

func historyOf(resp *api.JobVersionsResponse, diffs bool) []jobVersion {
	var out []jobVersion
	for i, v := range resp.Versions {
		entry := jobVersion{Job: v}
		if i < len(resp.Commits) {
			entry.Commit = resp.Commits[i]
		}
		if diffs && i < len(resp.Settings) {
			entry.Settings = resp.Settings[i]
		}
		if diffs && i < len(resp.Diffs) {
			entry.Diff = resp.Diffs[i]
		}
		out = append(out, entry)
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

func writeHistoryTable(w io.Writer, history []jobVersion) error {
	header := "Version|" + cli.Header(w, "Newest", "Current") + "|Submit Date|Groups|Deployment|Reason|Tag"
	hasSubmitter := slices.ContainsFunc(history, func(v jobVersion) bool { return submitterFields(v.Job) != nil })
	if hasSubmitter {
		header += "|Submitted By"
	}
	hasImages := slices.ContainsFunc(history, func(v jobVersion) bool { return imageFields(v.Job) != nil })
	if hasImages {
		header += "|Images"
	}
	hasCommit := slices.ContainsFunc(history, func(v jobVersion) bool { return v.Commit != "" })
	if hasCommit {
		header += "|Commit"
	}

	var rows [][]string
	for i, v := range history {
		rows = append(rows, []string{strconv.FormatUint(v.Version, 10), strconv.FormatBool(i == 0 && !v.Stop),
			cli.Time(v.SubmitTime), groupCounts(v.Job), deploymentStatus(v.Job), versionReason(v.Job),
			formatTag(v.Job)})
		if hasSubmitter {
			rows[i] = append(rows[i], cli.OrDash(v.SubmittedBy))
		}
		if hasImages {
			rows[i] = append(rows[i], cli.OrDash(formatImages(v.Job)))
		}
		if hasCommit {
			rows[i] = append(rows[i], cli.OrDash(v.Commit))
		}
	}
	return cli.WriteTable(w, header, rows)
}

func writeHistory(w io.Writer, history []jobVersion, diffs, full bool) error {
	if !diffs && !full {
		return writeHistoryTable(w, history)
	}
	for i, v := range history {
		if i > 0 {
			fmt.Fprintln(w)
		}
		optional := slices.Concat(submitterFields(v.Job), imageFields(v.Job))
		if v.Commit != "" {
			optional = append(optional, "Commit", v.Commit)
		}
		if err := cli.WriteKeyValues(w, append([]string{
			"Version", strconv.FormatUint(v.Version, 10), "Submit Date", cli.Time(v.SubmitTime),
			"Groups", groupCounts(v.Job), "Deployment", deploymentStatus(v.Job), "Reason", versionReason(v.Job),
			"Tag", formatTag(v.Job),
		}, optional...)...); err != nil {
			return err
		}
		if diffs && len(v.Diff) > 0 {
			fmt.Fprintln(w, "Changes:")
			writeChanges(w, "", v.Settings)
		}
		if full {
			if err := cli.WriteJSON(w, v.Job); err != nil {
				return err
			}
		}
	}
	return nil
}

// deploymentStatus returns the status of a version's deployment, or "-" if it has none.
func deploymentStatus(j *state.Job) string {
	if j.Rollout == nil {
		return "-"
	}
	return j.Rollout.Status
}

// versionReason returns the reason why a version was created.
func versionReason(j *state.Job) string { return cmp.Or(j.Reason, "registered") }

// submitterFields returns the key/value pair for who submitted a version, or nil if that is unknown.
func submitterFields(j *state.Job) []string {
	if j.SubmittedBy == "" {
		return nil
	}
	return []string{"Submitted By", j.SubmittedBy}
}

func imageFields(j *state.Job) []string {
	if images := formatImages(j); images != "" {
		return []string{"Images", images}
	}
	return nil
}

// formatImages returns the distinct images of a version. A short digest distinguishes the builds of one tag.
func formatImages(j *state.Job) string {
	const digestLength = 12

	var images []string
	for _, g := range j.TaskGroups {
		for _, t := range g.Tasks {
			image, _ := t.TaskImage()
			if name, digest, pinned := strings.Cut(image, "@sha256:"); pinned {
				image = name + "@" + digest[:min(len(digest), digestLength)]
			}
			if image != "" && !slices.Contains(images, image) {
				images = append(images, image)
			}
		}
	}
	return cli.OneLine(strings.Join(images, ", "))
}

// formatTag returns a version's tag and its description, or "-" if it has no tag.
func formatTag(j *state.Job) string {
	switch tag := j.VersionTag; {
	case tag == nil:
		return "-"
	case tag.Description != "":
		return tag.Name + ": " + tag.Description
	default:
		return tag.Name
	}
}

// groupCounts returns the task groups of a job with their counts, such as "web=3 db=1".
func groupCounts(j *state.Job) string {
	var out []string
	for _, g := range j.TaskGroups {
		out = append(out, fmt.Sprintf("%s=%d", g.Name, g.Count))
	}
	return strings.Join(out, " ")
}

func showDifference(
	ctx context.Context, a *cli.App, c *api.Client, s cli.Output, versions []*state.Job, from, to versionName,
) error {
	id := versions[0].ID
	fromJob, err := versionOf(versions, id, from)
	if err != nil {
		return err
	}
	toJob, err := versionOf(versions, id, to)
	if err != nil {
		return err
	}
	d, err := Compare(ctx, c, toJob.Namespace, id, fromJob.Version, toJob.Version)
	if err != nil {
		return err
	}
	return s.Print(a.Out, d, func(w io.Writer) error {
		if len(d.Diff) == 0 {
			_, err := fmt.Fprintf(w, "Versions %d and %d of job %q are identical.\n", d.From, d.To, id)
			return err
		}
		fmt.Fprintf(w, "Changes from version %d to %d of job %q:\n", d.From, d.To, id)
		d.Write(w, "")
		return nil
	})
}

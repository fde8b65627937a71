package job

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/state"
)

// versionName names a version of a job by its number or its tag; "" is not given.
type versionName string

// Set reads the flag's value.
func (v *versionName) Set(text string) error {
	if text == "" {
		return errors.New("give a number or a tag")
	}
	*v = versionName(text)
	return nil
}

// String is the flag's value.
func (v *versionName) String() string { return string(*v) }

// Type is the flag's type for error messages.
func (v *versionName) Type() string { return "version" }

// or is the flag's value, or a number when it is not given.
func (v versionName) or(n uint64) versionName {
	if v == "" {
		return versionName(strconv.FormatUint(n, 10))
	}
	return v
}

// names reports whether a version is meant.
func (v versionName) names(j *state.Job) bool {
	return string(v) == strconv.FormatUint(j.Version, 10) || j.VersionTag != nil && j.VersionTag.Name == string(v)
}

// versionOf finds a stored version of a job.
func versionOf(versions []*state.Job, id string, want versionName) (*state.Job, error) {
	var kept []string
	for _, v := range versions {
		if want.names(v) {
			return v, nil
		}
		name := strconv.FormatUint(v.Version, 10)
		if v.VersionTag != nil {
			name += " (" + v.VersionTag.Name + ")"
		}
		kept = append(kept, name)
	}
	if len(kept) == 0 {
		return nil, errors.New("the job has no stored versions")
	}
	return nil, fmt.Errorf("job %[2]q has no version %[1]s; stored versions: %[3]s", want, id, humanize.Join(kept))
}

// findVersion asks the agent for a version of a job.
func findVersion(ctx context.Context, c *api.Client, job api.JobListItem, want versionName) (*state.Job, error) {
	resp, _, err := c.JobVersions(ctx, job.ID, api.QueryOptions{Namespace: job.Namespace})
	if err != nil {
		return nil, err
	}
	return versionOf(resp.Versions, job.ID, want)
}

// completeVersions offers jobs, and then the versions of one.
func completeVersions(a *cli.App) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		if len(args) != 1 {
			return a.CompleteJobs(cmd, args, word)
		}
		return a.Complete(cmd, nil, func(ctx context.Context, c *api.Client) ([]string, error) {
			resp, _, err := c.JobVersions(ctx, args[0], api.QueryOptions{Stale: true})
			if err != nil {
				return nil, err
			}
			var out []string
			for _, v := range resp.Versions {
				if v.VersionTag != nil {
					out = cli.AppendCompletion(out, word, v.VersionTag.Name, v.VersionTag.Description)
				}
				out = cli.AppendCompletion(out, word, strconv.FormatUint(v.Version, 10), versionReason(v))
			}
			return out, nil
		})
	}
}

// completeVersionFlags has flags offer the versions of the job that the command names.
func completeVersionFlags(a *cli.App, cmd *cobra.Command, flags ...string) {
	for _, name := range flags {
		// it exists
		_ = cmd.RegisterFlagCompletionFunc(name,
			func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
				if len(args) == 0 {
					return nil, cobra.ShellCompDirectiveNoFileComp
				}
				return completeVersions(a)(cmd, args[:1], word)
			})
	}
}

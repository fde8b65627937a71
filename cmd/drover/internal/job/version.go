package job

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// versionName is a flag value that identifies a job version by number or tag. It is empty if unset.
type versionName string

// Set implements pflag.Value.
func (v *versionName) Set(text string) error {
	if text == "" {
		return errors.New("must be a version number or a tag")
	}
	*v = versionName(text)
	return nil
}

// String implements pflag.Value.
func (v *versionName) String() string { return string(*v) }

// Type implements pflag.Value.
func (v *versionName) Type() string { return "version" }

// or returns v, or version number n if v is unset.
func (v versionName) or(n uint64) versionName {
	if v == "" {
		return versionName(strconv.FormatUint(n, 10))
	}
	return v
}

// matches reports whether v is the version number or tag of j.
func (v versionName) matches(j *state.Job) bool {
	return string(v) == strconv.FormatUint(j.Version, 10) || j.VersionTag != nil && j.VersionTag.Name == string(v)
}

// versionOf returns the version that matches want, or an error that lists the stored versions.
func versionOf(versions []*state.Job, id string, want versionName) (*state.Job, error) {
	var stored []string
	for _, v := range versions {
		if want.matches(v) {
			return v, nil
		}
		name := strconv.FormatUint(v.Version, 10)
		if v.VersionTag != nil {
			name += " (" + v.VersionTag.Name + ")"
		}
		stored = append(stored, name)
	}
	if len(stored) == 0 {
		return nil, errors.New("the job has no stored versions")
	}
	return nil, fmt.Errorf("job %[2]q has no version %[1]s; stored versions: %[3]s", want, id, cli.Join(stored))
}

// findVersion fetches the versions of a job and returns the one that matches want.
func findVersion(ctx context.Context, c *api.Client, job api.JobListItem, want versionName) (*state.Job, error) {
	resp, _, err := c.JobVersions(ctx, job.ID, api.QueryOptions{Namespace: job.Namespace})
	if err != nil {
		return nil, err
	}
	return versionOf(resp.Versions, job.ID, want)
}

// completeVersions returns a function that completes a job ID and then one of that job's versions.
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

// completeVersionFlags makes the given flags complete the versions of the job in the command's first argument.
func completeVersionFlags(a *cli.App, cmd *cobra.Command, flags ...string) {
	for _, name := range flags {
		// Registration cannot fail because the flag is defined.
		_ = cmd.RegisterFlagCompletionFunc(name,
			func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
				if len(args) == 0 {
					return nil, cobra.ShellCompDirectiveNoFileComp
				}
				return completeVersions(a)(cmd, args[:1], word)
			})
	}
}

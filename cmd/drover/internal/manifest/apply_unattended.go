package manifest

import (
	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// GitRun holds the input of an apply that the leader runs for a stack that follows a Git repository.
type GitRun struct {
	Env         map[string]string // the items of stacks/NAME/env, which replace the environment of the process
	AgeIdentity string            // the only key for encrypted files; may be empty
}

// NewGitApplyCommand returns the `apply` command with the stricter rules for a run from Git.
func NewGitApplyCommand(a *cli.App, run GitRun) *cobra.Command { return newApplyCommand(a, &run) }

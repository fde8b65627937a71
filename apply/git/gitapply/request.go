package gitapply

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/cause"
)

// Command is the subcommand that makes the agent's binary call Serve.
const Command = "git-apply"

// Request describes one apply.
type Request struct {
	Stack     string
	Namespace string
	Directory string            // name of the followed directory in a clone
	Args      []string          // further flags of apply, see CheckArgs
	Files     []byte            `json:"-"` // a tar archive, from gitfetch.Fetch
	Env       map[string]string // what the files can interpolate

	Unconfirmed bool // a change of what exists is only planned

	Socket      string // path of the API's Unix socket, which must have mode 0666
	Token       string
	AgeIdentity string // decrypts SOPS files
}

// Outcome classifies the result of an apply.
type Outcome string

// The outcomes of an apply.
const (
	Applied   Outcome = "applied"
	Unchanged Outcome = "unchanged" // the stack has no new version; variables may have changed
	Rejected  Outcome = "rejected"  // apply has failed; only the cluster's state tells whether it had stored the jobs
	Planned   Outcome = "planned"   // nothing was stored because of Request.Unconfirmed, and the output has the plan
)

// Result is the result of an apply. Its texts are limited in size.
type Result struct {
	Outcome      Outcome
	StackVersion uint64     // if the outcome is Applied or Unchanged
	Error        string     // if the outcome is Rejected
	Cause        cause.Code // of that error, if it is a refusal
	Warnings     []string
	Output       string // the end of what apply printed
}

const (
	maxArgs      = 100
	maxArgsBytes = 16 << 10
)

// CheckArgs returns an error unless args consists of flags of apply that a followed stack may use. Paths in them are
// relative to the followed directory.
func CheckArgs(args []string) error {
	switches := []string{"--prune", "--recursive", "-R", "--update-secrets", "--keep-secrets", "--allow-moves",
		"--one-group", "--hcl2-strict", "--no-pin"}
	withValue := []string{"--filename", "-f", "--var", "--var-file", "--env-file", "--profile", "--project-name", "-p",
		"--scale", "--skip", "--host-paths", "--keep-files", "--pin"}
	if len(args) > maxArgs || len(strings.Join(args, "")) > maxArgsBytes {
		return fmt.Errorf("the flags for apply exceed %d arguments or %d KiB", maxArgs, maxArgsBytes>>10)
	}

	for i := 0; i < len(args); i++ {
		name, _, hasValue := strings.Cut(args[i], "=")
		switch {
		case slices.Contains(switches, name):
		case !slices.Contains(withValue, name):
			return fmt.Errorf("a followed stack cannot pass %.100q to apply; the supported flags are %s", name,
				strings.Join(slices.Concat(switches, withValue), ", "))
		case !hasValue && i+1 == len(args):
			return fmt.Errorf("the flag %s of apply needs a value", name)
		case !hasValue:
			i++
		}
	}
	return nil
}

package cluster

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/state"
)

// NewHealthCommand returns the `health` command.
func NewHealthCommand(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Allocs.Running"}
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Say whether the cluster is well, and what is wrong",
		Long: `Say whether the cluster is well: what is wrong, since when, why, and what would
help. The exit code is 1 when something is wrong. Warnings are listed last and
do not change the exit code. The web UI shows the same.

In every namespace, the allocations that are wanted are compared with those that
are ready. One that is starting has 30 s to become ready, or 10 s once a check is
critical. One that fails later is reported immediately.`,
		Example: "  drover health\n  drover health || echo 'somebody should look'",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			o, err := c.Overview(ctx)
			if err != nil {
				return err
			}
			if err := s.Print(a.Out, o, func(w io.Writer) error { return writeHealth(w, o) }); err != nil {
				return err
			}
			if len(o.Problems) > 0 {
				return cli.ExitCode(1)
			}
			return nil
		}),
	}
	s.AddFlags(cmd)
	return cmd
}

func writeHealth(w io.Writer, o *state.Overview) error {
	verdict := "All is well"
	if n := len(o.Problems) + o.More; n > 0 {
		verdict = humanize.Plural(n, "problem")
	} else if o.Allocs.Running < o.Allocs.Wanted {
		verdict = "Starting, no problems so far"
	}
	fmt.Fprintf(w, "%s: %d of %s running on %s.\n", verdict, o.Allocs.Running, humanize.Plural(o.Allocs.Wanted,
		"allocation"),
		humanize.Plural(o.Nodes.Ready, "node"))
	for i := range o.Problems {
		writeProblem(w, "", &o.Problems[i])
	}
	if o.More > 0 {
		fmt.Fprintf(w, "\n%s more.\n", humanize.Plural(o.More, "problem"))
	}
	for i := range o.Warnings {
		writeProblem(w, "Warning: ", &o.Warnings[i])
	}
	return nil
}

func writeProblem(w io.Writer, prefix string, p *state.Problem) {
	fmt.Fprintf(w, "\n%s%s: %s", prefix, subjectName(&p.Subject), p.What)
	if p.Since > 0 {
		fmt.Fprintf(w, " (began %s)", humanize.Ago(p.Since, time.Now()))
	}
	fmt.Fprintf(w, "\n  %s\n", cli.OneLine(p.Why))
	for _, line := range p.Tail {
		fmt.Fprintf(w, "    %s\n", line)
	}
	for _, s := range p.Suggestions {
		fmt.Fprintf(w, "  %s: %s\n", s.Text, s.Command)
	}
}

// subjectName names the subject of a problem, with its namespace unless that is the default one.
func subjectName(s *state.Subject) string {
	if s.Namespace == "" || s.Namespace == api.DefaultNamespace {
		return s.Name
	}
	return fmt.Sprintf("%s (namespace %s)", s.Name, s.Namespace)
}

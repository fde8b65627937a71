package cluster

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/state"
)

// NewHealthCommand returns the `health` command.
func NewHealthCommand(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Allocs.Running"}
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Check the health of the cluster",
		Long: `Check the health of the cluster. For each problem, the command shows when it
started, its cause and suggested fixes. The consequences of a problem are listed
beneath it, and warnings come last. The web UI shows the same information.

In every namespace, the desired number of allocations is compared with the number
that are ready. A starting allocation has 30 seconds to become ready, or 10 seconds
once a health check is critical. A later failure is reported immediately.

Exit codes:
  0  the cluster has no problems; warnings do not affect the exit code
  1  the cluster has at least one problem, or its health could not be checked`,
		Example: "  drover health\n  drover health || echo 'the cluster needs attention'",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			o, err := fetchHealth(ctx, c)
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
	var causes []*state.Problem
	consequences := map[string][]*state.Problem{}
	for i := range o.Problems {
		if p := &o.Problems[i]; p.Cause == "" {
			causes = append(causes, p)
		} else {
			consequences[p.Cause] = append(consequences[p.Cause], p)
		}
	}

	summary := "Cluster is healthy"
	if o.More > 0 {
		summary = "At least " + humanize.Plural(len(causes), "problem")
	} else if len(causes) > 0 {
		summary = humanize.Plural(len(causes), "problem")
	} else if o.Allocs.Running < o.Allocs.Wanted {
		summary = "Allocations are starting, no problems so far"
	}
	separator := ":"
	if len(causes) > 0 && o.Allocs.Running >= o.Allocs.Wanted {
		separator = ", listed below." // the count is not the problem
	}
	fmt.Fprintf(w, "%s%s %d of %s running on %s.\n", summary, separator, o.Allocs.Running,
		humanize.Plural(o.Allocs.Wanted, "allocation"), humanize.Plural(o.Nodes.Ready, "node"))

	for _, p := range causes {
		writeProblem(w, "", p)
		writeConsequences(w, p, consequences[p.ID])
	}
	if o.More > 0 {
		fmt.Fprintf(w, "\n%s not shown.\n", humanize.Plural(o.More, "problem"))
	}
	for i := range o.Warnings {
		writeProblem(w, "Warning: ", &o.Warnings[i])
	}
	return nil
}

func writeProblem(w io.Writer, prefix string, p *state.Problem) {
	fmt.Fprintf(w, "\n%s%s", prefix, cli.OneLine(headline(p)))
	if p.Since > 0 {
		fmt.Fprintf(w, " (started %s)", humanize.Ago(p.Since, time.Now()))
	}
	fmt.Fprintln(w)
	writeDetails(w, "  ", p, &state.Problem{})
}

func writeConsequences(w io.Writer, cause *state.Problem, consequences []*state.Problem) {
	if len(consequences) > 0 {
		fmt.Fprintln(w, "  Consequences:")
	}
	for _, p := range consequences {
		fmt.Fprintf(w, "  - %s\n", cli.OneLine(headline(p)))
		writeDetails(w, "    ", p, cause)
	}
}

// writeDetails writes what follows a problem's headline, without what was already shown for its cause.
func writeDetails(w io.Writer, indent string, p, cause *state.Problem) {
	fmt.Fprintf(w, "%s%s\n", indent, cli.OneLine(alloc.SimplifyCheckNames(p.Why)))
	for _, line := range p.Tail {
		fmt.Fprintf(w, "%s  %s\n", indent, line)
	}
	if c := p.JobCondition.Summary; c != "" && p.Subject != cause.Subject {
		fmt.Fprintf(w, "%sCondition: %s\n", indent, cli.OneLine(c))
	}
	for _, s := range p.Suggestions {
		if !slices.Contains(cause.Suggestions, s) {
			fmt.Fprintf(w, "%s%s: %s\n", indent, s.Text, s.Command)
		}
	}
}

// headline returns the first line of a problem. If the description starts with the type of its subject, the name is
// inserted after the type, as in "Server m1 is unreachable". Otherwise the name precedes the description.
func headline(p *state.Problem) string {
	name, kind := subjectName(&p.Subject), p.Subject.Type
	rest, found := strings.CutPrefix(p.What, kind)
	startsWithKind := kind != "" && found && (strings.HasPrefix(rest, " ") || strings.HasPrefix(rest, "'s "))
	if !startsWithKind {
		return name + ": " + p.What
	}
	return strings.ToUpper(kind[:1]) + kind[1:] + " " + name + rest
}

// subjectName returns the name of a problem's subject, with its namespace unless that is the default namespace.
func subjectName(s *state.Subject) string {
	if s.Namespace == "" || s.Namespace == api.DefaultNamespace {
		return s.Name
	}
	return fmt.Sprintf("%s (namespace %s)", s.Name, s.Namespace)
}

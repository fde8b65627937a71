package alloc

import (
	"context"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

func newAllocChecks(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "{{range .}}{{.Status}} {{end}}"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:   "checks <allocation|job>",
		Short: "Show the health checks of an allocation and their latest output",
		Example: `  drover alloc checks web
  drover alloc checks -w 8f3c
  drover alloc checks -t '{{range .}}{{.Check}} {{.Status}} {{end}}' 8f3c`,
		SuggestFor: []string{"health", "check"},
		Args:       cli.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return showAllocChecks(cmd.Context(), a, s, args[0])
		},
		ValidArgsFunction: a.CompleteAllocs,
	}
	s.AddJSONFlags(cmd)
	r.AddWatchFlag(cmd)
	return cmd
}

func showAllocChecks(ctx context.Context, a *cli.App, s cli.Output, ref string) error {
	c, err := a.Client()
	if err != nil {
		return err
	}
	x, err := a.ResolveAlloc(ctx, c, ref, false)
	if err != nil {
		return err
	}
	all, err := c.AllocationChecks(ctx, x.ID)
	if err != nil {
		return err
	}
	return s.Print(a.Out, all, func(w io.Writer) error {
		if len(all) == 0 {
			_, err := fmt.Fprintf(w, "Allocation %s has no active health checks.\n", cli.ShortID(x.ID, false))
			return err
		}
		list := slices.SortedFunc(maps.Values(all), func(a, b api.CheckStatus) int {
			m, _ := strconv.Atoi(a.ID)
			n, _ := strconv.Atoi(b.ID)
			return m - n
		})
		var rows [][]string
		for _, k := range list {
			rows = append(rows, []string{
				checkDisplayName(k.Check), cli.OrDash(k.Service), k.Status, cli.Time(k.Since),
				outputCell(k.Status, k.Output),
			})
		}
		return cli.WriteTable(w, "Check|Service|Status|Since|Output", rows)
	})
}

// maxCheckCell limits a passing check's output in a table, in characters. --json prints the full output.
const maxCheckCell = 100

// outputCell formats a check's output as a single-line table cell. That of a failure may end with the fix.
func outputCell(status, s string) string {
	limit := state.MaxCheckOutput
	if status == state.CheckPassing {
		limit = maxCheckCell
	}
	return cli.OrDash(cli.Truncate(strings.Join(strings.Fields(s), " "), limit))
}

// writeChecks prints the status of a task's health checks.
func writeChecks(w io.Writer, checks []state.CheckState) error {
	if len(checks) == 0 {
		return nil
	}
	var rows [][]string
	for _, k := range checks {
		rows = append(rows, []string{
			checkDisplayName(k.Name), k.Status, cli.Time(k.Since), outputCell(k.Status, k.Output),
		})
	}
	fmt.Fprintln(w)
	return cli.WriteTable(w, "Check|Status|Since|Output", rows)
}

// WriteFailingChecks prints the health checks of allocs that are not passing.
func WriteFailingChecks(w io.Writer, allocs []api.AllocListItem) {
	titlePrinted := false
	for _, x := range allocs {
		for _, task := range cli.SortedKeys(x.TaskStates) {
			for _, k := range x.TaskStates[task].Checks {
				if IsTerminal(x) || k.Status != state.CheckWarning && k.Status != state.CheckCritical {
					continue
				}
				if !titlePrinted {
					fmt.Fprintln(w, "\nFailing Checks")
					titlePrinted = true
				}
				fmt.Fprintf(w, "  %s (%s) on %s: %s is %s: %s\n", x.Name, cli.ShortID(x.ID, false), x.NodeName,
					checkDisplayName(k.Name), k.Status, outputCell(k.Status, k.Output))
			}
		}
	}
}

// A health check without a name is stored as `service: "api" check`, followed by a number if the service has several
// such checks. The stored name is part of the job and cannot change, so it is translated for display.
var (
	defaultCheckName       = regexp.MustCompile(`^service: "([^"\\]+)" check( \d+)?$`)
	quotedDefaultCheckName = regexp.MustCompile(`([Cc]heck) "service: \\"([^"\\]+)\\" check( \d+)?"`)
)

// checkDisplayName returns the name of a health check for display. A default name becomes "check of service api", and
// any other name is returned unchanged.
func checkDisplayName(name string) string {
	return defaultCheckName.ReplaceAllString(name, "check$2 of service $1")
}

// SimplifyCheckNames rewrites the quoted default check names in a message from the cluster. For example,
// `check "service: \"api\" check" is critical` becomes `check of service api is critical`.
func SimplifyCheckNames(message string) string {
	return quotedDefaultCheckName.ReplaceAllString(message, "$1$3 of service $2")
}

package namespace

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// NewQuotaCommand returns the `quota` command.
func NewQuotaCommand(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("quota", "Manage resource quotas for namespaces",
		"  drover quota apply quota.hcl\n  drover quota status shop",
		newQuotaApply(a),
		newQuotaList(a),
		newQuotaStatus(a),
		newQuotaDelete(a),
	), "quotas", "resourcequota")
}

func newQuotaApply(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "apply <file>",
		Short: "Create or replace a quota",
		Long: `Create or replace a quota from an HCL or JSON file in Nomad's format, or from standard
input (-). A quota limits the combined usage of all namespaces that use it.

  name = "shop"
  limit {
    region_limit {
      cpu         = 4000  # MHz
      memory      = 4096  # MiB
      memory_max  = 8192  # defaults to the memory limit
      allocations = 20
      storage {
        host_volumes = 10240
      }
    }
  }

A limit that is 0 or omitted means unlimited, and -1 allows none. Lowering a limit does
not stop running allocations.`,
		Example:    "  drover quota apply quota.hcl\n  drover namespace apply --quota shop shop",
		SuggestFor: []string{"create", "add", "update", "init"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			q, err := readQuota(a, args[0])
			if err != nil {
				return err
			}
			if _, err := c.PutQuota(ctx, q, api.WriteOptions{}); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "Saved quota %q.\n", q.Name)
			// The quota is saved even if the caller may not read it.
			if saved, _, err := c.Quota(ctx, q.Name, api.QueryOptions{}); err == nil {
				printQuotaWarnings(a, saved)
				if len(q.Limits) > 1 {
					fmt.Fprintf(a.Err, "Warning: only the limit for region %q applies to this cluster.\n",
						cmp.Or(saved.Limits[0].Region, "global"))
				}
			}
			return nil
		}),
	}
}

// printQuotaWarnings prints a notice if no namespace uses the quota, or if it is already exceeded.
func printQuotaWarnings(a *cli.App, q *api.QuotaView) {
	if len(q.Namespaces) == 0 {
		fmt.Fprintf(a.Out, "No namespace uses the quota yet: drover namespace apply --quota %s <namespace>\n", q.Name)
	}
	for _, l := range limitedLines(q) {
		if l.Used > max(0, l.Limit) {
			fmt.Fprintf(a.Err, "Warning: %s already exceeds quota %q: %d of %s in use. Running allocations are not "+
				"stopped, but allocations that need more are not started or replaced.\n", l.Resource, q.Name, l.Used,
				l.Format(l.Limit))
		}
	}
}

// limitedLines returns the usage lines that have a limit. It omits memory_max if that is the same as memory.
func limitedLines(q *api.QuotaView) (lines []state.QuotaLine) {
	for _, l := range q.Usage {
		repeats := false
		if n := len(lines); n > 0 && l.Resource == "memory_max" {
			repeats = lines[n-1] == state.QuotaLine{Resource: "memory", Unit: l.Unit, Limit: l.Limit, Used: l.Used}
		}
		if l.Limit != 0 && !repeats {
			lines = append(lines, l)
		}
	}
	return lines
}

// quotaSummary formats the usage of a quota on one line.
func quotaSummary(q api.QuotaView) string {
	parts := cli.Names(limitedLines(&q), func(l state.QuotaLine) string {
		return fmt.Sprintf("%s %d/%s", l.Resource, l.Used, l.Format(l.Limit))
	})
	return cmp.Or(strings.Join(parts, ", "), "unlimited")
}

func newQuotaList(a *cli.App) *cobra.Command {
	return cli.NewListCommand(a, cli.ListCommand[api.QuotaView]{
		Short:        "List quotas",
		Example:      "  drover quota list",
		SuggestFor:   []string{"ls", "get"},
		ExampleField: "Name",
		Fetch:        (*api.Client).Quotas,
		Empty:        "No quotas. `drover quota apply --help` shows how to create one.",
		Name:         func(q api.QuotaView) string { return q.Name },
		Columns: []cli.Column[api.QuotaView]{
			{Header: "Name", Cell: func(q api.QuotaView) string { return q.Name }},
			{Header: "Namespaces", Cell: quotaNamespaces},
			{Header: "Usage", Cell: quotaSummary},
		},
	})
}

func quotaNamespaces(q api.QuotaView) string {
	return cli.OrDash(strings.Join(q.Namespaces, ", "))
}

func newQuotaStatus(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:               "status <quota>",
		Short:             "Show a quota's limits and usage",
		Long:              "Show a quota's limits and usage. `quota apply` accepts the output of --json.",
		Example:           "  drover quota status shop",
		SuggestFor:        []string{"info", "describe", "show", "inspect", "usage"},
		Args:              cli.RangeArgs(1, 1),
		ValidArgsFunction: completeQuotaNames(a),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			q, err := cli.FetchOne(ctx, r, api.QueryOptions{}, args[0], c.Quota)
			if err != nil {
				return err
			}
			return s.PrintNamed(a.Out, q, q.Name, func(w io.Writer) error { return writeQuota(w, q) })
		}),
	}
	s.AddFlags(cmd)
	r.AddStaleFlag(cmd)
	return cmd
}

func writeQuota(w io.Writer, q *api.QuotaView) error {
	err := cli.WriteKeyValues(w, "Name", q.Name, "Description", cli.OrDash(q.Description), "Namespaces",
		quotaNamespaces(*q))
	if err != nil {
		return err
	}
	fmt.Fprintln(w)
	return cli.PrintList(w, cli.Output{}, cli.List[state.QuotaLine]{
		Items: q.Usage,
		Columns: []cli.Column[state.QuotaLine]{
			{Header: "Resource", Cell: func(l state.QuotaLine) string { return l.Resource }},
			{Header: "Used", Cell: func(l state.QuotaLine) string { return l.Format(l.Used) }},
			{Header: "Limit", Cell: quotaLimit},
			{Header: "In Use", Cell: quotaShare},
		},
	})
}

func quotaLimit(l state.QuotaLine) string {
	switch l.Limit {
	case 0:
		return "unlimited"
	case state.QuotaNone:
		return "none allowed"
	}
	return l.Format(l.Limit)
}

func quotaShare(l state.QuotaLine) string {
	if l.Limit <= 0 {
		return "-"
	}
	return strconv.Itoa(100*l.Used/l.Limit) + "%"
}

func newQuotaDelete(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:               "delete <quota>",
		Short:             "Delete a quota that no namespace uses",
		Example:           "  drover quota delete shop",
		SuggestFor:        []string{"rm", "remove"},
		Args:              cli.RangeArgs(1, 1),
		ValidArgsFunction: completeQuotaNames(a),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if _, err := c.DeleteQuota(ctx, args[0], api.WriteOptions{}); errors.Is(err, api.ErrNotFound) {
				return cli.WithHint(err, "list them with `drover quota list`")
			} else if err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "Deleted quota %q.\n", args[0])
			return nil
		}),
	}
}

func completeQuotaNames(a *cli.App) cobra.CompletionFunc {
	return cli.CompleteList(a, (*api.Client).Quotas, func(q api.QuotaView) string { return q.Name })
}

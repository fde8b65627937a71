package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func newQuota(a *app) *cobra.Command {
	return suggestFor(noun("quota", "Limit the resources of namespaces",
		"  drover quota apply quota.hcl\n  drover quota status shop",
		newQuotaApply(a),
		newQuotaList(a),
		newQuotaStatus(a),
		newQuotaDelete(a),
	), "quotas", "resourcequota")
}

func newQuotaApply(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "apply <file>",
		Short: "Create or replace a quota",
		Long: `Create or replace a quota from an HCL or JSON file in Nomad's format, or from standard
input (-). It limits the namespaces that name it, all together.

  name = "shop"
  limit {
    region_limit {
      cpu         = 4000  # MHz
      memory      = 4096  # MiB
      memory_max  = 8192  # if left out, memory limits this too
      allocations = 20
      storage {
        host_volumes = 10240
      }
    }
  }

An amount that is 0 or left out is unlimited, and -1 allows none. Allocations that exceed
a lowered limit keep running.`,
		Example:    "  drover quota apply quota.hcl\n  drover namespace apply --quota shop shop",
		SuggestFor: []string{"create", "add", "update", "init"},
		Args:       arguments(1, 1),
		RunE: a.ask(func(ctx context.Context, c *api.Client, args []string) error {
			q, err := a.readQuota(args[0])
			if err != nil {
				return err
			}
			if _, err := c.PutQuota(ctx, q, api.WriteOptions{}); err != nil {
				return err
			}
			fmt.Fprintf(a.out, "Saved quota %q.\n", q.Name)
			// The quota is saved even if the caller may not read it.
			if saved, _, err := c.Quota(ctx, q.Name, api.QueryOptions{}); err == nil {
				a.quotaNotes(saved)
				if len(q.Limits) > 1 {
					fmt.Fprintf(a.err, "Warning: only the limit for region %q applies to this cluster.\n",
						orElse(saved.Limits[0].Region, "global"))
				}
			}
			return nil
		}),
	}
}

// quotaNotes says if a quota limits nothing yet, or is exceeded already.
func (a *app) quotaNotes(q *api.QuotaView) {
	if len(q.Namespaces) == 0 {
		fmt.Fprintf(a.out, "No namespace uses it yet: drover namespace apply --quota %s <namespace>\n", q.Name)
	}
	for _, l := range limitedLines(q) {
		if l.Used > max(0, l.Limit) {
			fmt.Fprintf(a.err, "Warning: %s exceeds quota %q already: %d of %s in use. Nothing is stopped, but "+
				"nothing that needs more is started or replaced.\n", l.Resource, q.Name, l.Used, l.Format(l.Limit))
		}
	}
}

// limitedLines are the lines that have a limit. memory_max is left out where it repeats memory.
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

// quotaSummary is the usage of a quota in one line.
func quotaSummary(q api.QuotaView) string {
	parts := eachName(limitedLines(&q), func(l state.QuotaLine) string {
		return fmt.Sprintf("%s %d/%s", l.Resource, l.Used, l.Format(l.Limit))
	})
	return orElse(strings.Join(parts, ", "), "unlimited")
}

func newQuotaList(a *app) *cobra.Command {
	s := output{example: "Name"}
	r := &query{app: a}
	cmd := &cobra.Command{
		Use:        "list",
		Short:      "List quotas",
		Example:    "  drover quota list",
		SuggestFor: []string{"ls", "get"},
		Args:       arguments(0, 0),
		RunE: a.ask(func(ctx context.Context, c *api.Client, _ []string) error {
			all, err := fetchAll(ctx, r, api.QueryOptions{}, c.Quotas)
			if err != nil {
				return err
			}
			return printList(a.out, s, list[api.QuotaView]{
				items: all, empty: "No quotas. `drover quota apply --help` shows how to create one.",
				name: func(q api.QuotaView) string { return q.Name },
				columns: []column[api.QuotaView]{
					{head: "Name", cell: func(q api.QuotaView) string { return q.Name }},
					{head: "Namespaces", cell: quotaNamespaces},
					{head: "Usage", cell: quotaSummary},
				},
			})
		}),
	}
	s.addFlags(cmd)
	r.addStale(cmd)
	return cmd
}

func quotaNamespaces(q api.QuotaView) string { return orDash(strings.Join(q.Namespaces, ", ")) }

func newQuotaStatus(a *app) *cobra.Command {
	s := output{example: "Name"}
	r := &query{app: a}
	cmd := &cobra.Command{
		Use:               "status <quota>",
		Short:             "Show the limits and the usage of a quota",
		Long:              "Show the limits and the usage of a quota. `quota apply` accepts the output of --json.",
		Example:           "  drover quota status shop",
		SuggestFor:        []string{"info", "describe", "show", "inspect", "usage"},
		Args:              arguments(1, 1),
		ValidArgsFunction: a.completeQuotaNames,
		RunE: a.ask(func(ctx context.Context, c *api.Client, args []string) error {
			q, err := fetch(r, api.QueryOptions{}, func(o api.QueryOptions) (*api.QuotaView, api.QueryMeta, error) {
				return c.Quota(ctx, args[0], o)
			})
			if err != nil {
				return err
			}
			return s.printNamed(a.out, q, q.Name, func(w io.Writer) error { return writeQuota(w, q) })
		}),
	}
	s.addFlags(cmd)
	r.addStale(cmd)
	return cmd
}

func writeQuota(w io.Writer, q *api.QuotaView) error {
	err := facts(w, "Name", q.Name, "Description", orDash(q.Description), "Namespaces", quotaNamespaces(*q))
	if err != nil {
		return err
	}
	fmt.Fprintln(w)
	return printList(w, output{}, list[state.QuotaLine]{
		items: q.Usage,
		columns: []column[state.QuotaLine]{
			{head: "Resource", cell: func(l state.QuotaLine) string { return l.Resource }},
			{head: "Used", cell: func(l state.QuotaLine) string { return l.Format(l.Used) }},
			{head: "Limit", cell: quotaLimit},
			{head: "In Use", cell: quotaShare},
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

func newQuotaDelete(a *app) *cobra.Command {
	return &cobra.Command{
		Use:               "delete <quota>",
		Short:             "Delete a quota that no namespace uses",
		Example:           "  drover quota delete shop",
		SuggestFor:        []string{"rm", "remove"},
		Args:              arguments(1, 1),
		ValidArgsFunction: a.completeQuotaNames,
		RunE: a.ask(func(ctx context.Context, c *api.Client, args []string) error {
			if _, err := c.DeleteQuota(ctx, args[0], api.WriteOptions{}); errors.Is(err, api.ErrNotFound) {
				return advise(err, "list them with `drover quota list`")
			} else if err != nil {
				return err
			}
			fmt.Fprintf(a.out, "Deleted quota %q.\n", args[0])
			return nil
		}),
	}
}

func (a *app) completeQuotaNames(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	return a.complete(cmd, args, func(ctx context.Context, c *api.Client) ([]string, error) {
		all, _, err := c.Quotas(ctx, api.QueryOptions{Prefix: word, Stale: true, PerPage: 50})
		return eachName(all, func(q api.QuotaView) string { return q.Name }), err
	})
}

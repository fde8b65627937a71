package operator

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"sort"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// metricRow is one metric in the table.
type metricRow struct{ Name, Kind, Labels, Value string }

func printMetrics(ctx context.Context, a *cli.App, c *api.Client, target api.AgentRef, s cli.Output) error {
	r, err := c.MetricsOf(ctx, target, "")
	if err != nil {
		return err
	}
	defer func() { _ = r.Close() }() // read-only
	var view api.MetricsView
	if err := json.NewDecoder(r).Decode(&view); err != nil {
		return fmt.Errorf("read the metrics: %w", err)
	}
	var rows []metricRow
	for _, g := range view.Gauges {
		rows = append(rows, metricRow{g.Name, "gauge", formatLabels(g.Labels), formatMetricValue(g.Value)})
	}
	for _, v := range view.Counters {
		rows = append(rows, metricRow{v.Name, "counter", formatLabels(v.Labels), formatMetricValue(v.Value)})
	}
	for _, m := range view.Samples {
		mean := 0.0
		if m.Count > 0 {
			mean = m.Sum / float64(m.Count)
		}
		rows = append(rows, metricRow{m.Name, "sample", formatLabels(m.Labels),
			fmt.Sprintf("count %d, mean %s", m.Count, formatMetricValue(mean))})
	}
	sort.SliceStable(rows, func(i, j int) bool { return rows[i].Name < rows[j].Name })
	return cli.PrintList(a.Out, s, cli.List[metricRow]{
		Items: rows, Response: view, Name: func(m metricRow) string { return m.Name },
		Columns: []cli.Column[metricRow]{
			{Header: "Name", Cell: func(m metricRow) string { return m.Name }},
			{Header: "Kind", Cell: func(m metricRow) string { return m.Kind }},
			{Header: "Labels", Cell: func(m metricRow) string { return m.Labels }},
			{Header: "Value", Cell: func(m metricRow) string { return m.Value }},
		},
	})
}

func formatMetricValue(v float64) string { return strconv.FormatFloat(v, 'g', 6, 64) }

func formatLabels(labels map[string]string) string {
	var out []string
	for _, name := range cli.SortedKeys(labels) {
		out = append(out, name+"="+labels[name])
	}
	return cli.OrDash(strings.Join(out, " "))
}

func newOperatorMetrics(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	var ref cli.AgentSelector
	var prometheus bool
	var format string
	cmd := &cobra.Command{
		Use:   "metrics",
		Short: "Print the metrics of an agent",
		Example: `  drover operator metrics
  drover operator metrics --json --node m3
  drover operator metrics --format prometheus`,
		Args: cli.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			target, err := ref.Ref()
			if err != nil {
				return err
			}
			prometheus = format == "prometheus"
			if !prometheus && format != "" {
				return fmt.Errorf("--format must be prometheus, not %q; use --json for JSON", format)
			}
			c, err := a.Client()
			if err != nil {
				return err
			}
			if prometheus {
				return copyMetrics(cmd, a, c, target)
			}
			return printMetrics(cmd.Context(), a, c, target, s)
		},
	}
	s.AddFlags(cmd)
	ref.AddFlags(cmd, a)
	cmd.Flags().StringVar(&format, "format", "", "set to \"prometheus\" for the Prometheus text format")
	cmd.Flags().Bool("pretty", false, "accepted for compatibility; JSON is always indented")
	return cmd
}

func copyMetrics(cmd *cobra.Command, a *cli.App, c *api.Client, target api.AgentRef) error {
	r, err := c.MetricsOf(cmd.Context(), target, "prometheus")
	if err != nil {
		return err
	}
	defer func() { _ = r.Close() }() // read-only
	_, err = io.Copy(a.Out, r)
	return err
}

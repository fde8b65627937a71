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
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
)

// metricRow is one metric in the table.
type metricRow struct{ Name, Kind, Labels, Value string }

func printMetrics(ctx context.Context, a *cli.App, c *api.Client, who api.AgentRef, s cli.Output) error {
	r, err := c.MetricsOf(ctx, who, "")
	if err != nil {
		return err
	}
	defer func() { _ = r.Close() }() // read to its end
	var view api.MetricsView
	if err := json.NewDecoder(r).Decode(&view); err != nil {
		return fmt.Errorf("read the metrics: %w", err)
	}
	var rows []metricRow
	for _, g := range view.Gauges {
		rows = append(rows, metricRow{g.Name, "gauge", labelWords(g.Labels), number(g.Value)})
	}
	for _, v := range view.Counters {
		rows = append(rows, metricRow{v.Name, "counter", labelWords(v.Labels), number(v.Value)})
	}
	for _, m := range view.Samples {
		mean := 0.0
		if m.Count > 0 {
			mean = m.Sum / float64(m.Count)
		}
		rows = append(rows, metricRow{m.Name, "sample", labelWords(m.Labels),
			fmt.Sprintf("%d times, mean %s", m.Count, number(mean))})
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

func number(v float64) string { return strconv.FormatFloat(v, 'g', 6, 64) }

func labelWords(labels map[string]string) string {
	var out []string
	for _, name := range cli.SortedKeys(labels) {
		out = append(out, name+"="+labels[name])
	}
	return humanize.OrDash(strings.Join(out, " "))
}

func newOperatorMetrics(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	var ref cli.AgentSelector
	var prometheus bool
	var form string
	cmd := &cobra.Command{
		Use:   "metrics",
		Short: "Print the metrics of an agent",
		Example: `  drover operator metrics
  drover operator metrics --json --node m3
  drover operator metrics --format prometheus`,
		Args: cli.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			who, err := ref.Ref()
			if err != nil {
				return err
			}
			prometheus = form == "prometheus"
			if !prometheus && form != "" {
				return fmt.Errorf("--format must be prometheus, not %q; use --json for JSON", form)
			}
			c, err := a.Client()
			if err != nil {
				return err
			}
			if prometheus {
				return copyMetrics(cmd, a, c, who)
			}
			return printMetrics(cmd.Context(), a, c, who, s)
		},
	}
	s.AddFlags(cmd)
	ref.AddFlags(cmd, a)
	cmd.Flags().StringVar(&form, "format", "", "\"prometheus\" for the Prometheus text format")
	cmd.Flags().Bool("pretty", false, "accepted for compatibility; JSON is always indented")
	return cmd
}

func copyMetrics(cmd *cobra.Command, a *cli.App, c *api.Client, who api.AgentRef) error {
	r, err := c.MetricsOf(cmd.Context(), who, "prometheus")
	if err != nil {
		return err
	}
	defer func() { _ = r.Close() }() // read to its end
	_, err = io.Copy(a.Out, r)
	return err
}

package metrics

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the metrics page")

// TestMetricsPage checks that the pages in docs/reference match Table and nomadTable.
func TestMetricsPage(t *testing.T) {
	for path, want := range map[string]string{
		"../docs/reference/metrics.md":       metricsPage(metricsProse, Table()),
		"../docs/reference/nomad-metrics.md": metricsPage(nomadProse, withoutCommonLabels(nomadTable())),
	} {
		if *rewrite {
			if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		got, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if string(got) != want {
			t.Errorf("%s is stale: go test ./metrics -run MetricsPage -rewrite", path)
		}
	}
}

// withoutCommonLabels removes the labels that nomadProse lists.
func withoutCommonLabels(rows []Metric) []Metric {
	common := nomadNodeLabels("parent_id", "periodic_id", "dispatch_id")
	for i := range rows {
		rows[i].Labels = slices.DeleteFunc(slices.Clone(rows[i].Labels),
			func(l string) bool { return slices.Contains(common, l) })
	}
	return rows
}

func metricsPage(prose string, rows []Metric) string {
	var b strings.Builder
	b.WriteString(prose)
	for _, part := range []struct{ on, title string }{
		{OnAgent, "All agents"}, {OnServer, "Servers"}, {OnClient, "Clients"},
	} {
		fmt.Fprintf(&b, "\n## %s\n\n| metric | type | unit | labels | description |\n|---|---|---|---|---|\n",
			part.title)
		for _, m := range rows {
			if m.On != part.on {
				continue
			}
			labels := ""
			for i, l := range m.Labels {
				if i > 0 {
					labels += ", "
				}
				labels += "`" + l + "`"
			}
			fmt.Fprintf(&b, "| `%s` | %s | %s | %s | %s |\n", m.Name, m.Kind, m.Unit, labels, m.Help)
		}
	}
	return b.String()
}

// TestMetricNames checks that the metrics follow the Prometheus naming conventions.
func TestMetricNames(t *testing.T) {
	name := regexp.MustCompile(`^drover_[a-z][a-z0-9_]*[a-z0-9]$`)
	seen := map[string]bool{}
	for _, m := range Table() {
		switch {
		case !name.MatchString(m.Name) || seen[m.Name]:
			t.Errorf("%s: invalid or duplicate name", m.Name)
		case !slices.Contains([]string{KindCounter, KindGauge, KindHistogram}, m.Kind):
			t.Errorf("%s: kind %q", m.Name, m.Kind)
		case !slices.Contains([]string{OnAgent, OnServer, OnClient}, m.On):
			t.Errorf("%s: served by %q", m.Name, m.On)
		case (m.Kind == KindCounter) != strings.HasSuffix(m.Name, "_total"):
			t.Errorf("%s: a name must end with _total if and only if it is a counter", m.Name)
		case m.Unit != "" && !strings.HasSuffix(m.Name, "_"+strings.ToLower(m.Unit)):
			t.Errorf("%s: its name does not end with its unit, %s", m.Name, m.Unit)
		case !strings.HasSuffix(m.Help, "."):
			t.Errorf("%s: help %q: want a sentence", m.Name, m.Help)
		case slices.Contains(m.Labels, "job") || slices.Contains(m.Labels, "instance"):
			t.Errorf("%s: Prometheus renames the labels job and instance", m.Name)
		case (slices.Contains(m.Labels, "job_id") || slices.Contains(m.Labels, "service")) &&
			!slices.Contains(m.Labels, "namespace"):
			t.Errorf("%s: without the label namespace, every caller sees its series", m.Name)
		}
		seen[m.Name] = true
	}
}

const metricsProse = `# Metrics

Every agent serves these metrics at ` + "`/v1/metrics?format=prometheus`" + `, and as JSON at ` + "`/v1/metrics`" + `,
along with the standard metrics of the Go runtime (` + "`go_…`) and the process (`process_…`)" + `.
[Monitoring](../operate/monitoring.md#prometheus) explains how to scrape them and which to alert on.
Only the leader serves those of groups; see
[Where series come from](health-reports.md#where-series-come-from).
`

const nomadProse = "# Nomad's metrics\n\n" +
	"With `telemetry { nomad_metrics = true }`, agents serve these in addition to [their own](metrics.md). Of the\n" +
	"servers, only the leader does. [Health reports](health-reports.md#differences-from-nomads-metrics) lists " +
	"the differences.\n\n" +
	"Every series has the label `host`. The series of a client that do not describe a task also have `datacenter`,\n" +
	"`node_id`, `node_class`, `node_pool`, `node_status` and `node_scheduling_eligibility`. Those of a launched job\n" +
	"have `parent_id`, and `periodic_id` or `dispatch_id`.\n"

// nomadTable returns the metrics that AddNomadNames adds. Their names, labels and units are Nomad's.
func nomadTable() []Metric {
	return slices.Concat(
		describe(nomadAgentSeries(), OnAgent, nomadHostLabel()),
		describe(nomadClusterSeries(), OnServer, nomadHostLabel()),
		describe(nomadGroupSeries(), OnServer, nomadGroupLabels()),
		describe(nomadNodeSeries(), OnClient, nomadNodeLabels()),
		describe(nomadCoreSeries(), OnClient, nomadNodeLabels("cpu")),
		describe(nomadDiskSeries(), OnClient, nomadNodeLabels("disk")),
		describe(nomadTaskSeries(), OnClient, nomadTaskLabels()),
	)
}

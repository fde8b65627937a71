// Package metrics defines an agent's Prometheus metrics. A name that is not in Table cannot be registered. The
// subpackage usage stores the resource usage history of a node and its tasks, in files on that node.
//
// Neither has rows. The handlers are apiserver/metrics.go and, for usage, apiserver/stats.go. The commands are `drover
// operator metrics` in cmd/drover/internal/operator, `drover alloc stats` in cmd/drover/internal/alloc and `drover top`
// in cmd/drover/internal/cluster.
//
// Each agent creates one Registry, in which its roles register their metrics when they start. A scrape of GET
// /v1/metrics gathers that Registry. Counters and histograms hold their values, and gauges call a function.
//
// Metrics of tasks, groups and the host are computed on each scrape, so their series end with their subject. Each is
// one row in tasks.go, groups.go or host.go. nomad.go derives Nomad's metrics from the same readings.
//
// A metric that names a job or a service must have the label "namespace". The API server uses it to omit the series
// that a caller may not see.
//
// # Adding a metric
//
//  1. Add a row to table.go. The name starts with drover_, and ends with its unit or, for a counter, with _total.
//     Label a job with job_id, because Prometheus renames job.
//  2. Register it with a method of Registry where it is recorded, as in agent/server/metrics.go. Pass a counter its
//     label values, so that its series exist from the start: TestMetricsMatchReference in agent/agenttest expects the
//     metric on every agent with its role.
//  3. Run go test ./metrics -run MetricsPage -rewrite.
//  4. If operators should watch it, add it to dist/grafana/drover.json, dist/prometheus/drover.rules.yml and
//     docs/operate/monitoring.md.
package metrics

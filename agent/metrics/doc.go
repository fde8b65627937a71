// Package metrics defines an agent's Prometheus metrics. To add a metric, add a row to Table and register it where it
// is recorded. A name that is not in the table cannot be registered.
//
// Metrics of tasks, groups and the host are computed on each scrape, so their series end with their subject. Each is
// one row in tasks.go, groups.go or host.go. nomad.go derives Nomad's metrics from the same readings.
//
// A metric that names a job or a service must have the label "namespace". The API server uses it to omit the series
// that a caller may not see.
package metrics

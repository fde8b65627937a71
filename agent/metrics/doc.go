// Package metrics defines an agent's Prometheus metrics. To add a metric, add a row to Table and register it where it
// is recorded. A name that is not in the table cannot be registered.
package metrics

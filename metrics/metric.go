package metrics

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"
)

// Metric describes one metric. Both /v1/metrics and docs/reference/metrics.md are generated from these descriptions.
type Metric struct {
	Name   string
	Kind   string   // "counter", "gauge" or "histogram"
	Unit   string   // "" for plain numbers
	Labels []string // in the order of their values
	On     string   // the agents that serve it: an On constant
	Help   string   // one sentence
}

// Kinds of metrics.
const (
	KindCounter   = "counter"
	KindGauge     = "gauge"
	KindHistogram = "histogram"
)

// Agents that serve a metric.
const (
	OnAgent  = "agent"
	OnServer = "server"
	OnClient = "client"
)

// Named returns the named metric from list, or the zero Metric if it is not found.
func Named(list []Metric, name string) Metric {
	for _, m := range list {
		if m.Name == name {
			return m
		}
	}
	return Metric{}
}

// Desc returns the Prometheus descriptor of the metric.
func (m Metric) Desc() *prometheus.Desc {
	return prometheus.NewDesc(m.Name, m.Help, slices.Clone(m.Labels), nil)
}

// Counter returns a new counter for the metric.
func (m Metric) Counter() *prometheus.CounterVec {
	return prometheus.NewCounterVec(prometheus.CounterOpts{Name: m.Name, Help: m.Help}, m.Labels)
}

// Histogram returns a new histogram for the metric.
func (m Metric) Histogram(buckets ...float64) *prometheus.HistogramVec {
	return prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: m.Name, Help: m.Help, Buckets: buckets}, m.Labels)
}

// GaugeFunc returns a new gauge that gets its value from read.
func (m Metric) GaugeFunc(read func() float64) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: m.Name, Help: m.Help}, read)
}

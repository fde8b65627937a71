package api

import (
	"context"
	"io"
	"net/url"
	"reflect"
)

// MetricsView is an agent's metrics as JSON.
type MetricsView struct {
	Timestamp string // the agent's wall clock
	Gauges    []MetricValue
	Counters  []MetricValue
	Samples   []MetricSample
}

// MetricValue is one gauge or counter.
type MetricValue struct {
	Name   string
	Labels map[string]string `json:",omitempty"`
	Value  float64
}

// MetricSample is one histogram or summary.
type MetricSample struct {
	Name   string
	Labels map[string]string `json:",omitempty"`
	Count  uint64
	Sum    float64
}

func metricsRoutes() []Route {
	return []Route{
		{
			Name: "metrics", Method: get, Path: "/v1/metrics",
			Capability: CapAgentRead, Where: AtAgent, Query: []string{"format"}, Stream: true,
			Timeout: defaultTimeout, Concurrency: 8, Media: []string{"application/json", "text/plain"},
			Response: reflect.TypeFor[MetricsView](),
			Doc:      "read the agent's metrics as JSON, or with ?format=prometheus in the Prometheus format",
		},
	}
}

// Metrics reads the agent's metrics.
func (c *Client) Metrics(ctx context.Context) (*MetricsView, error) {
	out, _, err := readInto[*MetricsView](ctx, c, "metrics", "", QueryOptions{}, nil)
	return out, err
}

// PrometheusMetrics streams the agent's metrics in the Prometheus format. The caller must close the reader.
func (c *Client) PrometheusMetrics(ctx context.Context) (io.ReadCloser, error) {
	return c.MetricsOf(ctx, AgentRef{}, "prometheus")
}

// MetricsOf streams an agent's metrics as JSON or, if format is "prometheus", in the Prometheus format. The caller must
// close the reader.
func (c *Client) MetricsOf(ctx context.Context, ref AgentRef, format string) (io.ReadCloser, error) {
	q := url.Values{}
	if format != "" {
		q.Set("format", format)
	}
	return c.open(ctx, apiCall{route: "metrics", query: ref.query(q)})
}

// Kinds of metrics.
//
// Deprecated: Use the constants of the same names in package apiserver.
const (
	KindCounter   = "counter"
	KindGauge     = "gauge"
	KindHistogram = "histogram"
)

// Roles that serve a metric.
//
// Deprecated: Use the constants of the same names in package apiserver.
const (
	OnAgent  = "agent"
	OnServer = "server"
	OnClient = "client"
)

package apiserver

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/metrics"
)

func metricsHandlers() handlers {
	return handlers{
		"metrics": readMetrics,
	}
}

// collectors holds the server's metrics.
type collectors struct {
	registry *prometheus.Registry
	requests *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
	hops     *prometheus.CounterVec
	panics   prometheus.Counter

	slowReaders prometheus.Counter
}

func newCollectors(reg *prometheus.Registry, s *Server) (*collectors, error) {
	if reg == nil {
		reg = prometheus.NewRegistry()
	}
	row := func(name string) metrics.Metric { return metrics.Named(metrics.HTTP(), name) }
	m := &collectors{registry: reg}
	m.requests = row("drover_http_requests_total").Counter()
	m.seconds = row("drover_http_request_seconds").Histogram(.001, .005, .025, .1, .5, 1, 5, 30)
	m.hops = row("drover_http_forwarded_total").Counter()
	panics := row("drover_http_panics_total").Counter()
	slow := row("drover_http_slow_readers_total").Counter()
	m.panics, m.slowReaders = panics.WithLabelValues(), slow.WithLabelValues()
	watchers := row("drover_http_watchers").GaugeFunc(func() float64 { return float64(s.watchers.Used()) })
	for _, c := range []prometheus.Collector{m.requests, m.seconds, m.hops, panics, slow, watchers} {
		if err := reg.Register(c); err != nil {
			return nil, fmt.Errorf("register the API's metrics: %w", err)
		}
	}
	return m, nil
}

func (m *collectors) observe(rt *route, code string, start time.Time) {
	m.requests.WithLabelValues(rt.Name, cmp.Or(code, "none")).Inc()
	m.seconds.WithLabelValues(rt.Name).Observe(time.Since(start).Seconds())
}

func readMetrics(c *call) error {
	p := parser{values: c.query}
	format := p.oneOf("format", "json", "prometheus")
	if p.err != nil {
		return p.err
	}
	if format == "prometheus" {
		if c.s.b.NoPrometheus {
			return api.NewError(api.CodeUnavailable,
				"set telemetry { prometheus_metrics = true } and restart the agent, or read the metrics as JSON",
				"this agent does not serve metrics in the Prometheus format")
		}
		c.replyPrometheus(c.s.metrics.registry)
		return nil
	}
	view, err := gather(c.s.metrics.registry)
	if err != nil {
		return err
	}
	view.Timestamp = time.Now().UTC().Format(time.RFC3339)
	return c.replyMetrics(view)
}

// labelNamespace marks a series as belonging to a namespace. Only callers who may read its jobs get the series.
const labelNamespace = "namespace"

// filtersMetrics reports whether the caller may see only some of the metrics. A worker does not know the caller's
// permissions, so the server that forwards the request filters the response.
func (c *call) filtersMetrics() bool {
	return c.rt.Name == "metrics" && !c.grant.Everywhere(api.CapReadJob)
}

// hidesSeries reports whether a series with the given value of labelNamespace is hidden from the caller.
func (c *call) hidesSeries(namespace string) bool { return namespace != "" && !c.canSee(namespace) }

// replyMetrics responds with the part of view that the caller may see.
func (c *call) replyMetrics(view *api.MetricsView) error {
	hidden := func(v api.MetricValue) bool { return c.hidesSeries(v.Labels[labelNamespace]) }
	view.Gauges = slices.DeleteFunc(view.Gauges, hidden)
	view.Counters = slices.DeleteFunc(view.Counters, hidden)
	view.Samples = slices.DeleteFunc(view.Samples,
		func(s api.MetricSample) bool { return c.hidesSeries(s.Labels[labelNamespace]) })
	return c.reply(view)
}

// replyPrometheus responds with the metrics that the caller may see, in the Prometheus format that it accepts.
func (c *call) replyPrometheus(all prometheus.Gatherer) {
	hidden := func(m *dto.Metric) bool {
		return slices.ContainsFunc(m.GetLabel(), func(l *dto.LabelPair) bool {
			return l.GetName() == labelNamespace && c.hidesSeries(l.GetValue())
		})
	}
	visible := prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		families, err := all.Gather()
		for _, f := range families {
			f.Metric = slices.DeleteFunc(f.Metric, hidden)
		}
		return slices.DeleteFunc(families, func(f *dto.MetricFamily) bool { return len(f.Metric) == 0 }), err
	})
	promhttp.HandlerFor(visible, promhttp.HandlerOpts{}).ServeHTTP(c.w, c.r)
}

// maxMetricsBytes limits the size of the metrics that a server reads from another agent.
const maxMetricsBytes = 64 << 20

// passMetrics responds with the part of another agent's metrics that the caller may see.
func (c *call) passMetrics(body io.ReadCloser) error {
	unreadable := func(err error) error {
		return api.NewError(api.CodeUnavailable, "try again", "cannot read the metrics of the agent: %s", err)
	}
	body = http.MaxBytesReader(nil, body, maxMetricsBytes)
	if c.query.Get("format") != "prometheus" {
		view := new(api.MetricsView)
		if err := json.NewDecoder(body).Decode(view); err != nil {
			return unreadable(err)
		}
		return c.replyMetrics(view)
	}
	text := expfmt.NewTextParser(model.UTF8Validation)
	byName, err := text.TextToMetricFamilies(body)
	if err != nil {
		return unreadable(err)
	}
	c.replyPrometheus(prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		return slices.SortedFunc(maps.Values(byName), func(a, b *dto.MetricFamily) int {
			return cmp.Compare(a.GetName(), b.GetName())
		}), nil
	}))
	return nil
}

// gather converts the metrics to JSON, without gauges and counters that JSON cannot express (NaN, infinities).
func gather(reg *prometheus.Registry) (*api.MetricsView, error) {
	families, err := reg.Gather()
	if err != nil {
		return nil, fmt.Errorf("gather metrics: %w", err)
	}
	v := &api.MetricsView{Gauges: []api.MetricValue{}, Counters: []api.MetricValue{}, Samples: []api.MetricSample{}}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			labels := labelsOf(m.GetLabel())
			switch {
			case m.GetCounter() != nil:
				v.Counters = appendFinite(v.Counters,
					api.MetricValue{Name: f.GetName(), Labels: labels, Value: m.GetCounter().GetValue()})
			case m.GetGauge() != nil:
				v.Gauges = appendFinite(v.Gauges,
					api.MetricValue{Name: f.GetName(), Labels: labels, Value: m.GetGauge().GetValue()})
			case m.GetHistogram() != nil:
				h := m.GetHistogram()
				v.Samples = append(v.Samples, api.MetricSample{Name: f.GetName(), Labels: labels,
					Count: h.GetSampleCount(), Sum: finite(h.GetSampleSum())})
			case m.GetSummary() != nil:
				h := m.GetSummary()
				v.Samples = append(v.Samples, api.MetricSample{Name: f.GetName(), Labels: labels,
					Count: h.GetSampleCount(), Sum: finite(h.GetSampleSum())})
			}
		}
	}
	return v, nil
}

func appendFinite(to []api.MetricValue, v api.MetricValue) []api.MetricValue {
	if finite(v.Value) != v.Value {
		return to
	}
	return append(to, v)
}

// finite returns v, or 0 if v is NaN or infinite.
func finite(v float64) float64 {
	if v-v != 0 {
		return 0
	}
	return v
}

func labelsOf[P interface {
	GetName() string
	GetValue() string
}](pairs []P) map[string]string {
	if len(pairs) == 0 {
		return nil
	}
	out := map[string]string{}
	for _, l := range pairs {
		out[l.GetName()] = l.GetValue()
	}
	return out
}

package metrics

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	apiserver "github.com/drover-io/drover/api/server"
)

// Registry is what one agent counts.
type Registry struct {
	*prometheus.Registry
	rows []apiserver.Metric
}

// New returns the registry of an agent of a version.
func New(version string) *Registry {
	r := &Registry{Registry: prometheus.NewRegistry(), rows: Table()}
	r.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	r.Counts("drover_build_info", func() map[string]int { return map[string]int{version: 1} })
	return r
}

func (r *Registry) row(name string) apiserver.Metric { return apiserver.MetricNamed(r.rows, name) }

// Gauge registers a gauge that is read when it is asked for.
func (r *Registry) Gauge(name string, read func() float64) {
	r.MustRegister(r.row(name).GaugeFunc(read))
}

// Counter registers a counter. The values given of its one label begin at 0, so that their first rise is seen.
func (r *Registry) Counter(name string, values ...string) *prometheus.CounterVec {
	c := r.row(name).Counter()
	for _, v := range values {
		c.WithLabelValues(v)
	}
	r.MustRegister(c)
	return c
}

// Histogram registers a histogram.
func (r *Registry) Histogram(name string, buckets ...float64) prometheus.Observer {
	h := r.row(name).Histogram(buckets...)
	r.MustRegister(h)
	return h.WithLabelValues()
}

// Counts registers a gauge with one label that is read when it is asked for.
func (r *Registry) Counts(name string, read func() map[string]int) {
	r.MustRegister(countGauge{r.row(name).Desc(), read})
}

// Totals registers a counter with one label that is read when it is asked for.
func (r *Registry) Totals(name string, read func() map[string]uint64) {
	r.MustRegister(totals{r.row(name).Desc(), read})
}

type totals struct {
	desc *prometheus.Desc
	read func() map[string]uint64
}

// Describe says what Collect sends.
func (t totals) Describe(ch chan<- *prometheus.Desc) { ch <- t.desc }

// Collect counts.
func (t totals) Collect(ch chan<- prometheus.Metric) {
	for label, n := range t.read() {
		ch <- prometheus.MustNewConstMetric(t.desc, prometheus.CounterValue, float64(n), label)
	}
}

// Bool is 1 for true and 0 for false.
func Bool(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// countGauge is a gauge with one label.
type countGauge struct {
	desc *prometheus.Desc
	read func() map[string]int
}

// Describe says what Collect sends.
func (g countGauge) Describe(ch chan<- *prometheus.Desc) { ch <- g.desc }

// Collect counts.
func (g countGauge) Collect(ch chan<- prometheus.Metric) {
	for label, n := range g.read() {
		ch <- prometheus.MustNewConstMetric(g.desc, prometheus.GaugeValue, float64(n), label)
	}
}

// Requests are what is counted of the requests for one service.
type Requests struct {
	Namespace, Service string
	Codes              map[string]uint64
	Within             map[float64]uint64 // by bound in seconds: all that took no longer
	Count              uint64
	Seconds            float64
}

// Requests registers the metrics of requests, which are read when they are asked for.
func (r *Registry) Requests(read func() []Requests) {
	r.MustRegister(requests{r.row("drover_ingress_requests_total").Desc(),
		r.row("drover_ingress_answer_seconds").Desc(), read})
}

type requests struct {
	total, seconds *prometheus.Desc
	read           func() []Requests
}

// Describe says what Collect sends.
func (r requests) Describe(ch chan<- *prometheus.Desc) {
	ch <- r.total
	ch <- r.seconds
}

// Collect counts.
func (r requests) Collect(ch chan<- prometheus.Metric) {
	for _, s := range r.read() {
		for code, n := range s.Codes {
			ch <- prometheus.MustNewConstMetric(r.total, prometheus.CounterValue, float64(n), s.Namespace, s.Service,
				code)
		}
		ch <- prometheus.MustNewConstHistogram(r.seconds, s.Count, s.Seconds, s.Within, s.Namespace, s.Service)
	}
}

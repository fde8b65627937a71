package metrics

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
)

// Registry holds the metrics of one agent.
type Registry struct {
	*prometheus.Registry
	rows []Metric
	// nomadHost is the value of Nomad's host label. It is "" unless AddNomadNames was called.
	nomadHost string
}

// New returns a registry for an agent of the given version.
func New(version string) *Registry {
	r := &Registry{Registry: prometheus.NewRegistry(), rows: Table()}
	r.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	r.Counts("drover_build_info", func() map[string]int { return map[string]int{version: 1} })
	return r
}

func (r *Registry) row(name string) Metric { return Named(r.rows, name) }

// Gauge registers a gauge whose value is read on each scrape.
func (r *Registry) Gauge(name string, read func() float64) {
	r.MustRegister(r.row(name).GaugeFunc(read))
}

// Counter registers a counter. The given values of its single label are initialized to 0, so that their first increase
// is visible.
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

// Counts registers a gauge with one label whose values are read on each scrape.
func (r *Registry) Counts(name string, read func() map[string]int) {
	r.MustRegister(gaugeCollector{r.row(name).Desc(), read})
}

// Totals registers a counter with one label whose values are read on each scrape.
func (r *Registry) Totals(name string, read func() map[string]uint64) {
	r.MustRegister(counterCollector{r.row(name).Desc(), read})
}

type counterCollector struct {
	desc *prometheus.Desc
	read func() map[string]uint64
}

// Describe implements prometheus.Collector.
func (c counterCollector) Describe(ch chan<- *prometheus.Desc) { ch <- c.desc }

// Collect implements prometheus.Collector.
func (c counterCollector) Collect(ch chan<- prometheus.Metric) {
	for label, n := range c.read() {
		ch <- prometheus.MustNewConstMetric(c.desc, prometheus.CounterValue, float64(n), label)
	}
}

// Bool returns 1 for true and 0 for false.
func Bool(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// gaugeCollector collects a gauge with one label.
type gaugeCollector struct {
	desc *prometheus.Desc
	read func() map[string]int
}

// Describe implements prometheus.Collector.
func (g gaugeCollector) Describe(ch chan<- *prometheus.Desc) { ch <- g.desc }

// Collect implements prometheus.Collector.
func (g gaugeCollector) Collect(ch chan<- prometheus.Metric) {
	for label, n := range g.read() {
		ch <- prometheus.MustNewConstMetric(g.desc, prometheus.GaugeValue, float64(n), label)
	}
}

// Requests holds the ingress request statistics of one service.
type Requests struct {
	Namespace, Service string
	Codes              map[string]uint64
	Within             map[float64]uint64 // cumulative bucket counts, by upper bound in seconds
	Count              uint64
	Seconds            float64
}

// Requests registers the ingress request metrics, which are read on each scrape.
func (r *Registry) Requests(read func() []Requests) {
	r.MustRegister(requestCollector{r.row("drover_ingress_requests_total").Desc(),
		r.row("drover_ingress_answer_seconds").Desc(), read})
}

type requestCollector struct {
	total, seconds *prometheus.Desc
	read           func() []Requests
}

// Describe implements prometheus.Collector.
func (r requestCollector) Describe(ch chan<- *prometheus.Desc) {
	ch <- r.total
	ch <- r.seconds
}

// Collect implements prometheus.Collector.
func (r requestCollector) Collect(ch chan<- prometheus.Metric) {
	for _, s := range r.read() {
		for code, n := range s.Codes {
			ch <- prometheus.MustNewConstMetric(r.total, prometheus.CounterValue, float64(n), s.Namespace, s.Service,
				code)
		}
		ch <- prometheus.MustNewConstHistogram(r.seconds, s.Count, s.Seconds, s.Within, s.Namespace, s.Service)
	}
}

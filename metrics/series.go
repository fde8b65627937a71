package metrics

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// series defines a metric that has one series for each T.
type series[T any] struct {
	name, kind, unit, help string
	value                  func(*T) float64 // NaN omits the series
}

func gauge[T any](name, unit, help string, value func(*T) float64) series[T] {
	return series[T]{name, KindGauge, unit, help, value}
}

func counter[T any](name, help string, value func(*T) float64) series[T] {
	return series[T]{name, KindCounter, "", help, value}
}

// only returns v if known is set, and otherwise the value that omits a series.
func only(known bool, v float64) float64 {
	if !known {
		return math.NaN()
	}
	return v
}

// describe returns the table rows of a list of series.
func describe[T any](list []series[T], on string, labels []string) (rows []Metric) {
	for _, s := range list {
		rows = append(rows,
			Metric{Name: s.name, Kind: s.kind, Unit: s.unit, Labels: labels, On: on, Help: s.help})
	}
	return rows
}

// emitter sends the metrics of subjects of type T, which all have the same label names.
type emitter[T any] struct {
	series []series[T]
	descs  []*prometheus.Desc
	labels []string
}

func newEmitter[T any](list []series[T], labels []string) *emitter[T] {
	e := &emitter[T]{series: list, labels: labels}
	for _, row := range describe(list, "", labels) {
		e.descs = append(e.descs, row.Desc())
	}
	return e
}

// emit sends the metrics of one subject. It omits labels with an empty value, as Prometheus does.
func (e *emitter[T]) emit(ch chan<- prometheus.Metric, subject *T, values ...string) {
	pairs := make([]*dto.LabelPair, 0, len(values))
	for i, v := range values {
		if v != "" {
			pairs = append(pairs, &dto.LabelPair{Name: &e.labels[i], Value: new(strings.ToValidUTF8(v, "\uFFFD"))})
		}
	}
	slices.SortFunc(pairs, func(a, b *dto.LabelPair) int { return cmp.Compare(a.GetName(), b.GetName()) })
	for i, s := range e.series {
		if v := s.value(subject); !math.IsNaN(v) {
			ch <- &reading{e.descs[i], pairs, s.kind == KindCounter, v}
		}
	}
}

// reading is the value of one series. Unlike the library's constant metrics, the readings of a subject share their
// labels, which would otherwise account for most of a scrape's allocations.
type reading struct {
	desc    *prometheus.Desc
	labels  []*dto.LabelPair
	counter bool
	value   float64
}

// Desc implements prometheus.Metric.
func (r *reading) Desc() *prometheus.Desc { return r.desc }

// Write implements prometheus.Metric.
func (r *reading) Write(out *dto.Metric) error {
	out.Label = r.labels
	if r.counter {
		out.Counter = &dto.Counter{Value: &r.value}
	} else {
		out.Gauge = &dto.Gauge{Value: &r.value}
	}
	return nil
}

// collectFunc is a collector that does not declare its metrics, so registering it does not call it.
type collectFunc func(ch chan<- prometheus.Metric)

// Describe implements prometheus.Collector.
func (collectFunc) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (f collectFunc) Collect(ch chan<- prometheus.Metric) { f(ch) }

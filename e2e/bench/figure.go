package main

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"text/tabwriter"

	"github.com/drover-io/drover/e2e/gauge"
)

// Senses of a bound.
const (
	atMost  = "max"
	atLeast = "min"
)

// figure is what was measured of one thing, in one or more runs.
type figure struct {
	name   string
	unit   string
	sense  string // atMost, atLeast; "" for information
	bound  float64
	values []float64 // of the runs; their median counts
	broken string    // why it does not hold, whatever the value is
}

func (f *figure) add(value float64) { f.values = append(f.values, value) }

func (f *figure) value() float64 { return round(gauge.Median(f.values)) }

func (f *figure) holds() bool {
	switch {
	case f.broken != "" || len(f.values) == 0:
		return false
	case f.sense == atMost:
		return f.value() <= f.bound
	case f.sense == atLeast:
		return f.value() >= f.bound
	}
	return true
}

// print writes the line for programs.
func (f *figure) print(w io.Writer, bench string) error {
	line := struct {
		Bench  string    `json:"bench"`
		Figure string    `json:"figure"`
		Value  float64   `json:"value"`
		Unit   string    `json:"unit"`
		Bound  *float64  `json:"bound,omitempty"`
		Sense  string    `json:"sense,omitempty"`
		Holds  *bool     `json:"holds,omitempty"`
		Values []float64 `json:"values,omitempty"`
		Broken string    `json:"broken,omitempty"`
	}{Bench: bench, Figure: f.name, Value: f.value(), Unit: f.unit, Sense: f.sense, Broken: f.broken}
	holds := f.holds()
	if f.sense != "" {
		line.Bound, line.Holds = &f.bound, &holds
	}
	if len(f.values) > 1 {
		for _, v := range f.values {
			line.Values = append(line.Values, round(v))
		}
	}
	text, err := json.Marshal(line)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "BENCH %s\n", text)
	return err
}

// verdict says how the figure stands to its bound, "" when it has none.
func (f *figure) verdict() string {
	want := ""
	switch f.sense {
	case atMost:
		want = fmt.Sprintf("≤ %v", f.bound)
	case atLeast:
		want = fmt.Sprintf("≥ %v", f.bound)
	}
	switch {
	case f.broken != "":
		return "WRONG: " + f.broken
	case len(f.values) == 0:
		return "NOT MEASURED"
	case !f.holds():
		return "MISSED: want " + want
	}
	return want
}

// table prints the figures for people, and returns how many do not hold.
func table(w io.Writer, figures []*figure) (missed int, err error) {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, f := range figures {
		if !f.holds() {
			missed++
		}
		_, _ = fmt.Fprintf(t, "%s\t%v %s\t%s\n", f.name, f.value(), f.unit, f.verdict()) // Flush has the error
	}
	return missed, t.Flush()
}

// round keeps three digits behind the point, none of large numbers.
func round(v float64) float64 {
	if math.Abs(v) >= 1000 {
		return math.Round(v)
	}
	return math.Round(v*1000) / 1000
}

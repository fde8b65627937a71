package main

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"text/tabwriter"

	"github.com/drover-io/drover/e2e/gauge"
)

// Directions of a target.
const (
	atMost  = "max"
	atLeast = "min"
)

// result holds the measurements of one quantity over one or more runs.
type result struct {
	name      string
	unit      string
	direction string // atMost or atLeast; "" if there is no target
	target    float64
	values    []float64 // one per run; the median is reported
	failure   string    // if set, why the result is wrong, which fails the benchmark
}

func (r *result) add(value float64) { r.values = append(r.values, value) }

func (r *result) value() float64 { return round(gauge.Median(r.values)) }

// valid reports whether the result was measured and is not wrong.
func (r *result) valid() bool { return r.failure == "" && len(r.values) > 0 }

func (r *result) meetsTarget() bool {
	switch {
	case !r.valid():
		return false
	case r.direction == atMost:
		return r.value() <= r.target
	case r.direction == atLeast:
		return r.value() >= r.target
	}
	return true
}

// print writes the result as a machine-readable BENCH line.
func (r *result) print(w io.Writer, bench string) error {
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
	}{Bench: bench, Figure: r.name, Value: r.value(), Unit: r.unit, Sense: r.direction, Broken: r.failure}
	holds := r.meetsTarget()
	if r.direction != "" {
		line.Bound, line.Holds = &r.target, &holds
	}
	if len(r.values) > 1 {
		for _, v := range r.values {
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

// verdict describes the result relative to its target. It returns "" for a valid result without a target.
func (r *result) verdict() string {
	want := ""
	switch r.direction {
	case atMost:
		want = fmt.Sprintf("≤ %v", r.target)
	case atLeast:
		want = fmt.Sprintf("≥ %v", r.target)
	}
	switch {
	case r.failure != "":
		return "WRONG: " + r.failure
	case len(r.values) == 0:
		return "NOT MEASURED"
	case !r.meetsTarget():
		return "MISSED: want " + want
	}
	return want
}

// printTable prints the results as a table, and how many miss their target.
func printTable(w io.Writer, results []*result) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(t)

	missed := 0
	for _, r := range results {
		if r.valid() && !r.meetsTarget() {
			missed++
		}
		_, _ = fmt.Fprintf(t, "%s\t%v %s\t%s\n", r.name, r.value(), r.unit, r.verdict()) // Flush returns the error
	}

	if missed > 0 {
		_, _ = fmt.Fprintf(t, "\n%d of %d results miss their target\n", missed, len(results))
	}
	return t.Flush()
}

// round rounds to three decimal places, or to an integer from 1,000 up.
func round(v float64) float64 {
	if math.Abs(v) >= 1000 {
		return math.Round(v)
	}
	return math.Round(v*1000) / 1000
}

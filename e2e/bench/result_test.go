package main

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestTargets(t *testing.T) {
	for _, c := range []struct {
		name  string
		f     result
		holds bool
	}{
		{"at most, met", result{direction: atMost, target: 2, values: []float64{2, 9, 1}}, true},
		{"at most, missed", result{direction: atMost, target: 2, values: []float64{2.1}}, false},
		{"at least, met", result{direction: atLeast, target: 300, values: []float64{300}}, true},
		{"at least, missed", result{direction: atLeast, target: 300, values: []float64{299, 299, 999}}, false},
		{"no target", result{values: []float64{1e9}}, true},
		{"failed regardless of the value", result{direction: atMost, target: 2, values: []float64{1}, failure: "lost"},
			false},
		{"not measured", result{direction: atMost, target: 2}, false},
	} {
		if got := c.f.meetsTarget(); got != c.holds {
			t.Errorf("%s: meetsTarget() = %v", c.name, got)
		}
	}
}

func TestOnlyWrongResultsFail(t *testing.T) {
	for name, c := range map[string]struct {
		values          []float64
		failure, prints string
		fails           bool
	}{
		"met":          {values: []float64{1}, prints: "1 s  ≤ 2"},
		"missed":       {values: []float64{3}, prints: "MISSED: want ≤ 2\n\n1 of 1 results miss their target"},
		"wrong":        {values: []float64{1}, failure: "1 lost", prints: "WRONG: 1 lost", fails: true},
		"not measured": {prints: "NOT MEASURED", fails: true},
	} {
		var b bench
		r := b.newTarget("start", "s", atMost, 2)
		r.values, r.failure = c.values, c.failure

		var out strings.Builder
		if err := b.report(&out, "x"); (err != nil) != c.fails || !strings.Contains(out.String(), c.prints) {
			t.Errorf("%s: error %v, output:\n%s", name, err, &out)
		}
	}
}

func TestBenchLine(t *testing.T) {
	var out strings.Builder
	r := result{name: "wrong", unit: "s", direction: atMost, values: []float64{2, 3, 1}}
	if err := r.print(&out, "x"); err != nil {
		t.Fatal(err)
	}
	text, ok := strings.CutPrefix(out.String(), "BENCH ")
	var got map[string]any
	if err := json.Unmarshal([]byte(text), &got); err != nil || !ok {
		t.Fatalf("%q: %v", out.String(), err)
	}
	for name, want := range map[string]any{
		"bench": "x", "figure": "wrong", "value": 2.0, "unit": "s", "bound": 0.0, "sense": "max", "holds": false,
	} {
		if got[name] != want {
			t.Errorf("%s: got %v, want %v", name, got[name], want)
		}
	}
	out.Reset()
	info := result{name: "y", values: []float64{1}}
	if err := info.print(&out, "x"); err != nil || strings.Contains(out.String(), "bound") {
		t.Errorf("result without a target: %s, %v", out.String(), err)
	}
}

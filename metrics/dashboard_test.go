package metrics

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// dashboard holds the parts of a Grafana dashboard that the test checks.
type dashboard struct {
	Title, UID string
	Panels     []struct {
		ID      int
		Type    string
		Title   string
		GridPos struct{ H, W, X, Y int }
		Targets []struct {
			RefID, Expr string
		}
	}
	Templating struct {
		List []struct{ Name string }
	}
}

// TestDashboard checks that every panel in dist/grafana has a valid position and uses only known metrics and labels,
// and that every metric used by an alert in dist/prometheus is on the dashboard.
func TestDashboard(t *testing.T) {
	data, err := os.ReadFile("../dist/grafana/drover.json")
	if err != nil {
		t.Fatal(err)
	}
	var d dashboard
	if err := json.Unmarshal(data, &d); err != nil {
		t.Fatal(err)
	}
	if d.Title == "" || d.UID == "" || len(d.Panels) < 10 || len(d.Templating.List) != 4 {
		t.Fatalf("dashboard %q with %d panels", d.Title, len(d.Panels))
	}
	ids, used := map[int]bool{}, map[string]bool{}
	for _, p := range d.Panels {
		if g := p.GridPos; ids[p.ID] || g.H < 1 || g.W < 1 || g.X+g.W > 24 || p.Title == "" {
			t.Errorf("panel %d %q has a duplicate ID or an invalid position: %+v", p.ID, p.Title, g)
		}
		ids[p.ID] = true
		if (p.Type == "row") != (len(p.Targets) == 0) {
			t.Errorf("panel %q: a %s with %d expressions", p.Title, p.Type, len(p.Targets))
		}
		for _, target := range p.Targets {
			metrics, err := checkExpr(target.Expr)
			if err != nil {
				t.Errorf("panel %q: %s: %v", p.Title, target.Expr, err)
			}
			for _, m := range metrics {
				used[m] = true
			}
		}
	}
	for _, a := range alerts(t) {
		metrics, err := checkExpr(a.Expr)
		if err != nil || a.Alert == "" || a.Annotations["summary"] == "" {
			t.Errorf("alert %q: %s: %v", a.Alert, a.Expr, err)
		}
		for _, m := range metrics {
			if !used[m] {
				t.Errorf("%s is used by an alert but is not on the dashboard", m)
			}
		}
	}
}

type alert struct {
	Alert, Expr string
	Annotations map[string]string
}

func alerts(t *testing.T) []alert {
	data, err := os.ReadFile("../dist/prometheus/drover.rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	var file struct{ Groups []struct{ Rules []alert } }
	if err := yaml.Unmarshal(data, &file); err != nil {
		t.Fatal(err)
	}
	if len(file.Groups) != 1 || len(file.Groups[0].Rules) < 5 {
		t.Fatalf("alerts: %+v", file)
	}
	return file.Groups[0].Rules
}

// TestCheckExpr checks that checkExpr detects invalid expressions.
func TestCheckExpr(t *testing.T) {
	for _, c := range []struct{ expr, want string }{
		{`sum by (status) (drover_nodes{job=~"$job"})`, ""},
		{`sum(drover_nodez)`, "drover_nodez"},
		{`sum(drover_nodes`, "not closed"},
		{`sum(drover_nodes))`, "unmatched"},
		{`summ(drover_nodes)`, "summ"},
		{`sum by (result) (drover_nodes)`, "label result"},
		{`drover_nodes{result="x"}`, "label result"},
		{`rate(drover_raft_commit_seconds[5m])`, "histogram"},
		{`rate(drover_nodes[5m])`, "gauge"},
		{`sum(drover_raft_commits_total)`, "counter"},
		{`drover_nodes{status="x}`, "character"},
	} {
		_, err := checkExpr(c.expr)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.expr, err, c.want)
		}
	}
}

var (
	exprToken = regexp.MustCompile(`^(?:\s+|"(?:[^"\\]|\\.)*"|\[(?:[0-9]+[smhd]|\$__rate_interval)\]|[0-9.]+|[a-zA-Z_][a-zA-Z0-9_]*|=~|!=|!~|==|>=|<=|[-+*/<>=(){},])`)
	exprWords = []string{"sum", "max", "min", "count", "topk", "by", "rate", "increase", "changes",
		"histogram_quantile", "scalar", "time"}
	counterOnly = []string{"rate", "increase"}
)

// checkExpr validates a PromQL expression and returns the metrics that it uses. It supports only the subset of PromQL
// that this repository uses.
func checkExpr(expr string) (metrics []string, err error) {
	rows := map[string]Metric{}
	for _, m := range Table() {
		rows[m.Name] = m
		if m.Kind == KindHistogram {
			for _, tail := range []string{"_bucket", "_sum", "_count"} {
				rows[m.Name+tail] = Metric{Name: m.Name, Kind: KindCounter,
					Labels: append(slices.Clone(m.Labels), "le")}
			}
		}
	}
	labels := []string{"job", "instance", "le"}
	var open []string // open brackets, each with the preceding word
	var usedLabels []string
	word := ""
	for rest := expr; rest != ""; {
		tok := exprToken.FindString(rest)
		if tok == "" {
			return metrics, fmt.Errorf("unexpected character %q", rest[0])
		}
		rest = rest[len(tok):]
		inBraces := len(open) > 0 && strings.HasPrefix(open[len(open)-1], "{")
		inBy := len(open) > 0 && open[len(open)-1] == "(by"
		switch m, known := rows[tok]; {
		case tok == "(" || tok == "{":
			open = append(open, tok+word)
		case tok == ")" || tok == "}":
			if len(open) == 0 || (tok == ")") != strings.HasPrefix(open[len(open)-1], "(") {
				return metrics, fmt.Errorf("unmatched %s", tok)
			}
			open = open[:len(open)-1]
		case !regexp.MustCompile(`^[a-zA-Z_]`).MatchString(tok):
		case inBraces || inBy:
			usedLabels = append(usedLabels, tok)
		case strings.HasPrefix(tok, "go_") || strings.HasPrefix(tok, "process_"):
		case known:
			if err := checkUsage(m, open); err != nil {
				return metrics, err
			}
			metrics = append(metrics, m.Name)
			labels = append(labels, m.Labels...)
		case !slices.Contains(exprWords, tok):
			return metrics, fmt.Errorf("%s is neither a known metric nor a function", tok)
		}
		if strings.TrimSpace(tok) != "" {
			word = tok
		}
	}
	if len(open) > 0 {
		return metrics, fmt.Errorf("%s is not closed", open[len(open)-1])
	}
	for _, l := range usedLabels {
		if !slices.Contains(labels, l) {
			return metrics, fmt.Errorf("no metric in the expression has the label %s", l)
		}
	}
	return metrics, nil
}

// checkUsage checks that the enclosing functions suit the metric's type. For example, a counter requires rate or
// increase.
func checkUsage(m Metric, open []string) error {
	within := func(words []string) bool {
		return slices.ContainsFunc(open, func(o string) bool { return slices.Contains(words, o[1:]) })
	}
	alarm := m.Name == "drover_state_divergence_total" // any nonzero total is a problem
	switch {
	case m.Kind == KindHistogram:
		return fmt.Errorf("%s is a histogram: use its _bucket, _sum or _count", m.Name)
	case m.Kind == KindCounter && !within(counterOnly) && !alarm:
		return fmt.Errorf("%s is a counter: use its rate or increase", m.Name)
	case m.Kind == KindGauge && within(counterOnly):
		return fmt.Errorf("%s is a gauge and has no rate", m.Name)
	}
	return nil
}

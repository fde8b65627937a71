package jobspecs

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"

	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/state"
)

// scaling completes the scaling block of a group and derives the group's count from it. Blocks that Drover cannot act
// on cause warnings, because Nomad and earlier releases accept them.
func (c *collector) scaling(job, g *node) {
	s := g.child("scaling")
	if s == nil {
		return
	}
	invalid := s.attrs["min"].invalid || s.attrs["max"].invalid || g.attrs["count"].invalid || job.attrs["type"].invalid
	if reason := unusableScaling(job, s); reason != "" || invalid {
		if s.has("min") && !g.has("count") {
			g.attrs["count"] = s.attrs["min"]
		}
		if reason != "" {
			c.warnf(s.at, "scaling is ignored: %s", reason)
		}
		g.drop("scaling")
		return
	}
	delete(s.attrs, "type")
	high, _ := s.attrs["max"].value.(int64)
	if !s.has("min") {
		count, set := g.attrs["count"].value.(int64)
		if !set {
			count = 1
		}
		s.attrs["min"] = attr{value: min(count, high), at: s.at}
	}
	low, _ := s.attrs["min"].value.(int64)
	c.scalingPolicy(g, s, low)
	if setByRegion := job.child("multiregion") != nil && g.attrs["count"].value == int64(0); !setByRegion {
		c.scaledCount(g, s, low, high)
	}
}

// scaledCount sets the group's count to a value within the bounds of its scaling block s.
func (c *collector) scaledCount(g, s *node, low, high int64) {
	count, set := g.attrs["count"].value.(int64)
	switch {
	case !set && low == 0 && high > 0 && s.attrs["enabled"].value != false:
		g.attrs["count"] = attr{value: int64(1), at: s.at} // so that the first deployment tests the job
	case !set:
		g.attrs["count"] = s.attrs["min"]
	case low <= high && (count < low || count > high):
		at, clamped := g.attrs["count"].at, max(low, min(high, count))
		c.warnf(at, "count %d is outside the scaling bounds %d to %d, so %d is used; change the count or the bounds",
			count, low, high, clamped)
		g.attrs["count"] = attr{value: clamped, at: at}
	}
}

// unusableScaling returns why a scaling block has no effect, or "".
func unusableScaling(job, s *node) string {
	switch kind := cmp.Or(job.str("type"), state.JobTypeService); {
	case kind != state.JobTypeService:
		return fmt.Sprintf("only service jobs are scaled, and this is a %s job", values.Truncate(kind))
	case cmp.Or(s.str("type"), "horizontal") != "horizontal":
		return fmt.Sprintf(`the type of a group's scaling block is "horizontal", not %q`, values.Truncate(s.str("type")))
	case !s.has("max"):
		return "it has no upper bound; set max"
	}
	return ""
}

// scalingPolicy replaces the free-form policy of the scaling block s with a state.ScalingPolicy. It disables the block
// if the policy cannot be evaluated.
func (c *collector) scalingPolicy(g, s *node, low int64) {
	written := s.attrs["policy"]
	if written.invalid {
		g.drop("scaling")
		return
	}
	delete(s.attrs, "policy")
	disable := func() { s.attrs["enabled"] = attr{value: false, at: s.at} }
	entries, _ := written.value.(map[string]any)
	if len(entries) == 0 {
		if s.attrs["enabled"].value == false {
			return
		}
		if low == 0 && !mayHaveRoute(g) {
			c.warnf(s.attrs["min"].at, "the group is not scaled automatically: min = 0 requires an ingress route; set "+
				"min = 1, or enabled = false to keep the bounds for `drover job scale`")
			disable()
			return
		}
		written.at = s.at
	}
	r := scalingReader{collector: c, written: written}
	p := r.policy(entries)
	if p == nil {
		disable()
		return
	}
	if !hasTarget(p) {
		p.CPU = state.DefaultScalingCPU
	}
	p.Cooldown = cmp.Or(p.Cooldown, state.DefaultScalingCooldown)
	if low == 0 {
		p.Idle = cmp.Or(p.Idle, state.DefaultScalingIdle)
	} else if p.Idle != 0 {
		c.warnf(r.at("idle"), "idle has no effect unless min = 0")
		p.Idle = 0
	}
	for i := range p.Metrics {
		p.Metrics[i].Path = cmp.Or(p.Metrics[i].Path, state.DefaultMetricsPath)
	}
	s.attrs["policy"] = attr{value: p, at: written.at, keys: written.keys}
}

// mayHaveRoute reports whether a service of the group or its tasks defines an HTTP route.
func mayHaveRoute(n *node) bool {
	for _, s := range n.all("service") {
		service := state.Service{Name: "service"}
		service.Tags, _ = s.attrs["tags"].value.([]string)
		group := state.TaskGroup{Services: []state.Service{service}}
		if in := s.child("ingress"); in != nil && !in.has("port") || group.HasHTTPRoute() {
			return true
		}
	}
	return slices.ContainsFunc(n.all("task"), mayHaveRoute)
}

func hasTarget(p *state.ScalingPolicy) bool {
	return p.CPU != 0 || p.Memory != 0 || p.MilliRequests != 0 || p.Latency != 0 || len(p.Metrics) > 0
}

// scalingReader reads the policy of a scaling block. Nomad passes the policy to its autoscaler without a schema, so the
// readers deliver it as plain values.
type scalingReader struct {
	*collector
	written attr
}

// at returns the source range of an entry of the policy.
func (r scalingReader) at(key string) hcl.Range {
	if at, ok := r.written.keys[key]; ok {
		return at
	}
	return r.written.at
}

// policy converts the entries of a policy. It returns nil after a diagnostic if the policy cannot be evaluated.
func (r scalingReader) policy(entries map[string]any) *state.ScalingPolicy {
	p := new(state.ScalingPolicy)
	keys := slices.Sorted(maps.Keys(entries))
	if len(keys) > 0 && !slices.ContainsFunc(keys, func(k string) bool { return k == strings.ToLower(k) }) {
		if err := decodeStored(entries, p); err != nil {
			r.errorf(r.written.at, "cannot read the scaling policy: %v", err)
			return nil
		}
		return p
	}
	_, nomad := entries["check"]
	before := len(r.errors)
	for _, key := range keys {
		switch err := r.entry(p, key, entries[key]); {
		case err == nil:
		case nomad && !slices.Contains(policyTargets(), key):
			r.warnf(r.at(key), "%s is ignored: it %v", values.Truncate(key), err)
		default:
			r.extraErrorf(r.at(key), "%s %v", values.Truncate(key), err)
		}
	}
	if len(r.errors) > before || nomad && !r.nomadChecks(p, entries["check"]) {
		return nil
	}
	return p
}

// decodeStored decodes a policy in the form in which the API returns it.
func decodeStored(entries map[string]any, p *state.ScalingPolicy) error {
	text, err := json.Marshal(entries)
	if err != nil {
		return err
	}
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.DisallowUnknownFields()
	return dec.Decode(p)
}

func policyTargets() []string { return []string{"cpu", "memory", "requests", "latency", "metric"} }

// entry reads one entry of a policy into p. The error text is meant to follow the key.
func (r scalingReader) entry(p *state.ScalingPolicy, key string, v any) (err error) {
	switch key {
	case "cpu":
		p.CPU, err = percentage(v)
	case "memory":
		p.Memory, err = percentage(v)
	case "requests":
		p.MilliRequests, err = thousandths(v)
	case "latency":
		p.Latency, err = positiveDuration(v)
	case "idle":
		p.Idle, err = positiveDuration(v)
	case "cooldown":
		if p.Cooldown, err = values.Duration(v); err == nil && p.Cooldown >= 0 {
			p.Cooldown = max(p.Cooldown, time.Second) // 0 would select the default
		}
	case "metric":
		p.Metrics, err = r.metrics(v)
	case "check", "target", "evaluation_interval", "on_check_error", "cooldown_on_scale_up": // Nomad's autoscaler
	default:
		names := append(policyTargets(), "cooldown", "idle")
		return fmt.Errorf("is not a target or an option of a scaling policy%s",
			cmp.Or(didYouMean(key, names), "; use "+strings.Join(names, ", ")))
	}
	return err
}

func (r scalingReader) metrics(v any) (metrics []state.ScalingMetric, err error) {
	blocks, ok := labelledBlocks(v)
	if !ok {
		return nil, errors.New(`must be a block with the metric's name: metric "jobs_waiting" { … }`)
	}
	for i, b := range blocks {
		m, at := state.ScalingMetric{Name: b.label}, r.at(fmt.Sprintf("metric[%d]", i))
		for _, key := range slices.Sorted(maps.Keys(b.body)) {
			if err := metricEntry(&m, key, b.body[key]); err != nil {
				r.extraErrorf(at, "metric %q: %s %v", values.Truncate(b.label), values.Truncate(key), err)
			}
		}
		if b.body["target"] == nil {
			r.extraErrorf(at, "metric %q has no target; set the value that one allocation should have",
				values.Truncate(b.label))
		}
		metrics = append(metrics, m)
	}
	return metrics, nil
}

func metricEntry(m *state.ScalingMetric, key string, v any) (err error) {
	switch key {
	case "port":
		m.PortLabel, err = values.String(v)
	case "path":
		m.Path, err = values.String(v)
	case "target":
		m.MilliTarget, err = thousandths(v)
	case "labels":
		if block, ok := singleBlock(v); ok {
			v = block
		}
		m.Labels, err = values.Map(v)
	default:
		err = errors.New("is not an option of a metric; use port, path, labels and target")
	}
	return err
}

// nomadChecks translates the checks of Nomad's autoscaler into targets of p, and reports whether p can be evaluated.
// Translating only some checks could shrink a group that the others would keep.
func (r scalingReader) nomadChecks(p *state.ScalingPolicy, v any) bool {
	if hasTarget(p) {
		r.warnf(r.at("check"), "check is ignored, because the policy has targets of its own")
		return true
	}
	const fix = "the group is not scaled automatically, and min and max only limit `drover job scale`; set cpu, " +
		"memory, requests, latency or a metric in the policy"
	checks, ok := labelledBlocks(v)
	if !ok || len(checks) == 0 {
		r.warnf(r.at("check"), "check is not a block with a name: %s", fix)
		return false
	}
	for i, check := range checks {
		at := r.at(fmt.Sprintf("check[%d]", i))
		if reason := r.nomadCheck(p, check.body, at); reason != "" {
			r.warnf(at, "check %q cannot be evaluated, because %s: %s", values.Truncate(check.label), reason, fix)
			ok = false
		}
	}
	return ok
}

// nomadCheck translates one check, or returns why it cannot.
func (r scalingReader) nomadCheck(p *state.ScalingPolicy, check map[string]any, at hcl.Range) (reason string) {
	source, _ := check["source"].(string)
	if source != "" && source != "nomad-apm" {
		return fmt.Sprintf("Drover does not query the source %q", values.Truncate(source))
	}
	query, _ := check["query"].(string)
	resource, allocated := strings.CutSuffix(query, "-allocated")
	target, limit := &p.CPU, 1000
	if resource == "avg_memory" {
		target, limit = &p.Memory, 100
	} else if resource != "avg_cpu" {
		return fmt.Sprintf("the query %q is neither avg_cpu-allocated nor avg_memory-allocated", values.Truncate(query))
	}
	strategies, _ := labelledBlocks(check["strategy"])
	if len(strategies) != 1 || strategies[0].label != "target-value" {
		return "its strategy is not target-value"
	}
	milli, err := thousandths(strategies[0].body["target"])
	percent := int((milli + 500) / 1000)
	if err != nil || percent < 1 || percent > limit {
		return "its target is not a percentage"
	}
	if !allocated {
		r.warnf(at, "%s is evaluated as %[1]s-allocated, a percentage of what the tasks reserve", resource)
	}
	if *target == 0 || percent < *target {
		*target = percent
	}
	return ""
}

// labelledBlock is a block with one label in a free-form body.
type labelledBlock struct {
	label string
	body  map[string]any
}

// labelledBlocks reads blocks in the form [{label: [body]}], which HCL produces, or {label: body}.
func labelledBlocks(v any) (blocks []labelledBlock, ok bool) {
	list, isList := v.([]any)
	if !isList {
		list = []any{v}
	}
	for _, element := range list {
		byLabel, _ := element.(map[string]any)
		if len(byLabel) == 0 {
			return nil, false
		}
		for _, label := range slices.Sorted(maps.Keys(byLabel)) {
			body, ok := singleBlock(byLabel[label])
			if !ok {
				return nil, false
			}
			blocks = append(blocks, labelledBlock{label, body})
		}
	}
	return blocks, true
}

// singleBlock reads a block in the form [body] or body.
func singleBlock(v any) (body map[string]any, ok bool) {
	if list, _ := v.([]any); len(list) == 1 {
		v = list[0]
	}
	body, ok = v.(map[string]any)
	return body, ok
}

// percentage converts a positive whole number, or a string such as "60%".
func percentage(v any) (int, error) {
	number := v
	if s, ok := v.(string); ok {
		number = strings.TrimSuffix(s, "%")
	}
	n, err := values.Int(number)
	if err != nil || n < 1 || n > math.MaxInt32 {
		return 0, fmt.Errorf("must be a percentage of what the tasks reserve, such as 60, not %s", values.Describe(v))
	}
	return int(n), nil
}

// thousandths converts a positive number to thousandths.
func thousandths(v any) (int64, error) {
	text, _ := values.String(v)
	n, err := strconv.ParseFloat(text, 64)
	if err != nil || !(n >= 0.001 && n <= 1e12) {
		return 0, fmt.Errorf("must be a number between 0.001 and 1000000000000, not %s", values.Describe(v))
	}
	return int64(math.Round(n * 1000)), nil
}

func positiveDuration(v any) (time.Duration, error) {
	d, err := values.Duration(v)
	if err == nil && d <= 0 {
		return 0, fmt.Errorf("must be longer than 0, not %s", d)
	}
	return d, err
}

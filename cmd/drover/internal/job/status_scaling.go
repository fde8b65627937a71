package job

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// writeScaling prints the policy, the load and the last change of each group that has a scaling block.
func (st jobStatus) writeScaling(w io.Writer) error {
	if st.ScaleStatus == nil {
		return nil
	}
	for _, name := range cli.SortedKeys(st.ScaleStatus.TaskGroups) {
		g := st.ScaleStatus.TaskGroups[name]
		if err := writeTaskScaling(w, name, &g); err != nil {
			return err
		}
		if g.Scaling == nil {
			continue
		}
		fmt.Fprintf(w, "\nScaling of group %q\n", name)
		pairs := []string{
			"Count", fmt.Sprintf("%d (min %d, max %d)", g.Desired, g.Scaling.Min, g.Scaling.Max),
			"Policy", formatPolicy(g.Scaling),
		}
		if g.Scaling.Automatic() {
			pairs = append(pairs, loadFields(&g)...)
		}
		if o := g.Override; o != nil {
			bound := "at least"
			if o.Ceiling {
				bound = "at most"
			}
			pairs = append(pairs, "Override", fmt.Sprintf("%s %d until %s", bound, o.Count, cli.Time(o.Until)))
		}
		if i := slices.IndexFunc(g.Events, func(e api.ScalingEvent) bool { return e.Resize == nil }); i >= 0 {
			e := g.Events[i]
			pairs = append(pairs, "Last Change", fmt.Sprintf("from %d to %d at %s: %s", e.PreviousCount, e.Count,
				cli.Time(e.Time), cmp.Or(e.Message, "by "+cmp.Or(e.Actor, "a user"))))
		}
		if err := cli.WriteKeyValues(w, pairs...); err != nil {
			return err
		}
	}
	return nil
}

// writeTaskScaling prints the resources of a group's tasks that have scaling blocks.
func writeTaskScaling(w io.Writer, group string, g *api.GroupScaleStatus) error {
	if len(g.Tasks) == 0 {
		return nil
	}
	var rows [][]string
	for _, t := range g.Tasks {
		bounds := fmt.Sprintf("%d to %d", t.Min, t.Max)
		if !t.Enabled {
			bounds = "disabled"
		}
		rows = append(rows, []string{t.Task, t.Type, fmt.Sprintf("%d %s", t.Current, t.Unit), strconv.Itoa(t.Declared),
			bounds})
	}
	fmt.Fprintf(w, "\nVertical scaling of group %q\n", group)
	return cli.WriteTable(w, "Task|Resource|Current|Job File|Bounds", rows)
}

func formatPolicy(s *state.Scaling) string {
	if !s.Automatic() {
		return "manual"
	}
	var parts []string
	add := func(set bool, format string, args ...any) {
		if set {
			parts = append(parts, fmt.Sprintf(format, args...))
		}
	}
	p := s.Policy
	add(p.CPU > 0, "CPU %d%%", p.CPU)
	add(p.Memory > 0, "memory %d%%", p.Memory)
	add(p.MilliRequests > 0, "requests %s/s", state.FormatMilli(p.MilliRequests))
	add(p.Latency > 0, "latency %s", p.Latency)
	for _, m := range p.Metrics {
		add(true, "%s %s", m.Name, state.FormatMilli(m.MilliTarget))
	}
	add(true, "cooldown %s", p.Cooldown)
	add(p.Idle > 0, "idle %s", p.Idle)
	return strings.Join(parts, ", ")
}

// loadFields returns the measurements of a group, and what keeps its count from following them.
func loadFields(g *api.GroupScaleStatus) []string {
	if g.Load == nil {
		return []string{"Load", "not measured"}
	}
	var targets []string
	for _, t := range g.Load.Targets {
		targets = append(targets, t.Text)
	}
	pairs := []string{"Load", cmp.Or(strings.Join(targets, "; "), "not measured")}
	if g.Load.Sleep != "" {
		pairs = append(pairs, "Scale to Zero", g.Load.Sleep)
	}
	if g.Load.Waiting != "" {
		pairs = append(pairs, "Waiting", fmt.Sprintf("the load needs %d, but %s", g.Load.Wanted, g.Load.Waiting))
	}
	return pairs
}

// hasScaleStatus reports whether the status of a job may have a section on scaling.
func hasScaleStatus(j *state.Job) bool { return !j.Stop && (j.HasScaling() || j.HasResizing()) }

package state

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// idBytes is the size of an ID in a ReportRun.
const idBytes = 16

// ReportRun is a columnar report on several allocations whose states differ only in their timestamps. From level 2 on.
type ReportRun struct {
	Status      string
	Description string               `json:",omitempty"`
	Tasks       map[string]TaskState `json:",omitempty"` // shared by all allocations
	IDs         []byte               // 16 bytes each, the allocations' UUIDs
	// Nodes holds each allocation's node as a position in Report.Nodes. It is empty in the report of a single node.
	Nodes []int `json:",omitempty"`
	// Times holds the non-zero timestamps of each allocation, sorted by task name and then in the order of
	// TaskState.eachTime. Values are nanoseconds and are delta-encoded twice. The first delta is against the same
	// timestamp of the previous allocation, or of Tasks for the first allocation. The second is against the delta of
	// the preceding timestamp, because timestamps tend to shift together.
	Times  []int64 `json:",omitempty"`
	Health Health  `json:",omitempty"` // shared by all allocations; from level 3 on
}

// ids returns the allocation IDs of the run. ok is false if the lengths of its columns are inconsistent.
func (r *ReportRun) ids() (ids []idKey, ok bool) {
	ids = make([]idKey, len(r.IDs)/idBytes)
	for i := range ids {
		b := r.IDs[i*idBytes:]
		ids[i] = idKey{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}
	}
	times := 0
	for _, ts := range r.Tasks {
		ts.eachTime(func(*int64) { times++ })
	}
	return ids, len(r.IDs)%idBytes == 0 && len(r.Times) == times*len(ids) && validColumnLen(len(ids), len(r.Nodes))
}

// advanceTimes updates times from the timestamps of allocation i-1 to those of allocation i.
func (r *ReportRun) advanceTimes(times []int64, i int) {
	var delta int64
	for k := range times {
		delta += r.Times[i*len(times)+k]
		times[k] += delta
	}
}

// add appends an allocation. last holds the timestamps of the previous allocation and is overwritten with times.
func (r *ReportRun) add(id idKey, times, last []int64) {
	r.IDs = id.append(r.IDs)
	var delta int64
	for k, at := range times {
		r.Times = append(r.Times, at-last[k]-delta)
		delta, last[k] = at-last[k], at
	}
}

// unpack returns one report per allocation, or nil if the run is malformed.
func (r *ReportRun) unpack() []AllocReport {
	ids, ok := r.ids()
	if !ok {
		return nil
	}
	out := make([]AllocReport, len(ids))
	tasks, times := splitTimes(r.Tasks)
	states := TaskStates{shape: (*shapeCache)(nil).intern(tasks, len(times)), times: times}
	for i, id := range ids {
		r.advanceTimes(times, i)
		out[i] = AllocReport{ID: id.String(), Status: r.Status, Description: r.Description, Health: r.Health}
		if len(tasks) > 0 {
			out[i].Tasks = states.Map()
		}
	}
	return out
}

// runPacker groups allocation reports with equal states into runs.
type runPacker struct {
	groups map[string]*pendingRun
	order  []*pendingRun
}

// pendingRun is a run under construction.
type pendingRun struct {
	run   ReportRun
	last  []int64     // timestamps of the previous allocation
	first AllocReport // the run's first report
}

// runFor returns the run for allocations in the given state, creating it if needed, and the state's timestamps.
func (p *runPacker) runFor(base ReportRun) (g *pendingRun, times []int64) {
	tasks, times := splitTimes(base.Tasks)
	key := base.Status + "\x00" + base.Description + "\x00" + base.Health.String() + string(marshal(tasks))
	g = p.groups[key]
	if g == nil {
		if p.groups == nil {
			p.groups = map[string]*pendingRun{}
		}
		g = &pendingRun{run: base, last: slices.Clone(times)}
		p.groups[key], p.order = g, append(p.order, g)
	}
	return g, times
}

// addAlloc adds an allocation to the run that matches its state.
func (p *runPacker) addAlloc(a *AllocReport, id idKey) *pendingRun {
	g, times := p.runFor(ReportRun{Status: a.Status, Description: a.Description, Tasks: a.Tasks, Health: a.Health})
	if len(g.run.IDs) == 0 {
		g.first = *a
	}
	g.run.add(id, times, g.last)
	return g
}

// addRun adds all allocations of a run. node is the position of the reporting node.
func (p *runPacker) addRun(r *ReportRun, node int) {
	ids, ok := r.ids()
	if !ok { // NewsIn has already rejected malformed runs
		return
	}
	g, times := p.runFor(ReportRun{Status: r.Status, Description: r.Description, Tasks: r.Tasks, Health: r.Health})
	for i, id := range ids {
		r.advanceTimes(times, i)
		g.run.add(id, times, g.last)
		g.run.Nodes = append(g.run.Nodes, node)
	}
}

// Packed returns the report with allocations in equal states combined into runs. Each allocation appears once.
func (r NodeReport) Packed() NodeReport {
	var p runPacker
	var single []AllocReport // usually empty
	for i := range r.Allocs {
		if id, ok := parseID(r.Allocs[i].ID); ok {
			p.addAlloc(&r.Allocs[i], id)
		} else {
			single = append(single, r.Allocs[i])
		}
	}
	r.Runs = slices.Clip(r.Runs)
	for _, g := range p.order {
		if len(g.run.IDs) > idBytes {
			r.Runs = append(r.Runs, g.run)
		} else {
			single = append(single, g.first)
		}
	}
	r.Allocs = single
	return r
}

// PackReports combines the reports of several nodes into one command, with runs that span nodes. Each node must appear
// at most once.
func PackReports(nodes []NodeReport, at int64) Report {
	var p runPacker
	out := Report{Nodes: make([]NodeReport, len(nodes)), Time: at}
	for n := range nodes {
		all := &nodes[n]
		out.Nodes[n] = NodeReport{NodeID: all.NodeID, Boot: all.Boot, Seq: all.Seq}
		for i := range all.Runs {
			p.addRun(&all.Runs[i], n)
		}
		for i := range all.Allocs {
			if id, ok := parseID(all.Allocs[i].ID); ok {
				g := p.addAlloc(&all.Allocs[i], id)
				g.run.Nodes = append(g.run.Nodes, n)
			} else {
				out.Nodes[n].Allocs = append(out.Nodes[n].Allocs, all.Allocs[i])
			}
		}
	}
	for _, g := range p.order {
		out.Runs = append(out.Runs, g.run)
	}
	return out
}

// Unpacked returns the report with its runs expanded into single allocations.
func (r NodeReport) Unpacked() NodeReport {
	if len(r.Runs) == 0 {
		return r
	}
	r.Allocs = slices.Clone(r.Allocs)
	for i := range r.Runs {
		r.Allocs = append(r.Allocs, r.Runs[i].unpack()...)
	}
	r.Runs = nil
	return r
}

// Size estimates the encoded size of the report in bytes.
func (r *NodeReport) Size() int {
	const header, id, time, status = 128, 22, 8, 128 // most time deltas are small
	size := header
	if len(r.Allocs) > 0 {
		size += len(marshal(r.Allocs))
	}
	for i := range r.Runs {
		run := &r.Runs[i]
		size += status + len(run.Description)*2 + len(marshal(run.Tasks)) + len(run.IDs)/idBytes*id +
			len(run.Times)*time
	}
	return size
}

// Len returns the number of allocations in the report.
func (r *NodeReport) Len() int {
	n := len(r.Allocs)
	for i := range r.Runs {
		n += len(r.Runs[i].IDs) / idBytes
	}
	return n
}

// NewsIn returns the report without the allocations that are already terminal in the snapshot. It returns an error if
// the report is malformed.
func (s *Snapshot) NewsIn(r NodeReport) (NodeReport, error) {
	if err := (Report{Nodes: []NodeReport{r}}).validate(); err != nil {
		return r, err
	}
	if slices.ContainsFunc(r.Runs, func(run ReportRun) bool {
		if run.Status != ClientComplete && run.Status != ClientFailed {
			return false // only terminal states are reported repeatedly
		}
		ids, _ := run.ids()
		return slices.ContainsFunc(ids, s.isTerminal)
	}) {
		r = r.Unpacked()
	}
	r.Allocs = slices.DeleteFunc(slices.Clone(r.Allocs), func(a AllocReport) bool {
		id, ok := parseID(a.ID)
		return ok && s.isTerminal(id)
	})
	return r, nil
}

// isTerminal reports whether the allocation exists and is complete or failed.
func (s *Snapshot) isTerminal(id idKey) bool {
	_, row := s.allocs.find(id)
	return row != nil && row.TerminalClient()
}

// validate rejects malformed runs, which apply would silently ignore.
func (c Report) validate() error {
	for i := range c.Runs {
		if _, ok := c.Runs[i].ids(); !ok || !c.Runs[i].hasValidNodes(len(c.Nodes)) {
			return fmt.Errorf("run %d of the report has inconsistent columns: %w", i, ErrInvalid)
		}
	}
	for i := range c.Nodes {
		for k := range c.Nodes[i].Runs {
			if _, ok := c.Nodes[i].Runs[k].ids(); !ok {
				return fmt.Errorf("run %d of the report from node %q has inconsistent columns: %w",
					k, truncate(c.Nodes[i].NodeID, maxNameBytes), ErrInvalid)
			}
		}
	}
	return nil
}

// hasValidNodes reports whether the run has a Nodes column and all its entries are positions below nodes.
func (r *ReportRun) hasValidNodes(nodes int) bool {
	return len(r.Nodes) > 0 && !slices.ContainsFunc(r.Nodes, func(n int) bool { return n < 0 || n >= nodes })
}

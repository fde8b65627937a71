package state

import (
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// recordAllocColumns is the kind of the record that stores, in columns, allocations similar to the preceding one.
// Reading a million full rows would take a minute, and the allocations of a group differ only in ID, node, index and
// timestamps. The value is part of the file format.
const recordAllocColumns = "copies"

// maxColumnRows limits the number of rows in one allocColumns record.
const maxColumnRows = 1023

// allocColumns stores consecutively created allocations. Each number is a delta against the previous row; the first
// row's is against the preceding full row. Columns that are all zero are omitted.
type allocColumns struct {
	Count int
	IDs   string // concatenated without separators
	// Nodes lists the nodes that first appear in this record. Nodes are numbered from 0 across the file.
	Nodes []AllocNode `json:",omitempty"`
	Node  []int       // node number of each allocation
	Index []int64     `json:",omitempty"`

	ReportBoot       []int64   `json:",omitempty"`
	ReportSeq        []int64   `json:",omitempty"`
	ClientModifyTime []int64   `json:",omitempty"`
	CreateTime       []int64   `json:",omitempty"`
	CreateIndex      []int64   `json:",omitempty"`
	ModifyIndex      []int64   `json:",omitempty"`
	Slot             []int64   `json:",omitempty"`
	Times            [][]int64 `json:",omitempty"` // one column per task timestamp; empty if all zero
}

// numbers returns pointers to the numeric columns.
func (c *allocColumns) numbers() []*[]int64 {
	return []*[]int64{&c.Index, &c.ReportBoot, &c.ReportSeq, &c.ClientModifyTime, &c.CreateTime, &c.CreateIndex,
		&c.ModifyIndex, &c.Slot}
}

const numericColumns = 8

// numbersOf returns a row's numeric fields in column order.
func numbersOf(a *Alloc) [numericColumns]int64 {
	return [numericColumns]int64{
		int64(a.Index), int64(a.ReportBoot), int64(a.ReportSeq), a.ClientModifyTime, a.CreateTime, int64(a.CreateIndex),
		int64(a.ModifyIndex), int64(a.Slot),
	}
}

func (a *Alloc) setNumbers(n [numericColumns]int64) {
	a.Index = int(n[0])
	a.ReportBoot = uint64(n[1])
	a.ReportSeq = uint64(n[2])
	a.ClientModifyTime = n[3]
	a.CreateTime = n[4]
	a.CreateIndex = uint64(n[5])
	a.ModifyIndex = uint64(n[6])
	a.Slot = uint16(n[7])
}

// fitsColumns reports whether all of the row's individual fields can be stored in allocColumns.
func fitsColumns(a *Alloc) bool {
	rest, ok := strings.CutPrefix(a.Name, a.JobID)
	if ok {
		rest, ok = strings.CutPrefix(rest, "."+a.TaskGroup+"[")
	}
	return ok && rest == strconv.Itoa(a.Index)+"]" && len(a.Ports) == 0 && len(a.RescheduleEvents) == 0 &&
		a.PreviousAllocation == "" && a.NextAllocation == "" && a.Preemption == nil &&
		len(a.Resources.Cores) == 0 && len(a.Resources.Devices) == 0
}

// sameOutsideColumns reports whether two rows that fit in columns differ only in the fields that the columns store.
func sameOutsideColumns(a, b *Alloc) bool {
	sameShape := a.TaskStates.shape == b.TaskStates.shape ||
		a.TaskStates.shape != nil && b.TaskStates.shape != nil && a.TaskStates.shape.key == b.TaskStates.shape.key
	return sameShape && sameGroup(a.AllocGroup, b.AllocGroup) && a.Health == b.Health &&
		a.DesiredStatus == b.DesiredStatus && a.DesiredDescription == b.DesiredDescription && a.Migrate == b.Migrate &&
		a.NoShutdownDelay == b.NoShutdownDelay && a.DesiredTime == b.DesiredTime && a.RestartTime == b.RestartTime &&
		a.ClientStatus == b.ClientStatus && a.ClientDescription == b.ClientDescription && a.Fenced == b.Fenced &&
		a.PrepareFirst == b.PrepareFirst && sameStopCause(a.DesiredCause, b.DesiredCause)
}

func sameStopCause(a, b *StopCause) bool { return a == b || a != nil && b != nil && *a == *b }

// sameGroup reports whether two AllocGroups without reserved cores or devices are equal.
func sameGroup(a, b *AllocGroup) bool {
	if a == b {
		return true
	}
	if !a.Resources.Same(&b.Resources) {
		return false
	}
	g, h := *a, *b
	g.Resources = AllocResources{}
	h.Resources = AllocResources{}
	return reflect.DeepEqual(g, h)
}

// allocWriter writes allocations to a snapshot file, in columns where possible.
type allocWriter struct {
	f       *frameWriter
	nodes   map[AllocNode]int // numbers of the nodes seen so far
	base    *Alloc            // the last full row; nil if no columns may follow it
	last    *Alloc            // the previous row
	columns allocColumns
	ids     strings.Builder
}

// write writes a row, or buffers it in the current columns. It reports whether it succeeded.
func (w *allocWriter) write(a *Alloc) bool {
	fits := fitsColumns(a)
	if fits && w.base != nil && w.columns.Count < maxColumnRows && sameOutsideColumns(w.base, a) {
		w.add(a)
		return true
	}
	if !w.flush() || !w.f.write(TableAllocs.String(), a) {
		return false
	}
	w.nodeNumber(*a.AllocNode)
	w.base, w.last = nil, a
	if fits {
		w.base = a
	}
	return true
}

// nodeNumber returns the number of a node and whether the number was newly assigned.
func (w *allocWriter) nodeNumber(n AllocNode) (number int, fresh bool) {
	number, known := w.nodes[n]
	if !known {
		number = len(w.nodes)
		w.nodes[n] = number
	}
	return number, !known
}

func (w *allocWriter) add(a *Alloc) {
	w.columns.Count++
	w.ids.WriteString(a.ID)
	number, fresh := w.nodeNumber(*a.AllocNode)
	if fresh {
		w.columns.Nodes = append(w.columns.Nodes, *a.AllocNode)
	}
	w.columns.Node = append(w.columns.Node, number)
	now, before := numbersOf(a), numbersOf(w.last)
	for i, column := range w.columns.numbers() {
		*column = append(*column, now[i]-before[i])
	}
	for k, at := range a.TaskStates.times {
		if len(w.columns.Times) <= k {
			w.columns.Times = append(w.columns.Times, nil)
		}
		w.columns.Times[k] = append(w.columns.Times[k], at-w.last.TaskStates.times[k])
	}
	w.last = a
}

// flush writes the buffered columns.
func (w *allocWriter) flush() bool {
	if w.columns.Count == 0 {
		return w.f.err == nil
	}
	w.columns.IDs = w.ids.String()
	for _, column := range w.columns.numbers() {
		*column = nilIfAllZero(*column)
	}
	for k := range w.columns.Times {
		w.columns.Times[k] = nilIfAllZero(w.columns.Times[k])
	}
	ok := w.f.write(recordAllocColumns, &w.columns)
	w.columns, w.base = allocColumns{}, nil
	w.ids.Reset()
	return ok
}

func nilIfAllZero(column []int64) []int64 {
	for _, n := range column {
		if n != 0 {
			return column
		}
	}
	return nil
}

// check returns a description of the first inconsistency in the columns, or "" if they are valid.
func (c *allocColumns) check(base *Alloc, nodes int) string {
	times := len(base.TaskStates.times)
	switch {
	case c.Count < 1 || c.Count > maxColumnRows:
		return "invalid row count"
	case len(c.IDs) != c.Count*len(lowestID):
		return "wrong length of the ID column"
	case len(c.Node) != c.Count || len(c.Nodes) > c.Count:
		return "wrong length of the node columns"
	case len(c.Times) != times:
		return "wrong number of task timestamps"
	}
	columns := slices.Clone(c.Times)
	for _, column := range c.numbers() {
		columns = append(columns, *column)
	}
	for _, column := range columns {
		if len(column) != 0 && len(column) != c.Count {
			return "wrong column length"
		}
	}
	for _, n := range c.Node {
		if n < 0 || n >= nodes+len(c.Nodes) {
			return "node number out of range"
		}
	}
	return ""
}

// rows expands the columns into allocations. base is the preceding full row, and nodes is indexed by node number.
func (c *allocColumns) rows(base *Alloc, nodes []*AllocNode) []*Alloc {
	out := make([]*Alloc, c.Count)
	name := base.JobID + "." + base.TaskGroup + "["
	numbers, times := numbersOf(base), base.TaskStates.times
	columns := c.numbers()
	for i := range out {
		a := *base
		a.ID = strings.Clone(c.IDs[i*len(lowestID) : (i+1)*len(lowestID)])
		a.AllocNode = nodes[c.Node[i]]
		for k, column := range columns {
			if len(*column) > 0 {
				numbers[k] += (*column)[i]
			}
		}
		a.setNumbers(numbers)
		a.Name = name + strconv.Itoa(a.Index) + "]"
		if len(times) > 0 {
			next := make([]int64, len(times))
			copy(next, times)
			for k, column := range c.Times {
				if len(column) > 0 {
					next[k] += column[i]
				}
			}
			times = next
			a.TaskStates.times = times
		}
		out[i] = &a
	}
	return out
}

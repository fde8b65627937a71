package runtime

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/varref"
)

const (
	// latestIndex selects the current values of variables.
	latestIndex = math.MaxUint64
	// fallbackAfter is how long a starting task waits for current values when it has earlier ones.
	fallbackAfter = 2 * time.Second
	// maxCachedVariables limits the results that a task caches, in bytes.
	maxCachedVariables = 32 << 20
)

// variableReader reads the variables of one task. It caches the results, in memory only, until the leader grants a
// change or the task restarts: a running task's values change only within its group's disruption budget.
type variableReader struct {
	a    *alloc
	task string

	index    uint64 // the allocation's VariablesIndex that results belong to
	asOf     uint64 // the Raft index as of which further variables are read
	size     int    // size of results in bytes
	results  map[variableQuery][]templates.Variable
	fallback map[variableQuery][]templates.Variable // for a start while no server responds
}

type variableQuery struct {
	path   string
	prefix bool
}

// useLatest makes further reads return the current values, for a task that is about to start.
func (v *variableReader) useLatest(rec *record) {
	if len(v.results) > 0 {
		v.fallback = v.results
	}
	v.index = rec.Alloc.VariablesIndex
	v.asOf = latestIndex
	v.results = nil
}

// useGranted makes further reads return the values that the leader has granted to a running task. They are never older
// than the values that the task started with.
func (v *variableReader) useGranted(rec *record) {
	if v.index != rec.Alloc.VariablesIndex {
		v.index, v.results = rec.Alloc.VariablesIndex, nil
	}
	v.asOf, v.fallback = rec.Alloc.ReadsAt(), nil
	for _, d := range slices.Concat(rec.Tasks[v.task].Reads...) {
		v.asOf = max(v.asOf, d.Index)
	}
}

// read returns one variable, or none, or all with a prefix.
func (v *variableReader) read(ctx context.Context, row *state.Alloc, q variableQuery) ([]templates.Variable, error) {
	if found, ok := v.results[q]; ok {
		return found, nil
	}
	if found := v.listed(q); found != nil {
		return found, nil
	}
	if v.a.r.cfg.Variables == nil {
		return nil, fmt.Errorf("variables are not available on this node: %w", ErrNotRetryable)
	}
	earlier, hasEarlier := v.fallback[q]
	if hasEarlier {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, fallbackAfter)
		defer cancel()
	}
	found, err := v.a.r.cfg.Variables(ctx, withVariablesIndex(row, v.asOf), v.task, q.path, q.prefix)
	if hasEarlier && errors.Is(err, ErrUnavailable) {
		found, err = earlier, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read variable %s: %w", varref.Display(q.path), err)
	}
	v.a.addSecrets(found)
	if v.results == nil {
		v.results = map[variableQuery][]templates.Variable{}
		v.size = 0
	}
	if v.size += q.size(found); v.size > maxCachedVariables {
		return nil, fmt.Errorf("the task reads more than %d MiB of variables", maxCachedVariables>>20)
	}
	v.results[q] = found
	return found, nil
}

// listed returns the result of a query for one variable if a cached list contains it, and otherwise nil. A template
// that lists a prefix and then reads each variable thus makes one request.
func (v *variableReader) listed(q variableQuery) []templates.Variable {
	_, path := varref.Split(q.path, "")
	for end := len(q.path) - len(path); !q.prefix && end <= len(q.path); end++ {
		list := v.results[variableQuery{path: q.path[:end], prefix: true}]
		i, found := slices.BinarySearchFunc(list, path, func(v templates.Variable, path string) int {
			return strings.Compare(v.Path, path)
		})
		if found && len(list[i].Items) > 0 { // a policy may allow only listing it
			return list[i : i+1]
		}
	}
	return nil
}

// size returns the approximate memory that a query and its result occupy.
func (q variableQuery) size(found []templates.Variable) int {
	const overhead = 64
	size := overhead + len(q.path)
	for _, v := range found {
		size += overhead + len(v.Path)
		for name, value := range v.Items {
			size += overhead + len(name) + len(value)
		}
	}
	return size
}

func withVariablesIndex(a *state.Alloc, index uint64) *state.Alloc {
	row, group := *a, *a.AllocGroup
	group.VariablesIndex, row.AllocGroup = index, &group
	return &row
}

// dependency describes the result of a query for the leader.
func (q variableQuery) dependency(found []templates.Variable) state.VariableDependency {
	d := state.VariableDependency{Path: q.path, Prefix: q.prefix, Count: len(found)}
	for _, v := range found {
		d.Index = max(d.Index, v.Index)
	}
	return d
}

// addDependency adds d to a list, unless a listed prefix makes it redundant.
func addDependency(list []state.VariableDependency, d state.VariableDependency) []state.VariableDependency {
	for _, known := range list {
		if known == d || known.Prefix && !d.Prefix && !d.Failed && known.Covers(d) {
			return list
		}
	}
	return append(list, d)
}

// markFailed returns the reads of a rendering that failed, marking those that the template's file does not reflect.
func markFailed(reads, before []state.VariableDependency) []state.VariableDependency {
	out := slices.Clone(reads)
	for i := range out {
		out[i].Failed = !slices.Contains(before, out[i])
	}
	return out
}

// readsOf returns a copy of the task's reads with one entry for each of n templates.
func (tr taskRecord) readsOf(n int) [][]state.VariableDependency {
	all := make([][]state.VariableDependency, n)
	copy(all, tr.Reads)
	return all
}

func sameReads(a, b [][]state.VariableDependency) bool { return slices.EqualFunc(a, b, slices.Equal) }

// dependencies returns the variables that a task depends on now. One that is not running depends on none, because it
// gets the current values when it starts.
func (tr taskRecord) dependencies() (all []state.VariableDependency) {
	if tr.Phase != phaseRunning && tr.Phase != phaseStarting {
		return nil
	}
	for _, d := range slices.Concat(tr.Reads...) {
		if !slices.Contains(all, d) {
			all = append(all, d)
		}
	}
	return state.BoundDependencies(all)
}

// appliedIndex returns the allocation's VariablesIndex that a task has finished applying.
func (r *record) appliedIndex(t *state.Task) uint64 {
	tr := r.Tasks[t.Name]
	if len(t.Templates) > 0 && (tr.Phase == phaseRunning || len(tr.dependencies()) > 0) {
		return tr.ReadAt
	}
	return r.Alloc.VariablesIndex
}

// awaitGrant waits until the allocation's VariablesIndex differs from index, for at most the given time.
func (t *task) awaitGrant(index uint64, limit time.Duration) {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	for {
		changed := t.a.recordChanged.wait()
		if t.a.record().Alloc.VariablesIndex != index {
			return
		}
		select {
		case <-changed:
		case <-timer.C:
			return
		case <-t.killCtx.Done():
			return
		}
	}
}

// Values provides the data that templates read in addition to their task's environment, files and variables. See
// package jobspecs/templates.
type Values interface {
	// Read evaluates a function call in a template of an allocation, such as "env" with "attr.cpu.arch" or "meta.rack".
	// It returns nil if the value does not exist, and ErrUnavailable if the caller should retry.
	Read(ctx context.Context, a *state.Alloc, function string, args ...string) (any, error)
	// Changed returns a channel that is closed when a result of Read may have changed.
	Changed() <-chan struct{}
}

// nodeValues is the default Values. It provides the node's attributes and metadata.
type nodeValues struct {
	node    func() *state.Node
	changed broadcast
}

// Read implements env and sockaddr.
func (v *nodeValues) Read(_ context.Context, _ *state.Alloc, function string, args ...string) (any, error) {
	switch function {
	case "env":
		if s, ok := newScope(v.node(), nil)[args[0]]; ok {
			return s, nil
		}
		return nil, nil
	case "sockaddr":
		return templates.Sockaddr(strings.Join(args, " "))
	}
	return nil, fmt.Errorf("function %s is not supported on this node: %w", function, ErrNotRetryable)
}

// Changed returns a channel that the next call of NodeChanged closes.
func (v *nodeValues) Changed() <-chan struct{} { return v.changed.wait() }

// NodeChanged re-renders the templates that read the node's attributes or metadata.
func (r *Runner) NodeChanged() { r.node.changed.notify() }

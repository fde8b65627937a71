package runtime

import (
	"context"
	"fmt"

	"github.com/drover-io/drover/internal/templates"
	"github.com/drover-io/drover/state"
)

// readVariables are the variables that an allocation has read, as of an index. They are kept in memory only, so that
// what else changes has no server asked again.
type readVariables struct {
	at      uint64
	answers map[variableQuestion][]templates.Variable
	changed chan struct{} // closed when the allocation is to read them as of another index
}

type variableQuestion struct {
	task, path string
	below      bool
}

// variables answers what a template reads of the cluster's variables: the items of one, nil for none, or all below a
// path.
func (a *alloc) variables(ctx context.Context, row *state.Alloc, task, path string, below bool) (any, error) {
	q := variableQuestion{task, path, below}
	a.mu.Lock()
	known, asked := a.read.answers[q]
	asked = asked && a.read.at == row.ReadsAt()
	a.mu.Unlock()
	if !asked {
		if a.r.cfg.Variables == nil {
			return nil, fmt.Errorf("this node has no variables: %w", ErrNotRetryable)
		}
		var err error
		if known, err = a.r.cfg.Variables(ctx, row, task, path, below); err != nil {
			return nil, fmt.Errorf("read variable %s: %w", path, err)
		}
		if len(known) > 0 { // what is not there may come
			a.learnSecrets(known)
			a.keepVariables(q, row.ReadsAt(), known)
		}
	}
	switch {
	case below:
		return known, nil
	case len(known) == 0:
		return nil, nil
	}
	return known[0].Items, nil
}

func (a *alloc) keepVariables(q variableQuestion, at uint64, known []templates.Variable) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.read.at != at || a.read.answers == nil {
		a.read.at, a.read.answers = at, map[variableQuestion][]templates.Variable{}
	}
	a.read.answers[q] = known
}

func (a *alloc) variablesChanged() <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.read.changed
}

// rereadVariables has the templates of running tasks read variables again.
func (a *alloc) rereadVariables() {
	a.mu.Lock()
	defer a.mu.Unlock()
	close(a.read.changed)
	a.read = readVariables{changed: make(chan struct{})}
}

// rereads reports whether a task that runs has still to take over variables that have changed.
func (r *record) rereads(t *state.Task) bool {
	tr, at := r.Tasks[t.Name], r.Alloc.VariablesIndex
	return at > 0 && len(t.Templates) > 0 && (tr.ReadAt < at || len(tr.Changed) > 0)
}

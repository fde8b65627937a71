package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// migration is one run of `migrate nomad`.
type migration struct {
	options
	nomad    *source
	drover   *api.Client
	progress io.Writer
	report   *report

	region    string                 // Drover's; "" if the caller may not read it
	selected  []*nomadJob            // the jobs to import
	steps     []step                 // in the order in which objects depend on each other
	byKey     map[objectKey]*object  // the objects of the steps
	itemNames map[objectKey][]string // of the variables that the steps write
	policies  map[string]string      // Drover's name of each policy, by Nomad's name

	unwritten []state.Namespace // the namespaces that only --apply would write
	attached  []state.ACLPolicy // likewise, the policies that are attached to jobs

	self *api.ACLSelf // the caller in Drover
}

type objectKey struct{ kind, namespace, name string }

// A step imports one object. Its plan function sets the object's result, or returns the write that imports it.
type step struct {
	object *object
	plan   func(context.Context, *object) (write func() error, err error)
}

func (m *migration) add(o *object, plan func(context.Context, *object) (func() error, error)) {
	o.Result = resultPending
	m.steps = append(m.steps, step{o, plan})
	m.byKey[objectKey{o.Kind, o.Namespace, o.Name}] = o
	m.report.Objects = append(m.report.Objects, o)
}

// run performs the steps and completes the report. After an error, the remaining objects are pending.
func (m *migration) run(ctx context.Context) error {
	m.report.Applied = m.apply
	for i, s := range m.steps {
		if !m.apply {
			m.showCount("Comparing", i, len(m.steps))
		}
		if err := m.perform(ctx, s); err != nil {
			m.showCount("", 0, 0)
			return fmt.Errorf("%s: %w", s.object, err)
		}
		if m.apply {
			fmt.Fprintf(m.progress, "[%d/%d] %s: %s\n", i+1, len(m.steps), s.object, s.object.Result)
		}
	}
	m.showCount("", 0, 0)
	if err := m.checkNeeds(ctx); err != nil {
		return fmt.Errorf("check what the jobs need: %w", err)
	}
	m.report.Complete = len(m.report.Unread) == 0 && m.report.count(resultFailed, resultConflict) == 0
	return nil
}

// perform runs one step. It returns only the errors that end the run, and records the others in the object.
func (m *migration) perform(ctx context.Context, s step) error {
	o := s.object
	var write func() error
	err := m.requireNamespace(o.Namespace)
	if err == nil {
		write, err = s.plan(ctx, o)
	}
	if err == nil && write != nil && m.apply {
		err = write()
		o.Result = map[string]string{resultImport: resultImported, resultUpdate: resultUpdated}[o.Result]
	}
	switch {
	case err == nil:
	case endsRun(ctx, err):
		o.Result = resultPending
		return errors.Join(ctx.Err(), err)
	default:
		o.Result, o.Reason = resultFailed, strings.TrimSpace(err.Error())
	}
	return nil
}

// requireNamespace returns an error if a namespace could not be imported. Writing a job or variable would create it
// without its limits.
func (m *migration) requireNamespace(name string) error {
	if o := m.byKey[objectKey{kindNamespace, "", name}]; o != nil && o.Result == resultFailed {
		return fmt.Errorf("namespace %s cannot be imported", name)
	}
	return nil
}

// endsRun reports whether an error would also fail all further steps.
func endsRun(ctx context.Context, err error) bool {
	_, fromDrover := errors.AsType[*api.Error](err)
	return ctx.Err() != nil || errors.Is(err, errSourceDown) || fromDrover && cli.IsTemporary(err)
}

// showCount shows progress on a terminal. A total of 0 erases it.
func (m *migration) showCount(activity string, done, total int) {
	if !cli.IsTerminal(m.progress) {
		return
	}
	fmt.Fprint(m.progress, cli.ClearLine())
	if total > 0 {
		fmt.Fprintf(m.progress, "%s: %d of %d", activity, done, total)
	}
}

// comparison is how an object other than a job compares with Drover's.
type comparison struct {
	readErr error // from reading Drover's object
	same    bool
	blank   bool // Drover created its object implicitly, and nobody has changed it
}

// decide sets the result of an object, and returns write if the object is to be written.
func (m *migration) decide(o *object, c comparison, write func() error) (func() error, error) {
	switch {
	case cli.IsNotFound(c.readErr):
		o.Result = resultImport
	case c.readErr != nil:
		return nil, c.readErr
	case c.same:
		o.Result = resultUnchanged
		return nil, nil
	case c.blank || m.overwrite:
		o.Result = resultUpdate
	default:
		o.Result, o.Reason = resultKept, "it differs in Drover; --overwrite replaces it"
		return nil, nil
	}

	if err := m.checkWrite(o.Kind); err != nil {
		return nil, err
	}
	return write, nil
}

// errOf returns the error of a call whose response is not needed.
func errOf[T any](_ T, err error) error { return err }

// checkWrite returns why Drover would refuse to write an object of a kind that belongs to no namespace.
func (m *migration) checkWrite(kind string) error {
	needed := map[string]api.Capability{kindNamespace: api.CapOperatorWrite, kindNodePool: api.CapNodeWrite,
		kindPolicy: api.CapACLWrite, kindRole: api.CapACLWrite}[kind]

	if needed != "" && !m.self.Management && !slices.Contains(m.self.Capabilities, string(needed)) {
		return fmt.Errorf("permission denied: writing it requires %s; use a management token of Drover", needed)
	}
	return nil
}

// checkVariableWrite returns an error if Drover's token may not write a variable.
func (m *migration) checkVariableWrite(ctx context.Context, o *object) error {
	if m.self.Management {
		return nil
	}

	allowed, err := m.drover.MayWriteVariable(ctx, o.Name, api.QueryOptions{Namespace: o.Namespace})
	if err == nil && !allowed {
		return errors.New("permission denied: the token may not write it; use a management token of Drover")
	}
	return err
}

package overrides

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/inputs"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs/credentials"
	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
)

// edit is one request to change values.
type edit struct {
	*Job
	req      api.EnvFileChange
	kept     *inputs.Kept
	selected []*task

	replaced map[string]string // the earlier values, by name
	warnings []string
}

// Change sets and removes variables. It also edits kept, which is empty unless the job is a Compose project.
func (j *Job) Change(req api.EnvFileChange, kept *inputs.Kept) (warnings []string, err error) {
	e := &edit{Job: j, req: req, kept: kept, replaced: map[string]string{}}
	e.selected = filter(j.tasks, func(t *task) bool { return req.Task == "" || req.Task == t.Name || req.Task == t.id })
	switch {
	case len(e.selected) == 0:
		return nil, api.NewError(api.CodeNotFound, "see "+e.command("job status"), "job %q has no task %.100q",
			j.spec.ID, req.Task)
	case len(req.Set)+len(req.Unset) == 0:
		return nil, api.NewError(api.CodeInvalid, "", "Set or Unset is required")
	}

	for _, name := range slices.Sorted(maps.Keys(req.Set)) {
		if err := e.set(name, req.Set[name]); err != nil {
			return nil, err
		}
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(req.Unset))) {
		if err := e.unset(name); err != nil {
			return nil, err
		}
	}
	return e.warnings, e.checkCopies()
}

func (e *edit) set(name, value string) error {
	if !templates.IsEnvName(name) || strings.HasPrefix(name, state.SecretPrefix) {
		return api.NewError(api.CodeInvalid, "", "%.100q cannot be the name of an environment variable", name)
	}
	old, err := e.oldValue(name)
	if err != nil {
		return err
	}

	isDeferred := e.req.Task == "" && e.setInput(name, value, old)
	if old == nil && e.req.Task == "" && e.setInserted(name, value) {
		return nil
	}
	if old == nil {
		return e.add(name, value, isDeferred)
	}
	if *old != value {
		e.replaced[name] = *old
	}

	isPart := e.isPart(name)
	for _, t := range e.tasks {
		had := t.current(name)
		for _, p := range []place{{t.id, envFile, t.fileItem(name)}, {t.id, passwords, name}} {
			if equal(t.item(p), old) && (p.Block == envFile || !isPart) {
				e.write(t, p, &value)
			}
		}

		switch {
		case had == nil, *had == value, !slices.Contains(e.selected, t):
		case !equal(t.current(name), had): // it has followed an item
		case *had == *old:
			e.write(t, place{Task: t.id, Name: name}, &value)
		default:
			e.warnf("task %s has another value of %s, and keeps it; to change that one, add --task", t.id, name)
		}
	}
	return nil
}

// setInserted replaces a kept secret that the Compose files insert under other names, as in POSTGRES_PASSWORD: ${PG}.
// It reports whether there is one.
func (e *edit) setInserted(name, value string) (found bool) {
	in := keptVariable(e.kept, name)
	if in == nil || !in.Private {
		return false
	}

	own := inputs.Value(*in)
	for _, t := range e.tasks {
		for _, item := range slices.Sorted(maps.Keys(t.blocks[passwords].items)) {
			p := place{t.id, passwords, item}
			submitted := *cmp.Or(e.changes[p].Own, t.item(p))
			if hasIt := withPassword(submitted, own, "") != submitted; hasIt {
				e.write(t, p, new(withPassword(submitted, own, value)))
				found = true
			}
		}
	}
	if found && own != value {
		e.replaced[name] = own
	}
	return found
}

// withPassword replaces a password in a text that consists of it, or has it in a URL.
func withPassword(text, old, password string) string {
	if text == old {
		return password
	}
	return strings.ReplaceAll(text, ":"+old+"@", ":"+password+"@")
}

// oldValue returns the value that a name has in the selected tasks, or nil. Stored values come before those in the job.
func (e *edit) oldValue(name string) (*string, error) {
	var stored, others []string
	for _, t := range e.selected {
		password := t.item(place{Block: passwords, Name: name})
		switch value := t.current(name); {
		case t.isStored(name):
			stored = append(stored, *value)
		case password != nil && !e.isPart(name):
			stored = append(stored, *password)
		case value != nil:
			others = append(others, *value)
		}
	}

	if len(stored) == 0 {
		stored = others
	}
	switch slices.Sort(stored); len(slices.Compact(stored)) {
	case 0:
		return nil, nil
	case 1:
		return &stored[0], nil
	}
	return nil, api.NewError(api.CodeInvalid, "select one with --task; see "+e.command("job env list"),
		"the tasks of job %q have different values of %.100s", e.spec.ID, name)
}

// isPart reports whether a password item of that name is only a part of the variable, as the password in a URL is.
func (e *edit) isPart(name string) bool {
	if in := keptVariable(e.kept, name); in != nil && len(in.Items) > 0 {
		return in.Items[name] != inputs.Value(*in)
	}

	// Without a record, only the job can tell.
	ref := passwordReference(name)
	isWhole := credentials.IsName(name)
	for _, t := range e.tasks {
		if own := t.Env[name]; own != ref && strings.Contains(own, ref) {
			return true
		}
		isWhole = isWhole || slices.Contains(slices.Collect(maps.Values(t.Env)), ref)
	}
	return !isWhole
}

func passwordReference(item string) string {
	return "${" + state.SecretPrefix + passwords + "." + item + "}"
}

// setInput gives the next apply of a Compose project a value that may be in any key, such as image. It reports whether
// the project has such a variable.
func (e *edit) setInput(name, value string, old *string) bool {
	in := e.kept.Find(state.InputVariable, name)
	if in == nil || len(in.Items) > 0 {
		return false
	}

	isSecret, isInserted := credentials.Has(name, value), in.InSetting || e.isInOtherVariable(name, in.Text)
	switch {
	case in.Absent && (isSecret || !in.InSetting):
		in.Absent, in.Text, in.Items = false, inputs.Placeholder(name), map[string]string{name: value}
	case in.Absent:
		in.Absent, in.Text = false, value

	// The container's variable is enough, or a setting would show a password.
	case (isSecret || !isInserted) && (old != nil || in.Text == ""):
		return false
	case value == in.Text:
		in.Override = nil
	default:
		in.Override = &value
	}

	e.warnf("where the Compose files insert ${%s}, its new value takes effect at the next `drover apply`", name)
	return true
}

// isInOtherVariable reports whether the value of a variable, unless it is empty, is in one with another name.
func (e *edit) isInOtherVariable(name, text string) bool {
	for _, t := range e.tasks {
		for other, value := range t.Env {
			if other != name && text != "" && strings.Contains(value, text) {
				return true
			}
		}
	}
	return false
}

// add sets a name that no selected task has. isDeferred is set if the next apply uses it anyway.
func (e *edit) add(name, value string, isDeferred bool) error {
	targets := filter(e.selected, func(t *task) bool { return e.wasUnset(t, name) })
	withFile := filter(e.selected, func(t *task) bool { return t.blocks[envFile].stored != nil })
	isOther := func(t *task) bool { return t.blocks[envFile].path != withFile[0].blocks[envFile].path }

	switch in := keptVariable(e.kept, name); {
	case len(targets) > 0, isDeferred:
	case in != nil && e.req.Task == "":
		return api.NewError(api.CodeConflict, "change it where it is set, and apply the project; to give it to a "+
			"container, add --task", "the project uses %s only as a file, or in other values", name)
	case len(e.selected) == 1, e.req.Task != "":
		targets = e.selected
	case len(withFile) > 0 && (!slices.ContainsFunc(withFile, isOther) || e.kept.Count(state.InputEnvFile) == 1):
		targets = withFile
	default:
		return api.NewError(api.CodeInvalid, "select one with --task", "%.100s is new, and job %q has several tasks",
			name, e.spec.ID)
	}

	for _, t := range targets {
		p := place{Task: t.id, Name: name}
		if _, isChanged := e.changes[p]; t.passesAll && !isChanged {
			p.Block = envFile
		}
		e.write(t, p, &value)
	}
	return nil
}

func (e *edit) wasUnset(t *task, name string) bool {
	_, asVariable := e.changes[place{t.id, "", name}]
	_, asItem := e.changes[place{t.id, envFile, name}]
	return (asVariable || asItem) && t.current(name) == nil
}

func (e *edit) unset(name string) error {
	if _, isSet := e.req.Set[name]; isSet {
		return api.NewError(api.CodeInvalid, "", "%.100s is both set and unset", name)
	}

	isDropped := e.req.Task == "" && e.dropInput(name)
	isKnown := isDropped
	for _, t := range e.selected {
		if item := (place{t.id, envFile, name}); t.passesAll && t.item(item) != nil {
			e.write(t, item, nil)
			isKnown = true
		}

		p := place{Task: t.id, Name: name}
		if t.current(name) != nil {
			e.write(t, p, nil)
			isKnown = true
		}
		if c, isChanged := e.changes[p]; isChanged && isDropped {
			c.Dropped = true
			e.changes[p] = c
		}
		isKnown = isKnown || e.wasUnset(t, name)
	}

	if !isKnown {
		return api.NewError(api.CodeNotFound, "if a template or a Secret sets it, remove it there",
			"job %q has no variable %.100s in an env block or an env file", e.spec.ID, name)
	}
	return nil
}

// dropInput makes a Compose project forget a variable or an env file, and reports whether it had one of that name.
func (e *edit) dropInput(name string) bool {
	for _, kind := range []state.InputKind{state.InputVariable, state.InputEnvFile} {
		if in := e.kept.Find(kind, name); in != nil && !in.Absent {
			// Removing it would uncover that of an earlier version.
			*in = api.Input{Input: in.Input}
			in.Absent, in.Digest, in.Source = true, "", ""
			e.warnf("the cluster no longer keeps %s, so the next `drover apply` has it only if its checkout does", name)
			return true
		}
	}
	return false
}

// write changes a place, and records that.
func (e *edit) write(t *task, p place, value *string) {
	c, isChanged := e.changes[p]
	switch {
	case isChanged:
	case p.Block == "":
		c = change{place: p, Own: e.own(t, p.Name), InEnv: lookup(t.Env, p.Name) != nil}
	default:
		c = change{place: p, Own: t.item(p)}
	}

	c.Value, c.Dropped = value, false
	t.put(p, value)
	e.changes[p] = c

	// A variable that has left the env block stays assigned, even with its own value.
	if equal(c.Own, value) && !c.InEnv {
		delete(e.changes, p)
	}
}

func (e *edit) warnf(format string, args ...any) {
	e.warnings = append(e.warnings, fmt.Sprintf(format, args...))
}

func (e *edit) command(name string) string {
	return wording.InlineCommand(name, e.spec.Namespace, e.spec.ID)
}

func filter(tasks []*task, keep func(*task) bool) []*task {
	return slices.DeleteFunc(slices.Clone(tasks), func(t *task) bool { return !keep(t) })
}

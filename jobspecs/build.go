package jobspecs

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/drover-io/drover/state"
)

// spot names a place in a job as state.FieldError does.
type spot struct{ group, task, field string }

// builder turns a shaped tree into a state.Job by the JSON names of the table, and remembers where everything was
// written.
type builder struct {
	*collector
	places map[spot]hcl.Range
	said   []hcl.Range  // errors of before: what follows from them says nothing new
	gaps   map[spot]gap // what is in error itself, or has a part that is
}

// gap says what can no longer be judged after an error.
type gap int

const (
	partGap gap = iota + 1 // the block as a whole: an attribute of it is in error
	kidGap                 // what seems to be missing in it: a block could not be read
	fullGap                // it and everything within
)

// build returns nil after an error. A job that has errors already is built as far as it can be read, so that all its
// problems are told at once.
func (c *collector) build(job *node) *state.Job {
	b := &builder{collector: c, places: map[spot]hcl.Range{}, said: slices.Clone(c.errors), gaps: map[spot]gap{}}
	j := new(state.Job)
	text, err := json.Marshal(b.object(job, spot{}))
	if err == nil {
		dec := json.NewDecoder(bytes.NewReader(text))
		dec.DisallowUnknownFields()
		err = dec.Decode(j)
	}
	if err == nil {
		text, err = json.Marshal(j)
	}
	switch {
	case err != nil && len(b.said) > 0:
	case err != nil:
		c.errorf(job.at, "cannot read the job: %v", err)
	case len(text) > MaxJob:
		c.errorf(job.at, "the job has %d bytes with all defaults filled in; the limit is %d", len(text), MaxJob)
	default:
		b.check(j)
	}
	if c.hasErrors() {
		return nil
	}
	return j
}

// object returns a node as JSON, and notes the places of everything in it.
func (b *builder) object(n *node, at spot) map[string]any {
	b.places[at] = n.at
	if n.lost {
		b.gaps[at] = kidGap
	}
	m := map[string]any{}
	if n.LabelKey != "" && !n.has("id") {
		m[n.LabelKey] = n.label
	}
	for name, a := range n.attrs {
		here := at.within(name)
		b.places[here] = a.at
		read, _ := a.value.(map[string]any)
		for key, r := range a.keys {
			b.places[here.within(key)] = r
			if _, ok := read[entryOf(key)]; a.bad && !ok {
				b.gaps[here.within(key)] = fullGap
			}
		}
		if a.bad {
			b.gaps[at] = max(b.gaps[at], partGap)
			b.gaps[here] = partGap
			if a.keys == nil { // a block has its other keys
				b.gaps[here] = fullGap
				continue
			}
		}
		if f := n.schema.attrs[name]; len(f.JSON) > 0 && !empty(a.value) {
			m[f.JSON[0]] = a.value
		}
	}
	for _, k := range n.kids {
		b.nest(m, k, at)
	}
	return m
}

// nest adds a block to its parent's object.
func (b *builder) nest(m map[string]any, k *node, at spot) {
	here, key := at.within(k.Name()), k.JSON[0]
	switch k.Path {
	case "group":
		here = spot{group: k.label}
	case "task":
		here = spot{group: at.group, task: k.label}
	case "service", "template", "artifact", "service.check", "service.connect.sidecar_service.proxy.upstreams":
		others, _ := m[key].([]any)
		here = at.within(fmt.Sprintf("%s[%d]", k.Name(), len(others)))
	case "network.port":
		here = at.within(k.Name()).within(k.label)
		if k.has("static") {
			key = k.JSON[1]
		}
	case "volume":
		here = here.within(k.label)
	case "volume_mount":
		here = here.within(k.str("volume"))
	}
	b.skipRepeated(k, here)
	object := b.object(k, here)
	if k.ByLabel {
		all, _ := m[key].(map[string]any)
		if all == nil {
			all = map[string]any{}
		}
		all[k.label], m[key] = object, all
		return
	}
	if k.Type == TypeBlock && !k.List {
		m[key] = object
		return
	}
	list, _ := m[key].([]any)
	m[key] = append(list, object)
}

// skipRepeated leaves blocks alone once there are errors: which of several is meant would be a guess, and conditions
// have been checked.
func (b *builder) skipRepeated(k *node, here spot) {
	if _, twice := b.places[here]; len(b.said) > 0 && (twice || k.Path == "constraint" || k.Path == "affinity") {
		b.gaps[here] = fullGap
	}
}

func (s spot) within(name string) spot {
	if s.field != "" {
		name = s.field + "." + name
	}
	s.field = name
	return s
}

// empty reports whether a map or a list has nothing in it; a job says nothing of those.
func empty(v any) bool {
	switch v := v.(type) {
	case map[string]any:
		return len(v) == 0
	case map[string]string:
		return len(v) == 0
	case []string:
		return len(v) == 0
	case []any:
		return len(v) == 0
	}
	return false
}

// check runs the job's own validation and points its errors at what was written.
func (b *builder) check(j *state.Job) {
	err := j.Validate()
	if err != nil {
		problems := []error{err}
		if joined, ok := err.(interface{ Unwrap() []error }); ok {
			problems = joined.Unwrap()
		}
		for _, p := range problems {
			var f *state.FieldError
			if !errors.As(p, &f) {
				f = &state.FieldError{Problem: p.Error()}
			}
			b.refuse(f)
		}
	}
	if b.examine == nil {
		return
	}
	problems, warnings := b.examine(j)
	for _, f := range problems {
		b.refuse(f)
	}
	for _, f := range warnings {
		if at, ok := b.place(f); ok && !b.dangles(f) {
			b.warnf(at, "%s: %s", f.Field, f.Problem)
		}
	}
}

// refuse adds an error unless it follows from another.
func (b *builder) refuse(f *state.FieldError) {
	at, ok := b.place(f)
	if !ok || b.dangles(f) || slices.ContainsFunc(b.said, overlaps(at)) {
		return
	}
	message := f.Problem
	if f.Field != "" {
		message = f.Field + ": " + message
	}
	b.also(at, "%s", message)
}

// dangles reports whether a field may name a port or a volume of the group that could not be read.
func (b *builder) dangles(f *state.FieldError) bool {
	_, group := b.gaps[spot{group: f.Group}]
	_, network := b.gaps[spot{group: f.Group, field: "network"}]
	_, mode := b.gaps[spot{group: f.Group, field: "network.mode"}]
	return (group || network || mode) && (strings.HasSuffix(f.Field, "port") || strings.HasSuffix(f.Field, "ports") ||
		strings.HasPrefix(f.Field, "volume_mount"))
}

// place finds where a field was written, or the nearest thing around it. It is false for what cannot be judged.
func (b *builder) place(f *state.FieldError) (at hcl.Range, ok bool) {
	asked := spot{f.Group, f.Task, f.Field}
	found := false
	for s := asked; ; s = s.outer() {
		g := b.gaps[s]
		if !found {
			at, found = b.places[s]
			ok = found && g != kidGap && (g != partGap || s != asked)
		}
		if g == fullGap {
			return at, false
		}
		if s == (spot{}) {
			return at, ok
		}
	}
}

// entryOf is the name of a list without the number behind that of an entry: "mount" of "mount[1]".
func entryOf(key string) string {
	if i := strings.LastIndexByte(key, '['); i > 0 && strings.HasSuffix(key, "]") {
		return key[:i]
	}
	return key
}

// outer is the spot around another one.
func (s spot) outer() spot {
	switch i := strings.LastIndexByte(s.field, '.'); {
	case entryOf(s.field) != s.field:
		s.field = entryOf(s.field)
	case i >= 0:
		s.field = s.field[:i]
	case s.field != "":
		s.field = ""
	case s.task != "":
		s.task = ""
	default:
		s.group = ""
	}
	return s
}

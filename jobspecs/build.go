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

// fieldPath identifies a field of a job in the same way as state.FieldError.
type fieldPath struct{ group, task, field string }

// builder converts a normalized tree to a state.Job, using the JSON names in the field table. It records the source
// range of every field so that validation errors can point at the file.
type builder struct {
	*collector
	ranges      map[fieldPath]hcl.Range
	priorErrors []hcl.Range               // errors found before the build, whose consequences are not reported
	suppressed  map[fieldPath]suppression // fields that have an error or contain one
}

// suppression is the extent to which an earlier error hides validation errors.
type suppression int

const (
	suppressSelf    suppression = iota + 1 // hide errors about the block itself, which has an invalid attribute
	suppressMissing                        // hide errors about missing parts, because a nested block could not be read
	suppressAll                            // hide errors about the field and everything inside it
)

// build converts the tree to a job and validates it. It returns nil if there are errors. A tree that already has errors
// is built as far as possible, so that all problems are reported together.
func (c *collector) build(job *node) *state.Job {
	b := &builder{collector: c, ranges: map[fieldPath]hcl.Range{}, priorErrors: slices.Clone(c.errors),
		suppressed: map[fieldPath]suppression{}}
	j := new(state.Job)
	text, err := json.Marshal(b.object(job, fieldPath{}))
	if err == nil {
		dec := json.NewDecoder(bytes.NewReader(text))
		dec.DisallowUnknownFields()
		err = dec.Decode(j)
	}
	if err == nil {
		text, err = json.Marshal(j)
	}
	switch {
	case err != nil && len(b.priorErrors) > 0:
	case err != nil:
		c.errorf(job.at, "cannot read the job: %v", err)
	case len(text) > MaxJob:
		c.errorf(job.at, "the job is %d bytes with all defaults filled in; the limit is %d", len(text), MaxJob)
	default:
		b.check(j)
	}
	if c.hasErrors() {
		return nil
	}
	return j
}

// object converts a node to a JSON object and records the source ranges of its contents.
func (b *builder) object(n *node, at fieldPath) map[string]any {
	b.ranges[at] = n.at
	if n.incomplete {
		b.suppressed[at] = suppressMissing
	}
	m := map[string]any{}
	if n.LabelKey != "" && !n.has("id") {
		m[n.LabelKey] = n.label
	}
	for name, a := range n.attrs {
		path := at.join(name)
		b.ranges[path] = a.at
		entries, _ := a.value.(map[string]any)
		for key, r := range a.keys {
			b.ranges[path.join(key)] = r
			if _, ok := entries[trimIndex(key)]; a.invalid && !ok {
				b.suppressed[path.join(key)] = suppressAll
			}
		}
		if a.invalid {
			b.suppressed[at] = max(b.suppressed[at], suppressSelf)
			b.suppressed[path] = suppressSelf
			if a.keys == nil { // in a block, the other keys are still usable
				b.suppressed[path] = suppressAll
				continue
			}
		}
		if f := n.schema.attrs[name]; len(f.JSON) > 0 && !empty(a.value) {
			m[f.JSON[0]] = a.value
		}
	}
	for _, k := range n.children {
		b.nest(m, k, at)
	}
	return m
}

// nest adds a block to its parent's object.
func (b *builder) nest(m map[string]any, k *node, at fieldPath) {
	path, key := at.join(k.Name()), k.JSON[0]
	switch k.Path {
	case "group":
		path = fieldPath{group: k.label}
	case "task":
		path = fieldPath{group: at.group, task: k.label}
	case "service", "template", "artifact", "volume.snapshot", "service.check",
		"service.connect.sidecar_service.proxy.upstreams":
		siblings, _ := m[key].([]any)
		path = at.join(fmt.Sprintf("%s[%d]", k.Name(), len(siblings)))
	case "network.port":
		path = at.join(k.Name()).join(k.label)
		if k.has("static") {
			key = k.JSON[1]
		}
	case "volume", "action", "task.scaling":
		path = path.join(k.label)
	case "volume_mount":
		path = path.join(k.str("volume"))
	}
	b.skipRepeated(k, path)
	object := b.object(k, path)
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

// skipRepeated suppresses the validation errors of some blocks if there were earlier errors. An error in a repeated
// block cannot be attributed to one of them, and constraints and affinities have already been checked.
func (b *builder) skipRepeated(k *node, path fieldPath) {
	if _, repeated := b.ranges[path]; len(b.priorErrors) > 0 && (repeated || k.Path == "constraint" ||
		k.Path == "affinity") {
		b.suppressed[path] = suppressAll
	}
}

func (p fieldPath) join(name string) fieldPath {
	if p.field != "" {
		name = p.field + "." + name
	}
	p.field = name
	return p
}

// empty reports whether v is an empty map or list. Those are omitted from a job.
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

// check validates the job and maps the errors to source ranges.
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
			b.reportFieldError(f)
		}
	}
	if b.extraCheck == nil {
		return
	}
	problems, warnings := b.extraCheck(j)
	for _, f := range problems {
		b.reportFieldError(f)
	}
	for _, f := range warnings {
		if at, ok := b.sourceRange(f); ok && !b.mayReferToInvalid(f) {
			b.warnf(at, "%s: %s", f.Field, f.Problem)
		}
	}
}

// reportFieldError adds an error unless it is a consequence of an earlier one.
func (b *builder) reportFieldError(f *state.FieldError) {
	at, ok := b.sourceRange(f)
	if !ok || b.mayReferToInvalid(f) || slices.ContainsFunc(b.priorErrors, overlaps(at)) {
		return
	}
	message := f.Problem
	if f.Field != "" {
		message = f.Field + ": " + message
	}
	b.extraErrorf(at, "%s", message)
}

// mayReferToInvalid reports whether a field may refer to a port or volume of its group that could not be read.
func (b *builder) mayReferToInvalid(f *state.FieldError) bool {
	_, group := b.suppressed[fieldPath{group: f.Group}]
	_, network := b.suppressed[fieldPath{group: f.Group, field: "network"}]
	_, mode := b.suppressed[fieldPath{group: f.Group, field: "network.mode"}]
	return (group || network || mode) && (strings.HasSuffix(f.Field, "port") || strings.HasSuffix(f.Field, "ports") ||
		strings.HasPrefix(f.Field, "volume_mount"))
}

// sourceRange returns the source range of a field, or of its nearest enclosing block. ok is false if errors in the
// field are suppressed.
func (b *builder) sourceRange(f *state.FieldError) (at hcl.Range, ok bool) {
	target := fieldPath{f.Group, f.Task, f.Field}
	found := false
	for s := target; ; s = s.parent() {
		g := b.suppressed[s]
		if !found {
			at, found = b.ranges[s]
			ok = found && g != suppressMissing && (g != suppressSelf || s != target)
		}
		if g == suppressAll {
			return at, false
		}
		if s == (fieldPath{}) {
			return at, ok
		}
	}
}

// trimIndex removes a trailing list index: "mount[1]" becomes "mount".
func trimIndex(key string) string {
	if i := strings.LastIndexByte(key, '['); i > 0 && strings.HasSuffix(key, "]") {
		return key[:i]
	}
	return key
}

// parent returns the path that encloses s.
func (p fieldPath) parent() fieldPath {
	switch i := strings.LastIndexByte(p.field, '.'); {
	case trimIndex(p.field) != p.field:
		p.field = trimIndex(p.field)
	case i >= 0:
		p.field = p.field[:i]
	case p.field != "":
		p.field = ""
	case p.task != "":
		p.task = ""
	default:
		p.group = ""
	}
	return p
}

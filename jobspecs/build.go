package jobspecs

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/drover-io/drover/state"
)

// fieldPath identifies a field of a job in the same way as state.FieldError.
type fieldPath struct{ group, task, field string }

// builder converts a normalized tree to a state.Job and validates it. If there are findings, it looks up the source
// range of every field so that they can point at the file.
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
	var text []byte
	err := fill(reflect.ValueOf(j).Elem(), job)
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
		b.check(j, job)
	}
	if c.hasErrors() {
		return nil
	}
	return j
}

// locate records the source ranges of a node and its contents.
func (b *builder) locate(n *node, at fieldPath) {
	b.ranges[at] = n.at
	if n.incomplete {
		b.suppressed[at] = suppressMissing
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
			}
		}
	}
	seen := map[string]int{} // blocks by JSON name
	for _, k := range n.children {
		path := at.child(k, seen[k.JSON[0]])
		seen[k.JSON[0]]++
		b.skipRepeated(k, path)
		b.locate(k, path)
	}
}

// child returns the path of a nested block, which is the i-th of its kind.
func (p fieldPath) child(k *node, i int) fieldPath {
	switch k.Path {
	case "group":
		return fieldPath{group: k.label}
	case "task":
		return fieldPath{group: p.group, task: k.label}
	case "service", "template", "artifact", "volume.snapshot", "service.check", "multiregion.region",
		"service.connect.sidecar_service.proxy.upstreams":
		return p.join(fmt.Sprintf("%s[%d]", k.Name(), i))
	case "network.port", "volume", "action", "task.scaling", "probe":
		return p.join(k.Name()).join(k.label)
	case "volume_mount":
		return p.join(k.Name()).join(k.str("volume"))
	}
	return p.join(k.Name())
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

// check validates the job and maps the errors to the source ranges of its tree.
func (b *builder) check(j *state.Job, tree *node) {
	problems := fieldErrors(j.Validate())
	var warnings []*state.FieldError
	if b.extraCheck != nil {
		var more []*state.FieldError
		more, warnings = b.extraCheck(j)
		problems = append(problems, more...)
	}
	if len(problems) > 0 || len(warnings) > 0 {
		b.locate(tree, fieldPath{})
	}
	for _, f := range problems {
		b.reportFieldError(f)
	}
	for _, f := range warnings {
		if at, ok := b.sourceRange(f); ok && !b.mayReferToInvalid(f) {
			b.warnf(at, "%s: %s", f.Field, f.Problem)
		}
	}
}

// fieldErrors splits the result of a validation, which may be nil.
func fieldErrors(err error) (out []*state.FieldError) {
	if err == nil {
		return nil
	}
	problems := []error{err}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		problems = joined.Unwrap()
	}
	for _, p := range problems {
		f, ok := errors.AsType[*state.FieldError](p)
		if !ok {
			f = &state.FieldError{Problem: p.Error()}
		}
		out = append(out, f)
	}
	return out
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

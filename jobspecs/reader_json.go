package jobspecs

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"

	"github.com/drover-io/drover/internal/values"
)

// jsonReader reads a job in the API's JSON format into a tree of nodes, using the JSON names in the field table.
type jsonReader struct {
	*collector
	src     []byte
	objects int
}

// job reads a job, either bare or wrapped as {"Job": …}. It returns nil after an error.
func (r *jsonReader) job(v *jsonValue) *node {
	s := rootSchema().blocks["job"]
	path := ""
	if inner := v.member("Job"); inner != nil {
		for _, m := range v.members {
			if m.name != "Job" {
				r.errorf(m.nameAt, "unknown name %q next to Job; it belongs to a request, not to a job", m.name)
			}
		}
		v, path = inner, "Job."
	}
	if v.kind == '{' && v.member("job") != nil {
		r.error(v.at,
			"The top-level object must have an ID, or a Job with an ID; names are capitalized like TaskGroups.",
			"this is not the API's JSON format")
		return nil
	}
	n := r.node(s, v, path)
	if n != nil && n.label == "" {
		r.errorf(n.at, "the job has no ID")
		return nil
	}
	return n
}

// node reads one object. path is its location for messages, with a trailing dot.
func (r *jsonReader) node(s *schema, v *jsonValue, path string) *node {
	if v.kind != '{' {
		r.errorf(v.at, "%s must be an object, not %s", cmp.Or(strings.TrimSuffix(path, "."), "a job"),
			values.Describe(v.value()))
		return nil
	}
	r.objects++
	if r.objects > MaxBlocks {
		r.abort(v.at, "the job has more than %d blocks", MaxBlocks)
		return nil
	}

	at := v.at
	at.End.Byte = at.Start.Byte + 1
	n := newNode(s, "", at)
	if l := v.member(s.LabelKey); l != nil {
		n.label, _ = l.plain.(string)
		n.at = l.at
	}
	for _, m := range v.members {
		entry, ok := s.members[m.name]
		switch {
		case m.name == s.LabelKey && m.value.plain != nil && n.label == "":
			r.errorf(m.value.at, "%s%s must be a non-empty string", path, m.name)
		case !ok && m.name == s.LabelKey:
		case !ok:
			r.unknown(s, m, path)
		case m.value.null():
		case entry.block != nil:
			r.blocks(n, entry.block, m, path+m.name)
		default:
			if !unsetAmount(entry.attr, m, v) {
				r.attribute(n, entry.attr, m, path)
			}
		}
	}
	return n
}

// unknown reports a member that the schema does not have. Programs write every field that they know, so one that is
// unset is ignored: it comes from a newer release of Nomad. It gets a warning if it may be a misspelling.
func (r *jsonReader) unknown(s *schema, m member, path string) {
	hint := ""
	if r.hints < maxHints {
		r.hints++
		hint = didYouMean(m.name, slices.Sorted(maps.Keys(s.members)))
	}

	switch {
	case r.handwritten || !isUnset(m.value):
		r.errorf(m.nameAt, "unknown name %s%s%s", path, m.name, hint)
	case hint != "" && !m.value.null():
		r.warnf(m.nameAt, "unknown name %s%s is ignored%s", path, m.name, hint)
	}
}

// isUnset reports whether a value is zero, or is an object of such values.
func isUnset(v *jsonValue) bool {
	return isZero(v) || v.kind == '{' && !slices.ContainsFunc(v.members, func(m member) bool {
		return !isUnset(m.value)
	})
}

// ignored reports whether to skip a member because its field is unsupported. It adds a diagnostic unless isNoOp reports
// that the value has no effect.
func (r *jsonReader) ignored(f *Field, m member, isNoOp func() bool) bool {
	return f.Status != Works && (isNoOp() || r.unsupported(f, m.nameAt))
}

// attribute reads a member of the object at path.
func (r *jsonReader) attribute(n *node, f *Field, m member, path string) {
	if r.ignored(f, m, func() bool { return isNoOpValue(f, m.value) }) {
		return
	}
	value := m.value.value()
	if f.Words != nil && m.value.plain == "" || f.meansUnset(value) {
		return // programs write these values for unset
	}
	if f.JSONOnly() && f.Type == TypeFree {
		n.attrs[f.Name()] = attr{value: json.RawMessage(r.src[m.value.at.Start.Byte:m.value.at.End.Byte]),
			at: m.value.at}
		return
	}
	if n, ok := value.(*big.Float); ok && f.Type == TypeDuration {
		value = r.nanoseconds(n, m.value.at, path+m.name)
	}
	got, err := f.convert(r.clamped(f, value, m.value.at))
	if err != nil {
		r.errorf(m.value.at, "%s%s %v", path, m.name, err)
	}
	n.attrs[f.Name()] = attr{value: got, at: m.value.at, invalid: err != nil}
}

// nanoseconds converts a number of nanoseconds to a duration string. Any number is valid, but a handwritten file gets a
// warning if seconds were probably intended.
func (c *collector) nanoseconds(n *big.Float, at hcl.Range, path string) any {
	ns, accuracy := n.Int64()
	if accuracy != big.Exact {
		return n
	}
	if _, err := values.Duration(ns); err != nil && c.handwritten {
		c.warnf(at, "%s is in nanoseconds; for seconds write \"%ds\"", path, ns)
	}
	return time.Duration(ns).String()
}

// blocks reads the member that holds one block, or a list of them.
func (r *jsonReader) blocks(n *node, s *schema, m member, path string) {
	if r.ignored(&s.Field, m, func() bool { return isNoOpBlock(s, m.value) }) {
		return
	}
	if s.Path == "identity" {
		r.identities(n, s, m, path)
		return
	}
	if s.Type == TypeBlock && !s.List {
		r.adoptNode(n, r.node(s, m.value, path+"."), m, path)
		return
	}
	if s.ByLabel {
		r.byLabel(n, s, m, path)
		return
	}
	if m.value.kind != '[' {
		r.errorf(m.value.at, "%s must be a list, not %s", path, values.Describe(m.value.value()))
		return
	}
	for i, e := range m.value.list {
		if r.aborted {
			return
		}
		at := fmt.Sprintf("%s[%d]", path, i)
		r.adoptNode(n, r.node(s, e, at+"."), m, at)
	}
}

// byLabel reads a member that holds an object of blocks, keyed by label.
func (r *jsonReader) byLabel(n *node, s *schema, m member, path string) {
	if m.value.kind != '{' {
		r.errorf(m.value.at, "%s must be an object, not %s", path, values.Describe(m.value.value()))
		return
	}
	for _, e := range m.value.members {
		if r.aborted {
			return
		}
		at := path + "." + values.Truncate(e.name)
		child := r.node(s, e.value, at+".")
		if child != nil {
			child.label = e.name
		}
		r.adoptNode(n, child, m, at)
	}
}

// adoptNode adds a block to its parent, after the checks that HCL's syntax makes implicitly.
func (r *jsonReader) adoptNode(n, child *node, m member, path string) {
	if child == nil {
		return
	}
	if child.Type == TypeLabelled && child.label == "" {
		r.errorf(child.at, "%s.%s is missing", path, child.LabelKey)
		return
	}
	switch {
	case m.name == "DynamicPorts" && child.has("static"):
		r.errorf(child.at, "%s.Value: a dynamic port has no number; use ReservedPorts", path)
	case m.name == "ReservedPorts" && !child.has("static"):
		r.errorf(child.at, "%s.Value is missing", path)
	}
	r.adopt(n, child)
}

// isNoOpValue reports whether the value of an unsupported field can be ignored silently. Programs write every field,
// whether or not it is set.
func isNoOpValue(f *Field, v *jsonValue) bool {
	return f.Status == Quiet || f.isZeroOrDefault(v.value())
}

// isZeroOrDefault reports whether a plain value is the zero value or the field's default.
func (f *Field) isZeroOrDefault(v any) bool {
	if isZeroPlain(v) {
		return true
	}
	if f.Default == "" {
		return false
	}
	got, err := f.convert(v)
	want, _ := f.defaultValue(false)
	return err == nil && reflect.DeepEqual(got, want)
}

func isNoOpBlock(s *schema, v *jsonValue) bool {
	for _, m := range v.members {
		entry := s.members[m.name]
		switch {
		case entry.attr != nil && isNoOpValue(entry.attr, m.value):
		case entry.block != nil && isNoOpBlock(entry.block, m.value):
		case !isZero(m.value):
			return false
		}
	}
	return v.kind == '{' || isZero(v)
}

// isZero reports whether a value is null, false, 0, "", [] or {}.
func isZero(v *jsonValue) bool {
	if v.kind != 0 {
		return len(v.members) == 0 && len(v.list) == 0
	}
	return isZeroPlain(v.plain)
}

// isZeroPlain is like isZero for plain values.
func isZeroPlain(v any) bool {
	switch v := v.(type) {
	case nil:
		return true
	case bool:
		return !v
	case string:
		return v == ""
	case interface{ Sign() int }:
		return v.Sign() == 0
	}
	return empty(v)
}

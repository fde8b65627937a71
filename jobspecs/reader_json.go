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

// jsonReader reads a job in the JSON of the API into nodes. Names are those of the table's JSON column.
type jsonReader struct {
	*collector
	src []byte
}

// job reads a job, or an object whose member Job is one; nil after an error.
func (r *jsonReader) job(v *jsonValue) *node {
	s := rootSchema().blocks["job"]
	path := ""
	if inner := v.member("Job"); inner != nil {
		for _, m := range v.members {
			if m.name != "Job" {
				r.errorf(m.nameAt, "unknown name %q beside Job; it belongs to a request, not to a job", m.name)
			}
		}
		v, path = inner, "Job."
	}
	if v.kind == '{' && v.member("job") != nil {
		r.error(v.at, "The top has the member ID, or Job with ID in it; names are written like TaskGroups.",
			"this is not the JSON of the API")
		return nil
	}
	n := r.node(s, v, path)
	if n != nil && n.label == "" {
		r.errorf(n.at, "the job has no ID")
		return nil
	}
	return n
}

// node reads one object. path leads to it, with a dot at its end, and is for messages.
func (r *jsonReader) node(s *schema, v *jsonValue, path string) *node {
	if v.kind != '{' {
		r.errorf(v.at, "%s must be an object, not %s", cmp.Or(strings.TrimSuffix(path, "."), "a job"),
			values.Show(v.value()))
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
		is, ok := s.members[m.name]
		switch {
		case m.name == s.LabelKey && m.value.plain != nil && n.label == "":
			r.errorf(m.value.at, "%s%s must be a string that is not empty", path, m.name)
		case !ok && m.name == s.LabelKey:
		case !ok:
			r.errorf(m.nameAt, "unknown name %s%s%s", path, m.name, didYouMean(m.name,
				slices.Sorted(maps.Keys(s.members))))
		case m.value.null():
		case is.block != nil:
			r.blocks(n, is.block, m, path+m.name)
		default:
			if !unsetAmount(is.attr, m, v) {
				r.attribute(n, is.attr, m, path+m.name)
			}
		}
	}
	return n
}

// ignored reports whether a member is left out: it says nothing, or is not supported.
func (r *jsonReader) ignored(f *Field, m member, saysNothing func() bool) bool {
	return f.Status != Works && (saysNothing() || r.unsupported(f, m.nameAt))
}

// attribute reads a member of an object.
func (r *jsonReader) attribute(n *node, f *Field, m member, path string) {
	if r.ignored(f, m, func() bool { return saysNothing(f, m.value) }) {
		return
	}
	if f.Words != nil && m.value.plain == "" || f.Path == "network.port.static" && isZero(m.value) {
		return // how programs write "unset"
	}
	if f.JSONOnly() && f.Type == TypeFree {
		n.attrs[f.Name()] = attr{value: json.RawMessage(r.src[m.value.at.Start.Byte:m.value.at.End.Byte]),
			at: m.value.at}
		return
	}
	value := m.value.value()
	if n, ok := value.(*big.Float); ok && f.Type == TypeDuration {
		value = r.nanoseconds(n, m.value.at, path)
	}
	got, err := f.convert(value)
	if err != nil {
		r.errorf(m.value.at, "%s %v", path, err)
	}
	n.attrs[f.Name()] = attr{value: got, at: m.value.at, bad: err != nil}
}

// nanoseconds is a number that counts them, as text with a unit. Programs mean any such number; to people who meant
// seconds it is said.
func (r *jsonReader) nanoseconds(n *big.Float, at hcl.Range, path string) any {
	ns, accuracy := n.Int64()
	if accuracy != big.Exact {
		return n
	}
	if _, err := values.Duration(ns); err != nil && r.byHand {
		r.warnf(at, "%s is in nanoseconds; for seconds write \"%ds\"", path, ns)
	}
	return time.Duration(ns).String()
}

// blocks reads the member that holds one block, or a list of them.
func (r *jsonReader) blocks(n *node, s *schema, m member, path string) {
	if r.ignored(&s.Field, m, func() bool { return blockSaysNothing(s, m.value) }) {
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
		r.errorf(m.value.at, "%s must be a list, not %s", path, values.Show(m.value.value()))
		return
	}
	for i, e := range m.value.list {
		if len(n.kids) >= MaxBlocks {
			r.errorf(e.at, "the job has more than %d blocks", MaxBlocks)
			return
		}
		at := fmt.Sprintf("%s[%d]", path, i)
		r.adoptNode(n, r.node(s, e, at+"."), m, at)
	}
}

// byLabel reads the member that holds an object of blocks by their labels.
func (r *jsonReader) byLabel(n *node, s *schema, m member, path string) {
	if m.value.kind != '{' {
		r.errorf(m.value.at, "%s must be an object, not %s", path, values.Show(m.value.value()))
		return
	}
	for _, e := range m.value.members {
		if len(n.kids) >= MaxBlocks {
			r.errorf(e.nameAt, "the job has more than %d blocks", MaxBlocks)
			return
		}
		at := path + "." + e.name
		kid := r.node(s, e.value, at+".")
		if kid != nil {
			kid.label = e.name
		}
		r.adoptNode(n, kid, m, at)
	}
}

// adoptNode adds what was read to its parent, with the checks that HCL's syntax does by itself.
func (r *jsonReader) adoptNode(n, kid *node, m member, path string) {
	if kid == nil {
		return
	}
	if kid.Type == TypeLabelled && kid.label == "" {
		r.errorf(kid.at, "%s.%s is missing", path, kid.LabelKey)
		return
	}
	switch {
	case m.name == "DynamicPorts" && kid.has("static"):
		r.errorf(kid.at, "%s.Value: a dynamic port has no number; use ReservedPorts", path)
	case m.name == "ReservedPorts" && !kid.has("static"):
		r.errorf(kid.at, "%s.Value is missing", path)
	}
	r.adopt(n, kid)
}

// saysNothing reports whether a value that is not supported is the one that it has anyway: programs write every field.
func saysNothing(f *Field, v *jsonValue) bool { return f.Status == Quiet || f.idle(v.value()) }

// idle reports whether a plain value is the one that the field has anyway.
func (f *Field) idle(v any) bool {
	if zero(v) {
		return true
	}
	if f.Default == "" {
		return false
	}
	got, err := f.convert(v)
	want, _ := f.fallback(false)
	return err == nil && reflect.DeepEqual(got, want)
}

func blockSaysNothing(s *schema, v *jsonValue) bool {
	for _, m := range v.members {
		is := s.members[m.name]
		switch {
		case is.attr != nil && saysNothing(is.attr, m.value):
		case is.block != nil && blockSaysNothing(is.block, m.value):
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
	return zero(v.plain)
}

// zero is isZero for plain values.
func zero(v any) bool {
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

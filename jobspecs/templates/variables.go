package templates

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state/varref"
)

// Variable is one version of a cluster variable.
type Variable struct {
	Path      string
	Namespace string
	Items     map[string]string
	Index     uint64 // the variable's ModifyIndex

	Version, CreateIndex   uint64
	CreateTime, ModifyTime int64 // in Unix nanoseconds

	Awaited []string `json:"-"` // missing items for which a task without an earlier value waits
}

// versionSeparator cannot occur in the path of a variable.
const versionSeparator = "*"

// WithVersion returns a path that names one version of a variable.
func WithVersion(path, version string) string { return path + versionSeparator + version }

// SplitVersion reverses WithVersion. The version of a plain path is 0.
func SplitVersion(versioned string) (path string, version uint64) {
	path, number, _ := strings.Cut(versioned, versionSeparator)
	version, err := strconv.ParseUint(number, 10, 64)
	if err != nil {
		return versioned, 0
	}
	return path, version
}

// ErrMissing is returned when a template reads a variable that does not exist. Rendering succeeds once the variable is
// created.
var ErrMissing = errors.New("does not exist yet")

func missingVariable(ref string) error {
	namespace, path := varref.Split(ref, "")
	if namespace != "" {
		return fmt.Errorf("variable %s %w; create it in that namespace with %s", varref.Display(ref), ErrMissing,
			wording.InlineCommand("var put", namespace, path))
	}
	return fmt.Errorf("variable %s %w; create it in the job's namespace with %s", path, ErrMissing,
		wording.InlineCommand("var put", "", path))
}

func missingBelow(ref string) error {
	namespace, prefix := varref.Split(ref, "")
	if namespace != "" {
		return fmt.Errorf("a variable below %q %w; create one in namespace %s", prefix, ErrMissing, namespace)
	}
	return fmt.Errorf("a variable below %q %w; create one in the job's namespace with `drover var put`", prefix,
		ErrMissing)
}

// variableFuncs returns the functions that read cluster variables. Besides Nomad's functions, these include the Vault
// and Consul functions, whose paths are treated as variable paths.
func (r *rendering) variableFuncs() map[string]any {
	return map[string]any{
		"nomadVar":         r.nomadVar,
		"nomadVarExists":   r.nomadVarExists,
		"nomadVarList":     func(prefix ...string) ([]variableMeta, error) { return r.nomadVarList(prefix, false) },
		"nomadVarListSafe": func(prefix ...string) ([]variableMeta, error) { return r.nomadVarList(prefix, true) },

		"droverSecretEnv":    r.secretEnv,
		"droverSecretEnvAll": r.secretEnvAll,
		"droverSecretFiles":  r.secretFiles,

		"secret":  r.secret,
		"secrets": r.secrets,

		"key":          r.requiredKey,
		"keyExists":    func(path string) (bool, error) { _, found, err := r.key(path); return found, err },
		"keyOrDefault": r.keyOrDefault,
		"ls":           r.keyLister(false, false),
		"safeLs":       r.keyLister(false, true),
		"tree":         r.keyLister(true, false),
		"safeTree":     r.keyLister(true, true),
	}
}

// variable returns a variable, or nil if it does not exist.
func (r *rendering) variable(path string) (*Variable, error) {
	if path == "" {
		return nil, nil
	}
	v, err := r.lookup("variable", path)
	found, _ := v.(*Variable)
	return found, err
}

// variables returns the variables whose paths start with prefix, of those that the task may read.
func (r *rendering) variables(prefix string) ([]Variable, error) {
	v, err := r.lookup("variables", prefix)
	all, _ := v.([]Variable)
	return all, err
}

// splitNamespace splits "path@namespace.region". It drops the region, because a cluster has only one.
func splitNamespace(query string) (path, namespace string) {
	path, namespace, _ = strings.Cut(query, "@")
	namespace, _, _ = strings.Cut(namespace, ".")
	return strings.Trim(path, "/"), namespace
}

// reference returns the reference to a path in the namespace that a query names.
func (r *rendering) reference(path, namespace string) (string, error) {
	if namespace == "" || namespace == "*" {
		return path, nil
	}
	own, _, err := r.env("NOMAD_NAMESPACE")
	return varref.Join(namespace, path, own), err
}

// namedVariable returns the variable that the argument of nomadVar refers to, or nil if it does not exist.
func (r *rendering) namedVariable(query any) (v *Variable, ref string, err error) {
	path, namespace := splitNamespace(fmt.Sprint(query))
	if listed, ok := query.(variableMeta); ok && listed.foreign {
		namespace = listed.Namespace
	}
	if ref, err = r.reference(path, namespace); err != nil || path == "" {
		return nil, "", err
	}
	v, err = r.variable(ref)
	return v, ref, err
}

func (r *rendering) nomadVarExists(query any) (bool, error) {
	v, _, err := r.namedVariable(query)
	return v != nil, err
}

// nomadVar returns a variable's items. They are strings, which can be compared and tested for emptiness, unless the
// template uses the fields that they have in Nomad.
func (r *rendering) nomadVar(query any) (any, error) {
	v, path, err := r.namedVariable(query)
	switch {
	case err != nil, path == "":
		return nil, err
	case v == nil:
		return nil, missingVariable(path)
	case r.analysis.itemFields:
		parent := &parentVariable{variableMeta: metaOf(v), Items: entries{}}
		for name, value := range v.Items {
			parent.Items[name] = entry{Key: name, Value: value, parent: parent}
		}
		return parent.Items, nil
	}
	out := items{}
	for name, value := range v.Items {
		out[name] = item(value)
	}
	return out, nil
}

func (r *rendering) nomadVarList(args []string, required bool) ([]variableMeta, error) {
	query := strings.Join(args, "")
	_, namespace := splitNamespace(query)
	prefix, _, _ := strings.Cut(strings.TrimLeft(query, "/"), "@")
	ref, err := r.reference(prefix, namespace)
	if err != nil {
		return nil, err
	}
	refs := []string{ref}
	if namespace == "*" {
		refs = append(refs, varref.Join(varref.Others, prefix, ""))
	}

	out := []variableMeta{}
	for _, ref := range refs {
		found, err := r.variables(ref)
		if err != nil {
			return nil, err
		}
		for i := range found {
			meta := metaOf(&found[i])
			meta.foreign = ref != prefix
			out = append(out, meta)
		}
	}
	if required && len(out) == 0 {
		return nil, missingBelow(ref)
	}
	if len(refs) > 1 {
		slices.SortStableFunc(out, func(a, b variableMeta) int { return strings.Compare(a.Namespace, b.Namespace) })
	}
	return out, nil
}

// variableMeta is the metadata of a variable. It prints as the path.
type variableMeta struct {
	Namespace, Path          string
	CreateIndex, ModifyIndex uint64
	CreateTime, ModifyTime   unixNanos
	Items                    map[string]string `json:"-" yaml:"-" toml:"-"` // not in Nomad

	foreign bool // it was listed in a namespace other than the job's
}

func metaOf(v *Variable) variableMeta {
	return variableMeta{
		Namespace: v.Namespace, Path: v.Path, CreateIndex: v.CreateIndex, ModifyIndex: v.Index,
		CreateTime: unixNanos(v.CreateTime), ModifyTime: unixNanos(v.ModifyTime), Items: v.Items,
	}
}

func (m variableMeta) String() string { return m.Path }
func (m variableMeta) Index() uint64  { return m.ModifyIndex }

// unixNanos is a time that prints as a date and encodes as a number.
type unixNanos int64

func (n unixNanos) Time() time.Time { return time.Unix(0, int64(n)) }
func (n unixNanos) String() string  { return n.Time().String() }

// parentVariable is the variable that an entry belongs to.
type parentVariable struct {
	variableMeta
	Items entries
}

func (v *parentVariable) Metadata() variableMeta { return v.variableMeta }

// item is the value of one item. Templates can use either {{ .password }} or {{ .password.Value }}.
type item string

func (i item) Value() string  { return string(i) }
func (i item) String() string { return string(i) }

// entry is an item that also knows its name and its variable.
type entry struct {
	Key, Value string
	parent     *parentVariable // nil for an item that does not exist
}

func (e entry) String() string               { return e.Value }
func (e entry) Parent() *parentVariable      { return e.parent }
func (e entry) Metadata() variableMeta       { return e.parent.Metadata() }
func (e entry) MarshalJSON() ([]byte, error) { return json.Marshal(e.Value) }

// tuple is an element of Tuples.
type tuple struct{ K, V string }

func (t tuple) Key() string   { return t.K }
func (t tuple) Value() string { return t.V }

// itemMap holds the items of a variable by name.
type itemMap[T fmt.Stringer] map[string]T

type (
	items   = itemMap[item]
	entries = itemMap[entry]
)

// Keys returns the sorted item names.
func (m itemMap[T]) Keys() []string { return slices.Sorted(maps.Keys(m)) }

// Values returns the item values, sorted by name.
func (m itemMap[T]) Values() (all []string) {
	for _, name := range slices.Sorted(maps.Keys(m)) {
		all = append(all, m[name].String())
	}
	return all
}

// Tuples returns the names and values, sorted by name.
func (m itemMap[T]) Tuples() (all []tuple) {
	for _, name := range slices.Sorted(maps.Keys(m)) {
		all = append(all, tuple{name, m[name].String()})
	}
	return all
}

// ItemsMap returns the items as a map of strings.
func (m itemMap[T]) ItemsMap() map[string]any {
	all := make(map[string]any, len(m))
	for name, value := range m {
		all[name] = value.String()
	}
	return all
}

// Parent returns the variable. A template that calls it always gets entries.
func (m itemMap[T]) Parent() *parentVariable {
	for _, value := range m {
		if e, ok := any(value).(entry); ok {
			return e.parent
		}
	}
	return nil
}

// Metadata returns the variable's metadata.
func (m itemMap[T]) Metadata() variableMeta { return m.Parent().Metadata() }

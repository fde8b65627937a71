package state

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"
)

// DiffJobs lists the fields in which two specifications differ, by their paths in a job file. A nil job has no fields.
// Blocks with the same label are numbered from the second on: "service.web", "service.web[2]".
//
// The paths come from struct tags of the form `diff:"name,option,..."`. name is the field's name in a job file, and
// defaults to its Go name in snake case. The options are:
//
//	label     the field identifies its block within a list, and becomes part of the path
//	quoted    the label is quoted, because it may contain any character
//	single    the list has at most one block, which needs no label
//	text=TEXT an added or removed block of the list is shown as TEXT instead of "present"
//	unit=UNIT UNIT is appended to the value
//	milli     the value is in thousandths
func DiffJobs(before, after *Job) []DiffLine {
	oldFields, newFields := flatten(before), flatten(after)
	setPaths := make([]string, 0, len(newFields))
	for _, fields := range []flatJob{oldFields, newFields} {
		for path, field := range fields {
			if field.set {
				setPaths = append(setPaths, path)
			}
		}
	}
	slices.Sort(setPaths)
	setPaths = slices.Compact(setPaths)

	var out []DiffLine
	if before == nil {
		out = slices.Grow(out, len(setPaths))
	}
	for _, path := range setPaths {
		o, n := oldFields[path], newFields[path]
		switch {
		case o == n:
		case o.text == n.text: // only the types differ, as with 1 and "1"
			out = append(out, DiffLine{Path: path, Old: o.encoded(), New: n.encoded()})
		case cmp.Or(n, o).optional && hasChildPath(setPaths, path): // the block's fields show the change
		default:
			out = append(out, DiffLine{Path: path, Old: o.text, New: n.text})
		}
	}
	return out
}

// diffTag is a parsed diff struct tag. DiffJobs describes the syntax.
type diffTag struct {
	name, text, unit      string
	label, quoted, single bool
	milli                 bool
}

func parseDiffTag(field reflect.StructField) diffTag {
	name, options, _ := strings.Cut(field.Tag.Get("diff"), ",")
	tag := diffTag{name: cmp.Or(name, snakeCase(field.Name)), text: "present"}
	for option := range strings.SplitSeq(options, ",") {
		switch key, value, _ := strings.Cut(option, "="); key {
		case "label":
			tag.label = true
		case "quoted":
			tag.quoted = true
		case "single":
			tag.single = true
		case "milli":
			tag.milli = true
		case "text":
			tag.text = value
		case "unit":
			tag.unit = value
		}
	}
	return tag
}

func snakeCase(name string) string {
	var b strings.Builder
	for i, c := range name {
		if unicode.IsUpper(c) && i > 0 {
			b.WriteByte('_')
		}
		b.WriteRune(unicode.ToLower(c))
	}
	return b.String()
}

// jsonKey returns the key under which a struct field is encoded.
func jsonKey(field reflect.StructField) string {
	name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
	return cmp.Or(name, field.Name)
}

// diffField describes a struct field.
type diffField struct {
	key string // in JSON
	tag diffTag
	typ reflect.Type
}

// diffFields returns the fields of every struct in a job. Reading them for each block takes most of a large diff.
var diffFields = sync.OnceValue(func() map[reflect.Type][]diffField {
	all := map[reflect.Type][]diffField{}
	var visit func(t reflect.Type)
	visit = func(t reflect.Type) {
		switch kind := t.Kind(); {
		case kind == reflect.Pointer, kind == reflect.Slice, kind == reflect.Map:
			visit(t.Elem())
		case kind == reflect.Struct && all[t] == nil:
			for _, f := range reflect.VisibleFields(t) {
				all[t] = append(all[t], diffField{jsonKey(f), parseDiffTag(f), f.Type})
				visit(f.Type)
			}
		}
	}
	visit(reflect.TypeFor[Job]())
	return all
})

// flatJob holds the fields of a job by path.
type flatJob map[string]flatField

// flatField is one field of a job. The zero value is an absent field.
type flatField struct {
	text     string // the value as displayed
	json     string // the value as JSON, if its type is user-defined and isString is false
	isString bool   // the value is text, and its type is user-defined
	set      bool   // the value is not equivalent to omitting the field
	optional bool   // the field represents an optional block without a label
}

func (f flatField) encoded() string {
	if f.isString {
		return string(marshal(f.text))
	}
	return f.json
}

// flatten returns the fields of a job's specification. It walks the job's JSON alongside the Go types, so that the diff
// omits the same fields as the encoding.
func flatten(j *Job) flatJob {
	if j == nil {
		return nil
	}

	const fieldsPerBlock = 20
	size := fieldsPerBlock
	for i := range j.TaskGroups {
		size += fieldsPerBlock * (1 + len(j.TaskGroups[i].Tasks))
	}

	out := make(flatJob, size)
	tree, _ := jobTree()(reflect.Indirect(reflect.ValueOf(j.spec()))).(map[string]any)
	out.addStruct("", reflect.TypeFor[Job](), tree)
	return out
}

var jobTree = sync.OnceValue(func() jsonTreeConverter { return jsonTreeFor(reflect.TypeFor[Job]()) })

// add stores a field and returns its path, which gets a position suffix if it is already taken.
func (f flatJob) add(path string, field flatField) string {
	free := path
	for n := 2; ; n++ {
		if _, taken := f[free]; !taken {
			f[free] = field
			return free
		}
		free = fmt.Sprintf("%s[%d]", path, n)
	}
}

// hasChildPath reports whether one of the sorted paths is inside block.
func hasChildPath(paths []string, block string) bool {
	i, _ := slices.BinarySearch(paths, block+".")
	return i < len(paths) && strings.HasPrefix(paths[i], block+".")
}

// addStruct adds the decoded JSON of a struct of type t.
func (f flatJob) addStruct(path string, t reflect.Type, object map[string]any) {
	if t == reflect.TypeFor[Resources]() && (object["MilliCores"] != nil || object["Cores"] != nil) {
		delete(object, "CPU") // the request is in cores instead of MHz
	}
	for _, field := range diffFields()[t] {
		if value := object[field.key]; value != nil {
			f.addField(joinPath(path, field.tag.name), field.tag, field.typ, value)
		}
	}
}

// addField adds the decoded JSON of a struct field of type t.
func (f flatJob) addField(path string, tag diffTag, t reflect.Type, value any) {
	optional := t.Kind() == reflect.Pointer
	if optional {
		t = t.Elem()
	}
	object, _ := value.(map[string]any)
	list, _ := value.([]any)
	switch {
	case t.Kind() == reflect.Struct:
		if optional {
			f.add(path, flatField{text: tag.text, set: true, optional: true})
		}
		f.addStruct(path, t, object)
	case t.Kind() == reflect.Map && t.Elem().Kind() == reflect.Struct:
		for _, key := range sortedKeys(object) {
			f.addBlock(path, tag, t.Elem(), object[key])
		}
	case t.Kind() == reflect.Map:
		f.addMap(path, object)
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Struct:
		for _, element := range list {
			f.addBlock(path, tag, t.Elem(), element)
		}
	default:
		f.addScalar(path, tag, t, value, optional)
	}
}

// addScalar adds a single value or a list of values. An optional field counts as set even if it has the zero value.
func (f flatJob) addScalar(path string, tag diffTag, t reflect.Type, value any, optional bool) {
	field := flatField{text: formatValue(value) + tag.unit, set: true}
	list, isList := value.([]any)
	if isZero := value == "" || value == json.Number("0") || value == false; isZero || isList && len(list) == 0 {
		field.set = optional
	}
	if n, ok := value.(json.Number); ok && t == reflect.TypeFor[time.Duration]() {
		ns, _ := n.Int64() // it was encoded from an int64
		field.text = time.Duration(ns).String()
	} else if ok && tag.milli {
		thousandths, _ := n.Int64()
		field.text = FormatMilli(thousandths)
	}
	f.add(path, field)
}

// addBlock adds one block of a list under its label, so that reordering blocks is not a change.
func (f flatJob) addBlock(path string, tag diffTag, t reflect.Type, value any) {
	object, _ := value.(map[string]any)
	if !tag.single {
		text := tag.text
		if t == reflect.TypeFor[Affinity]() {
			text = "weight " + takeValue(object, "Weight")
		}
		path = f.add(joinPath(path, takeLabel(t, object)), flatField{text: text, set: true})
	}
	f.addStruct(path, t, object)
}

// takeLabel returns the label of a block of type t, and removes the fields that it consists of from object.
func takeLabel(t reflect.Type, object map[string]any) string {
	switch t {
	case reflect.TypeFor[Constraint](), reflect.TypeFor[Affinity]():
		parts := []string{takeValue(object, "LTarget"), takeValue(object, "Operand"), takeValue(object, "RTarget")}
		return strconv.Quote(strings.TrimSpace(strings.Join(parts, " ")))
	case reflect.TypeFor[Dependency]():
		job, group := takeValue(object, "Job"), takeValue(object, "Group")
		if group == "" {
			return job
		}
		return cmp.Or(job, "group") + "." + group
	}
	for _, field := range diffFields()[t] {
		tag := field.tag
		if !tag.label {
			continue
		}
		label := takeValue(object, field.key)
		if tag.quoted {
			return strconv.Quote(label)
		}
		return label
	}
	return ""
}

// takeValue removes a key from object and returns its formatted value, or "" if it is absent.
func takeValue(object map[string]any, key string) string {
	value, ok := object[key]
	if !ok {
		return ""
	}
	delete(object, key)
	return formatValue(value)
}

// addMap adds a map with user-defined keys and values. Every entry counts as set, including "" and 0.
func (f flatJob) addMap(path string, values map[string]any) {
	for _, key := range sortedKeys(values) {
		value := values[key]
		if inner, _ := value.(map[string]any); len(inner) > 0 {
			f.addMap(joinPath(path, key), inner)
			continue
		}
		if text, _ := value.(string); text != "" { // encoded only if a diff shows it
			f.add(joinPath(path, key), flatField{text: text, isString: true, set: true})
			continue
		}
		encoded := string(marshal(value))
		f.add(joinPath(path, key), flatField{text: cmp.Or(formatValue(value), encoded), json: encoded, set: true})
	}
}

// joinPath appends name to path. Every field repeats the labels above it, so the middle of a very long path is replaced
// with a hash.
func joinPath(path, name string) string {
	if path == "" {
		return name
	}
	const limit, edge = 512, 240
	path += "." + name
	if len(path) <= limit {
		return path
	}
	sum := sha256.Sum256([]byte(path))
	return strings.ToValidUTF8(fmt.Sprintf("%s…%x…%s", path[:edge], sum[:8], path[len(path)-edge:]), "")
}

// formatValue returns a string unchanged, and any other value as JSON.
func formatValue(v any) string {
	switch v := v.(type) {
	case string:
		return v
	case json.Number:
		return v.String()
	case bool:
		return strconv.FormatBool(v)
	}
	return string(marshal(v))
}

package jobspecs

import (
	_ "embed" // the table and the example are files
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Status specifies how a block or attribute is handled.
type Status string

// The statuses of a Field.
const (
	Works   Status = "works"  // supported and stored in the state.Job
	Warns   Status = "warn"   // ignored with a warning
	Quiet   Status = "quiet"  // ignored silently in JSON, where programs always include it
	Refused Status = "refuse" // recognized, but an error
)

// Type is the type of a Field.
type Type string

// The types of a Field.
const (
	TypeString   Type = "string"
	TypeNumber   Type = "number" // a whole number
	TypeBool     Type = "bool"
	TypeDuration Type = "duration" // "30s"; JSON also accepts nanoseconds
	TypeMiB      Type = "MiB"      // a whole number of MiB, or a string with a unit
	TypeMHz      Type = "MHz"      // a whole number of MHz, or a string with a unit
	TypeList     Type = "list"     // of strings
	TypeMap      Type = "map"      // of strings; may be written as a block or as an attribute
	TypeObject   Type = "object"   // of any values; may be written as a block or as an attribute
	TypeFree     Type = "free"     // any value
	TypeBlock    Type = "block"    // at most once
	TypeBlocks   Type = "blocks"   // any number of times
	TypeLabelled Type = "labelled" // any number of times, each with a label
)

// Field is a row of the field table. It describes one block or attribute of a job file.
type Field struct {
	Path string // "group.count"; a capitalized last element exists in JSON only
	// Scope lists the blocks that may contain the path's first element: F file, J job, G group, T task, R resources, D
	// device. It is "-" for nested paths.
	Scope    string
	Type     Type
	Required bool
	Min, Max *int64   // range in the type's unit (nanoseconds for durations); nil if unlimited
	Words    []string // allowed values; nil allows any
	Later    []string // values that are recognized but not supported
	LabelKey string   // JSON name of a labelled block's label
	ByLabel  bool     // JSON has an object keyed by label instead of a list
	List     bool     // a block that is a list in JSON
	Default  string   // in job file syntax
	Batch    string   // default for batch jobs, if it differs
	JSON     []string // JSON names, canonical one first; empty if there is no JSON form
	Status   Status
	Note     string // explains an error or warning, or why a value in Later is unsupported
	Meaning  string // one-line description

	nameLen int // length of the path's last element
}

// Name returns the last element of the path.
func (f *Field) Name() string { return f.Path[len(f.Path)-f.nameLen:] }

// JSONOnly reports whether the field cannot be written in HCL.
func (f *Field) JSONOnly() bool { n := f.Name(); return n[0] >= 'A' && n[0] <= 'Z' }

func (f *Field) isBlock() bool {
	return f.Type == TypeBlock || f.Type == TypeBlocks || f.Type == TypeLabelled
}

//go:embed fields.txt
var fieldsText string

// Fields returns the field table in file order. The caller may modify the slice.
//
// The row of an attribute determines the HCL and JSON forms, conversion, units, range, allowed values, the default
// (also for batch jobs), "did you mean" suggestions, the reference page and `drover explain`. A new block is also a
// row, placed before its attributes, and its struct is a field of the enclosing struct. A single block that is allowed
// in both a job and a group, or in both a group and a task, is inherited attribute by attribute. Rules that involve
// several attributes belong in Job.Validate, whose errors name the field and so get a source position. Only constructs
// with several spellings, such as constraints, need code, which normalize.go calls. A setting that Nomad accepts but
// Job.Validate rejects is dropped with a warning in ineffective.go, or translated in container_options.go.
func Fields() []Field {
	var fields []Field
	for _, line := range strings.Split(strings.ReplaceAll(fieldsText, "\n  ", " "), "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		f, err := parseField(line)
		if err != nil { // a bug in fields.txt, which any test detects
			panic(fmt.Sprintf("fields.txt, %.40s: %v", line, err))
		}
		fields = append(fields, f)
	}
	return fields
}

func parseField(line string) (Field, error) {
	cols := strings.Split(line, "|")
	if len(cols) != 7 {
		return Field{}, fmt.Errorf("want 7 columns, have %d", len(cols))
	}
	for i := range cols {
		cols[i] = strings.TrimSpace(cols[i])
	}
	f := Field{Path: cols[0], Scope: cols[1], Meaning: cols[6]}
	f.nameLen = len(f.Path) - strings.LastIndexByte(f.Path, '.') - 1
	f.Default, f.Batch, _ = strings.Cut(cols[3], " ; ")
	status, note, _ := strings.Cut(cols[5], ": ")
	f.Status, f.Note = Status(status), note
	switch cols[4] {
	case "-":
	case "=":
		f.JSON = []string{pascal(f.Name())}
	default:
		f.JSON = strings.Split(cols[4], ",")
	}
	return f, f.parseType(cols[2])
}

// parseType parses a type column such as "number[1..100]!", "string[a b / c]", "labelled(Name)" or "labelled{Name}".
func (f *Field) parseType(s string) error {
	s, f.Required = strings.CutSuffix(s, "!")
	if name, rest, ok := strings.Cut(s, "{"); ok {
		f.Type = Type(name)
		f.LabelKey = strings.TrimSuffix(rest, "}")
		f.ByLabel = true
		return nil
	}
	if name, rest, ok := strings.Cut(s, "("); ok {
		f.Type = Type(name)
		f.LabelKey = strings.TrimSuffix(rest, ")")
		if f.LabelKey == "list" {
			f.List, f.LabelKey = true, ""
		}
		return nil
	}
	name, rest, ok := strings.Cut(s, "[")
	f.Type = Type(name)
	if f.Type == TypeLabelled {
		f.LabelKey = "Name"
	}
	if !ok {
		return nil
	}
	rest = strings.TrimSuffix(rest, "]")
	if f.Type == TypeString {
		allowed, later, _ := strings.Cut(rest, " / ")
		f.Words = strings.Fields(allowed)
		f.Later = strings.Fields(later)
		return nil
	}
	low, high, _ := strings.Cut(rest, "..")
	var err error
	if f.Min, err = parseBound(low); err == nil {
		f.Max, err = parseBound(high)
	}
	return err
}

func parseBound(s string) (*int64, error) {
	if s == "" {
		return nil, nil
	}
	n, err := strconv.ParseInt(s, 10, 64)
	return &n, err
}

// pascal turns kill_timeout into KillTimeout.
func pascal(s string) string {
	var b strings.Builder
	for _, w := range strings.Split(s, "_") {
		if w == "id" || w == "ui" {
			b.WriteString(strings.ToUpper(w))
			continue
		}
		b.WriteString(strings.ToUpper(w[:1]) + w[1:])
	}
	return b.String()
}

// schema describes a block: its table row and what it may contain.
type schema struct {
	Field
	attrs   map[string]*Field     // by HCL name, including JSON-only attributes
	blocks  map[string]*schema    // by HCL name
	members map[string]jsonMember // by JSON name
	names   []string              // names allowed in HCL, sorted

	defaults []attrDefault
	implicit []*schema // blocks that exist even if they are not written, sorted by name
}

// attrDefault holds the converted defaults of an attribute. A value is nil if that type of job has no default.
type attrDefault struct {
	field          *Field
	service, batch any
}

// jsonMember is the block or attribute that a JSON name refers to.
type jsonMember struct {
	block *schema
	attr  *Field
}

// rootSchema returns the schema of the top level of a file.
var rootSchema = sync.OnceValue(buildSchema)

func buildSchema() *schema {
	root := newSchema(Field{Path: "file", nameLen: len("file"), Type: TypeBlock, Status: Works})
	scopes := map[rune]*schema{'F': root}
	byPath := map[string]*schema{}
	for _, f := range Fields() {
		parents := []*schema{}
		i := strings.LastIndexByte(f.Path, '.')
		if i >= 0 {
			parents = append(parents, byPath[f.Path[:i]])
		} else {
			for _, c := range f.Scope {
				parents = append(parents, scopes[c])
			}
		}
		var s *schema
		if f.isBlock() {
			s = newSchema(f)
			byPath[f.Path] = s
			if letter, ok := map[string]rune{"job": 'J', "group": 'G', "task": 'T',
				"resources": 'R', "resources.device": 'D'}[f.Path]; ok {
				scopes[letter] = s
			}
		} else if f.Type == TypeObject {
			byPath[f.Path] = newSchema(f) // the rows below an object only document its keys
		}
		for _, p := range parents {
			p.add(f, s)
		}
	}
	return root
}

func newSchema(f Field) *schema {
	return &schema{Field: f, attrs: map[string]*Field{}, blocks: map[string]*schema{}, members: map[string]jsonMember{}}
}

func (s *schema) add(f Field, block *schema) {
	name, entry := f.Name(), jsonMember{block: block}
	if block != nil {
		s.blocks[name] = block
		s.addImplicit(block)
	} else {
		s.attrs[name], entry.attr = &f, &f
		s.addDefault(&f)
	}
	for _, j := range f.JSON {
		s.members[j] = entry
	}
	if i, known := slices.BinarySearch(s.names, name); !known && (block != nil || !f.JSONOnly()) {
		s.names = slices.Insert(s.names, i, name)
	}
}

func (s *schema) addImplicit(block *schema) {
	if block.Type == TypeBlock && !block.List && block.Status == Works && block.Default != "none" {
		s.implicit = append(s.implicit, block)
		slices.SortFunc(s.implicit, func(a, b *schema) int { return strings.Compare(a.Name(), b.Name()) })
	}
}

func (s *schema) addDefault(f *Field) {
	if f.JSONOnly() || f.Status != Works {
		return
	}
	d := attrDefault{field: f}
	if v, ok := f.defaultValue(false); ok {
		d.service = v
	}
	if v, ok := f.defaultValue(true); ok {
		d.batch = v
	}
	if d.service != nil || d.batch != nil {
		s.defaults = append(s.defaults, d)
	}
}

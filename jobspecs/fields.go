package jobspecs

import (
	_ "embed" // the table and the example are files
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Status says what happens to a name of the job language.
type Status string

// The statuses of a Field.
const (
	Works   Status = "works"  // it reaches the state.Job
	Warns   Status = "warn"   // accepted and ignored, which is said
	Quiet   Status = "quiet"  // accepted and ignored in JSON, where programs write it unasked
	Refused Status = "refuse" // known, and an error
)

// Type is what a Field holds.
type Type string

// The types of a Field.
const (
	TypeString   Type = "string"
	TypeNumber   Type = "number" // a whole number
	TypeBool     Type = "bool"
	TypeDuration Type = "duration" // "30s"; in JSON nanoseconds too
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

// Field is one row of the decode table: one block or attribute of the job language.
type Field struct {
	Path string // "group.count"; a last word with a capital exists in JSON only
	// letters of the blocks that the path's first block may stand in: F file, J job, G group, T task, R resources, D
	// device; "-" elsewhere
	Scope    string
	Type     Type     // what it holds
	Required bool     // whether it must be there
	Min, Max *int64   // bounds of a number, in the type's unit (nanoseconds for durations); nil where there is none
	Words    []string // the only strings that work; nil for any
	Later    []string // strings that are known but refused
	LabelKey string   // JSON name of a labelled block's label
	ByLabel  bool     // a labelled block of which JSON has an object by their labels, not a list
	List     bool     // a block that is a list in JSON
	Default  string   // as a job file would say it
	Batch    string   // Default in batch jobs where it differs
	JSON     []string // names in JSON, the written one first; none when it has no JSON form
	Status   Status
	Note     string // said instead of the usual words of a refusal or a warning, and of Words beside Later
	Meaning  string // one line for people

	last int // length of the path's last word
}

// Name is the last word of the path.
func (f *Field) Name() string { return f.Path[len(f.Path)-f.last:] }

// JSONOnly reports whether the field cannot be written in HCL.
func (f *Field) JSONOnly() bool { n := f.Name(); return n[0] >= 'A' && n[0] <= 'Z' }

func (f *Field) isBlock() bool {
	return f.Type == TypeBlock || f.Type == TypeBlocks || f.Type == TypeLabelled
}

//go:embed fields.txt
var fieldsText string

// Fields returns the decode table in the order of its file. The slice is the caller's.
func Fields() []Field {
	var fields []Field
	for _, line := range strings.Split(strings.ReplaceAll(fieldsText, "\n  ", " "), "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		f, err := parseField(line)
		if err != nil { // a mistake in this package, found by its first test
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
	f.last = len(f.Path) - strings.LastIndexByte(f.Path, '.') - 1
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

// parseType reads "number[1..100]!", "string[a b / c]", "labelled(Name)", "labelled{Name}".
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
		words, later, _ := strings.Cut(rest, " / ")
		f.Words = strings.Fields(words)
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

// schema is one block of the language: its row and what may stand in it.
type schema struct {
	Field
	attrs   map[string]*Field     // by HCL name, JSON-only ones too
	blocks  map[string]*schema    // by HCL name
	members map[string]jsonMember // by JSON name
	names   []string              // that HCL may use in it, sorted
}

// jsonMember is what a name in JSON means: a block or an attribute.
type jsonMember struct {
	block *schema
	attr  *Field
}

// rootSchema returns what may stand at the top of a file.
var rootSchema = sync.OnceValue(buildSchema)

func buildSchema() *schema {
	root := newSchema(Field{Path: "file", last: len("file"), Type: TypeBlock, Status: Works})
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
	name, is := f.Name(), jsonMember{block: block}
	if block != nil {
		s.blocks[name] = block
	} else {
		s.attrs[name], is.attr = &f, &f
	}
	for _, j := range f.JSON {
		s.members[j] = is
	}
	if i, known := slices.BinarySearch(s.names, name); !known && (block != nil || !f.JSONOnly()) {
		s.names = slices.Insert(s.names, i, name)
	}
}

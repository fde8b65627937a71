package kubernetes

import (
	_ "embed" // for fields.txt
	"strings"
	"sync"
)

//go:embed fields.txt
var fieldsText string

// treatment is what the converter does with a field or a kind.
type treatment string

const (
	converted treatment = "converted"
	reported  treatment = "reported"
	refused   treatment = "refused"
	ignored   treatment = "ignored"
)

// kindsSection lists kinds instead of fields.
const kindsSection = "Kinds"

// section holds the rows of one API type.
type section struct {
	name   string
	rows   []*row
	fields map[string]*field
}

// row classifies one or more fields.
type row struct {
	fields       []*field
	treatment    treatment
	text, remedy string
}

type field struct {
	*row
	name     string
	required bool
	// values lists the valid values of a converted field, and otherwise the values that need no report.
	values []string
}

// sections returns the parsed table. Callers must not modify it.
var sections = sync.OnceValue(func() (all []*section) {
	for line := range strings.Lines(strings.ReplaceAll(fieldsText, "\n  ", " ")) {
		switch line = strings.TrimSpace(line); {
		case line == "" || line[0] == '#':
		case line[0] == '[':
			all = append(all, &section{name: strings.Trim(line, "[]"), fields: map[string]*field{}})
		default:
			all[len(all)-1].add(strings.Split(line+"||", "|"))
		}
	}
	return all
})

func (s *section) add(cells []string) {
	r := &row{
		treatment: treatment(strings.TrimSpace(cells[1])),
		text:      strings.TrimSpace(cells[2]), remedy: strings.TrimSpace(cells[3]),
	}
	s.rows = append(s.rows, r)

	for word := range strings.FieldsSeq(cells[0]) {
		name, values, hasValues := strings.Cut(word, "=")
		f := &field{row: r}
		f.name, f.required = strings.CutSuffix(name, "!")
		if hasValues {
			f.values = strings.Split(values, ",")
		}

		r.fields = append(r.fields, f)
		s.fields[f.name] = f
	}
}

// sectionOf returns the section for the struct with the given name, or nil.
func sectionOf(name string) *section {
	for _, s := range sections() {
		if len(s.name) == len(name) && strings.EqualFold(s.name, name) {
			return s
		}
	}
	return nil
}

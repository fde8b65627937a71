package hclgen

import (
	"fmt"
	"strings"
)

// This file reads the tables that say what a converter does with each field of its input, and formats them
// for the reference pages.
//
// A table has sections, which start with a [name], and rows of this form:
//
//	fields | treatment | text | remedy
//
// A field is NAME, NAME! if it is required, or NAME=A,B with a list of values. A line that starts with two spaces
// continues the previous one, and one that starts with # is a comment.

// Treatment is what a converter does with a field.
type Treatment string

// The treatments of fields.
const (
	Converted Treatment = "converted"
	Reported  Treatment = "reported" // omitted with a note
	Refused   Treatment = "refused"  // an error
	Ignored   Treatment = "ignored"  // omitted without a note
)

// Section holds the rows of one type of mapping.
type Section struct {
	Name   string
	Rows   []*Row
	ByName map[string]*Field
}

// Row classifies one or more fields.
type Row struct {
	Fields       []*Field
	Treatment    Treatment
	Text, Remedy string
}

// Field is a key of a mapping.
type Field struct {
	*Row
	Name     string
	Required bool
	// Values lists the supported values of a converted field, and otherwise the values that need no report.
	Values []string
}

// ParseFieldTable reads a table, which must start with a section.
func ParseFieldTable(text string) (all []*Section) {
	for line := range strings.Lines(strings.ReplaceAll(text, "\n  ", " ")) {
		switch line = strings.TrimSpace(line); {
		case line == "" || line[0] == '#':
		case line[0] == '[':
			all = append(all, &Section{Name: strings.Trim(line, "[]"), ByName: map[string]*Field{}})
		default:
			all[len(all)-1].add(strings.Split(line+"||", "|"))
		}
	}
	return all
}

func (s *Section) add(cells []string) {
	r := &Row{
		Treatment: Treatment(strings.TrimSpace(cells[1])),
		Text:      strings.TrimSpace(cells[2]), Remedy: strings.TrimSpace(cells[3]),
	}
	s.Rows = append(s.Rows, r)

	for word := range strings.FieldsSeq(cells[0]) {
		name, values, hasValues := strings.Cut(word, "=")
		f := &Field{Row: r}
		f.Name, f.Required = strings.CutSuffix(name, "!")
		if hasValues {
			f.Values = strings.Split(values, ",")
		}

		r.Fields = append(r.Fields, f)
		s.ByName[f.Name] = f
	}
}

// FieldTableMarkdown returns a heading and a table for each section.
func FieldTableMarkdown(sections []*Section) string {
	var page strings.Builder
	for _, s := range sections {
		fmt.Fprintf(&page, "\n## %s\n\n| Name | Treatment | In Drover |\n|---|---|---|\n", s.Name)
		for _, r := range s.Rows {
			var names []string
			for _, f := range r.Fields {
				names = append(names,
					strings.TrimSuffix(fmt.Sprintf("`%s` (%s)", f.Name, strings.Join(f.Values, ", ")), " ()"))
			}
			fmt.Fprintf(&page, "| %s | %s | %s |\n", strings.Join(names, ", "), r.Treatment,
				strings.TrimSuffix(r.Text+"; "+r.Remedy, "; "))
		}
	}
	return page.String()
}

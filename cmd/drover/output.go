package main

import (
	"encoding/json"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"text/template"
	"time"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/drover-io/drover/internal/nearest"
	"github.com/drover-io/drover/internal/termtext"
)

// output are the flags for the format of a command's result: addFlags defines them, print and printList obey them.
type output struct {
	json     bool
	format   format
	template goTemplate
	example  string // a field for the help of --template; "" means ID
}

// format is the value of --output.
type format string

// What --output may be. The zero value is the table.
const (
	formatTable format = "table"
	formatWide  format = "wide"
	formatJSON  format = "json"
	formatYAML  format = "yaml"
	formatName  format = "name"
)

func formats() []string {
	return []string{string(formatTable), string(formatWide), string(formatJSON), string(formatYAML), string(formatName)}
}

// Set reads the flag's value.
func (f *format) Set(text string) error {
	if !slices.Contains(formats(), text) {
		near := nearest.Name(text, formats())
		if near != "" {
			near = fmt.Sprintf("; did you mean %s?", near)
		}
		return fmt.Errorf("must be one of %s, not %q%s", strings.Join(formats(), ", "), text, near)
	}
	*f = format(text)
	return nil
}

// String is the flag's value.
func (f *format) String() string { return string(*f) }

// Type is the word for the value in help.
func (f *format) Type() string { return "format" }

// goTemplate is the value of --template, parsed with the flags.
type goTemplate struct {
	text string
	t    *template.Template
}

// Set reads a template.
func (g *goTemplate) Set(text string) error {
	t, err := template.New("template").Funcs(template.FuncMap{"json": toJSON, "join": strings.Join}).Parse(text)
	if err != nil {
		return err
	}
	g.text, g.t = text, t
	return nil
}

// String is the template's text.
func (g *goTemplate) String() string { return g.text }

// Type is the word for the value in help.
func (g *goTemplate) Type() string { return "template" }

// addFlags adds -o, --json and -t to a command.
func (s *output) addFlags(cmd *cobra.Command) {
	s.addProgramFlags(cmd)
	cmd.Flags().VarP(&s.format, "output", "o", "output `format`: "+strings.Join(formats(), ", "))
	cmd.MarkFlagsMutuallyExclusive("json", "template", "output")
	completeFlag(cmd, "output", formats())
}

// addProgramFlags adds --json and -t only, for results that are neither a list nor a status.
func (s *output) addProgramFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&s.json, "json", false, "print JSON")
	example := "{{." + orElse(s.example, "ID") + "}}"
	if strings.HasPrefix(s.example, "{{") {
		example = s.example
	}
	cmd.Flags().VarP(&s.template, "template", "t", "print with a Go `template`, such as '"+example+"'")
	cmd.MarkFlagsMutuallyExclusive("json", "template")
}

// given reports whether the output is for scripts.
func (s output) given() bool {
	return s.json || s.template.t != nil || s.format == formatJSON || s.format == formatYAML || s.format == formatName
}

// wide reports whether to show all columns.
func (s output) wide() bool { return s.format == formatWide }

// print writes v as the flags say; people is called for the readable form.
func (s output) print(w io.Writer, v any, people func(io.Writer) error) error {
	return s.printNamed(w, v, "", people)
}

// printNamed is print for a result that -o name prints a name of.
func (s output) printNamed(w io.Writer, v any, name string, people func(io.Writer) error) error {
	switch {
	case s.json || s.format == formatJSON:
		return writeJSON(w, v)
	case s.format == formatYAML:
		return writeYAML(w, v)
	case s.format == formatName && name == "":
		return fmt.Errorf("-o name is not available here; use -o json")
	case s.format == formatName:
		_, err := fmt.Fprintln(w, name)
		return err
	case s.template.t != nil:
		return s.fill(w, v, v)
	}
	if sc, ok := w.(*screen); ok && s.wide() {
		unbounded := *sc
		unbounded.width = 0
		return people(&unbounded)
	}
	return people(w)
}

// fill executes the template on the answer. One that means the fields of an item ('{{.ID}}') and not those of the whole
// answer is executed on each of the items.
func (s output) fill(w io.Writer, answer, items any) error {
	var text strings.Builder
	err := s.template.t.Execute(&text, answer)
	text.WriteByte('\n')
	each := reflect.ValueOf(items)
	if err != nil && each.Kind() == reflect.Slice && strings.HasSuffix(err.Error(), fmt.Sprintf("in type %T", answer)) {
		text.Reset()
		err = nil
		for i := 0; i < each.Len() && err == nil; i++ {
			err = s.template.t.Execute(&text, each.Index(i).Interface())
			text.WriteByte('\n')
		}
	}
	if err != nil {
		return fmt.Errorf("--template: %w; --json shows the available fields", err)
	}
	_, err = io.WriteString(w, text.String())
	return err
}

// list describes how to print a list.
type list[T any] struct {
	items   []T
	answer  any                   // printed by --json; nil means the items
	empty   string                // printed if there are no items
	name    func(T) string        // printed by -o name
	columns []column[T]           // of the table
	below   func(io.Writer) error // prints more below the table
}

// column is one column of a list.
type column[T any] struct {
	head  string
	wide  bool // only shown with -o wide
	spare int  // a narrow terminal leaves out the column with the highest number first, never one with 0
	cell  func(T) string
	at    func(T) int64 // instead of cell: a time in Unix nanoseconds, shown as an age
}

// printList prints a list as the flags say.
func printList[T any](w io.Writer, s output, l list[T]) error {
	answer := l.answer
	if answer == nil {
		answer = l.items
	}
	if s.format == formatName {
		for _, x := range l.items {
			if _, err := fmt.Fprintln(w, l.name(x)); err != nil {
				return err
			}
		}
		return nil
	}
	if s.template.t != nil {
		return s.fill(w, answer, l.items)
	}
	return s.print(w, answer, func(w io.Writer) error {
		if len(l.items) == 0 && l.empty != "" {
			_, err := fmt.Fprintln(w, l.empty)
			return err
		}
		if err := l.table(w, s.wide()); err != nil || l.below == nil {
			return err
		}
		return l.below(w)
	})
}

func (l list[T]) table(w io.Writer, wide bool) error {
	var heads []string
	var spare []int
	for _, c := range l.columns {
		if wide || !c.wide {
			heads = append(heads, c.head)
			spare = append(spare, c.spare)
		}
	}
	var rows [][]string
	now := time.Now()
	for _, x := range l.items {
		row := make([]string, 0, len(heads))
		for _, c := range l.columns {
			switch {
			case c.wide && !wide:
			case c.at != nil:
				row = append(row, age(w, c.at(x), now))
			default:
				row = append(row, c.cell(x))
			}
		}
		rows = append(rows, row)
	}
	if s, ok := w.(*screen); ok && s.width > 0 && !wide {
		heads, rows = leaveOut(heads, rows, spare, s.width)
	}
	return table(w, strings.Join(heads, "|"), rows)
}

func writeJSON(w io.Writer, v any) error {
	if items := reflect.ValueOf(v); items.Kind() == reflect.Slice && items.IsNil() {
		v = []struct{}{} // an empty list, not null
	}
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

// writeYAML writes the same as writeJSON, as YAML.
func writeYAML(w io.Writer, v any) error {
	var text strings.Builder
	if err := writeJSON(&text, v); err != nil {
		return err
	}
	var doc yaml.Node
	if err := yaml.Unmarshal([]byte(termtext.Escape(text.String())), &doc); err != nil { // JSON is YAML
		return fmt.Errorf("convert to YAML: %w", err)
	}
	plainStyle(&doc)
	enc := yaml.NewEncoder(w)
	enc.SetIndent(2)
	if err := enc.Encode(&doc); err != nil {
		return err
	}
	return enc.Close()
}

// plainStyle removes the brackets and quotes of JSON where YAML needs none.
func plainStyle(n *yaml.Node) {
	n.Style = 0
	if n.Tag == "!!str" && slices.Contains([]string{"y", "n", "yes", "no", "on", "off"}, strings.ToLower(n.Value)) {
		n.Style = yaml.DoubleQuotedStyle // older readers take these for true and false
	}
	if strings.ContainsFunc(n.Value, termtext.Unsafe) {
		n.Style = yaml.DoubleQuotedStyle // the only style that has escapes
	}
	if len(n.Content) == 0 && (n.Kind == yaml.MappingNode || n.Kind == yaml.SequenceNode) {
		n.Style = yaml.FlowStyle // {} and []
	}
	for _, c := range n.Content {
		plainStyle(c)
	}
}

func toJSON(v any) (string, error) {
	b, err := json.Marshal(v)
	return string(b), err
}

package cli

import (
	"cmp"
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

	"github.com/drover-io/drover/internal/termtext"
	"github.com/drover-io/drover/internal/wording"
)

// Output holds the flags that select the format of a command's result. AddFlags registers them; Print and PrintList
// apply them.
type Output struct {
	JSON         bool
	Format       Format
	template     goTemplate
	ExampleField string // shown in the help of --template; "" means ID
}

// IsDefault reports whether no flag selects the output, which is then meant for people rather than scripts.
func (s Output) IsDefault() bool { return !s.JSON && s.Format == "" && s.template.t == nil }

// Format is an output format, as selected by -o.
type Format string

// Values of --output. The zero value selects the table.
const (
	formatTable Format = "table"
	formatWide  Format = "wide"
	formatJSON  Format = "json"
	formatYAML  Format = "yaml"
	FormatName  Format = "name"
)

func formats() []string {
	return []string{string(formatTable), string(formatWide), string(formatJSON), string(formatYAML), string(FormatName)}
}

// Set implements pflag.Value.
func (f *Format) Set(text string) error {
	if !slices.Contains(formats(), text) {
		near := wording.Nearest(text, formats())
		if near != "" {
			near = fmt.Sprintf("; did you mean %s?", near)
		}
		return fmt.Errorf("must be one of %s, not %q%s", strings.Join(formats(), ", "), text, near)
	}
	*f = Format(text)
	return nil
}

// String implements pflag.Value.
func (f *Format) String() string { return string(*f) }

// Type implements pflag.Value.
func (f *Format) Type() string { return "format" }

// goTemplate is the value of --template. It is parsed during flag parsing.
type goTemplate struct {
	text string
	t    *template.Template
}

// Set implements pflag.Value.
func (g *goTemplate) Set(text string) error {
	t, err := template.New("template").Funcs(template.FuncMap{"json": toJSON, "join": strings.Join}).Parse(text)
	if err != nil {
		return err
	}
	g.text, g.t = text, t
	return nil
}

// String implements pflag.Value.
func (g *goTemplate) String() string { return g.text }

// Type implements pflag.Value.
func (g *goTemplate) Type() string { return "template" }

// AddFlags adds -o, --json and -t to cmd.
func (s *Output) AddFlags(cmd *cobra.Command) {
	s.AddJSONFlags(cmd)
	cmd.Flags().VarP(&s.Format, "output", "o", "output `format`: "+strings.Join(formats(), ", "))
	cmd.MarkFlagsMutuallyExclusive("json", "template", "output")
	CompleteFlag(cmd, "output", formats())
}

// AddJSONFlags adds only --json and -t, for results that are neither a list nor a status.
func (s *Output) AddJSONFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&s.JSON, "json", false, "print the output as JSON")
	example := "{{." + cmp.Or(s.ExampleField, "ID") + "}}"
	if strings.HasPrefix(s.ExampleField, "{{") {
		example = s.ExampleField
	}
	cmd.Flags().VarP(&s.template, "template", "t", "format the output with a Go `template`, such as '"+example+"'")
	cmd.MarkFlagsMutuallyExclusive("json", "template")
}

// MachineReadable reports whether the flags select a format for scripts.
func (s Output) MachineReadable() bool {
	return s.JSON || s.template.t != nil || s.Format == formatJSON || s.Format == formatYAML || s.Format == FormatName
}

// wide reports whether to show all columns.
func (s Output) wide() bool { return s.Format == formatWide }

// Print writes v in the selected format. It calls the given function for the human-readable format.
func (s Output) Print(w io.Writer, v any, printText func(io.Writer) error) error {
	return s.PrintNamed(w, v, "", printText)
}

// PrintNamed is like Print, but also supports -o name.
func (s Output) PrintNamed(w io.Writer, v any, name string, printText func(io.Writer) error) error {
	switch {
	case keeper(w) != nil:
		return keepValue(keeper(w), w, s, v, printText)
	case s.JSON || s.Format == formatJSON:
		return WriteJSON(w, v)
	case s.Format == formatYAML:
		return writeYAML(w, v)
	case s.Format == FormatName && name == "":
		return fmt.Errorf("this command does not support -o name; use -o json")
	case s.Format == FormatName:
		_, err := fmt.Fprintln(w, name)
		return err
	case s.template.t != nil:
		return s.executeTemplate(w, v, v)
	}
	if sc, ok := w.(*Screen); ok && s.wide() {
		unbounded := *sc
		unbounded.Width = 0
		return printText(&unbounded)
	}
	return printText(w)
}

// executeTemplate executes the template on response. If the template refers to fields of an item, such as '{{.ID}}', it
// is executed on each item instead.
func (s Output) executeTemplate(w io.Writer, response, items any) error {
	var text strings.Builder
	err := s.template.t.Execute(&text, response)
	text.WriteByte('\n')
	list := reflect.ValueOf(items)
	if err != nil && list.Kind() == reflect.Slice && strings.HasSuffix(err.Error(), fmt.Sprintf("in type %T",
		response)) {
		text.Reset()
		err = nil
		for i := 0; i < list.Len() && err == nil; i++ {
			err = s.template.t.Execute(&text, list.Index(i).Interface())
			text.WriteByte('\n')
		}
	}
	if err != nil {
		return fmt.Errorf("--template: %w; --json shows the available fields", err)
	}
	_, err = io.WriteString(w, text.String())
	return err
}

// List describes how to print a list of items.
type List[T any] struct {
	Items    []T
	Response any                   // printed by --json; nil means Items
	Empty    string                // printed if there are no items
	Name     func(T) string        // printed by -o name
	Columns  []Column[T]           // columns of the table
	Footer   func(io.Writer) error // prints additional text below the table
}

// Column is one column of a List.
type Column[T any] struct {
	Header    string
	Title     string // replaces Header on a terminal
	Wide      bool   // only shown with -o wide
	Optional  bool   // only shown if a cell has a value other than "-"
	DropOrder int    // a narrow terminal drops the highest value first; 0 is never dropped
	Cell      func(T) string
	Time      func(T) int64 // replaces Cell with a time in Unix nanoseconds, shown as an age
}

// text returns the cell of an item.
func (c Column[T]) text(w io.Writer, x T, now time.Time) string {
	if c.Time != nil {
		return Age(w, c.Time(x), now)
	}
	return c.Cell(x)
}

// PrintList prints a list in the selected format.
func PrintList[T any](w io.Writer, s Output, l List[T]) error {
	if p := keeper(w); p != nil {
		return keepList(p, w, s, l)
	}

	response := l.Response
	if response == nil {
		response = l.Items
	}
	if s.Format == FormatName {
		for _, x := range l.Items {
			if _, err := fmt.Fprintln(w, l.Name(x)); err != nil {
				return err
			}
		}
		return nil
	}
	if s.template.t != nil {
		return s.executeTemplate(w, response, l.Items)
	}
	return s.Print(w, response, func(w io.Writer) error {
		if len(l.Items) == 0 && l.Empty != "" {
			_, err := fmt.Fprintln(w, l.Empty)
			return err
		}
		if err := l.WriteTable(w, s.wide()); err != nil || l.Footer == nil {
			return err
		}
		return l.Footer(w)
	})
}

// WriteTable prints the list as a table. Wide columns are included only if wide is set.
func (l List[T]) WriteTable(w io.Writer, wide bool) error {
	l.Columns = slices.DeleteFunc(slices.Clone(l.Columns), func(c Column[T]) bool {
		return c.Optional && !slices.ContainsFunc(l.Items, func(x T) bool { return c.Cell(x) != "-" })
	})

	var headers []string
	var dropOrder []int
	for _, c := range l.Columns {
		if wide || !c.Wide {
			headers = append(headers, Header(w, c.Header, c.Title))
			dropOrder = append(dropOrder, c.DropOrder)
		}
	}
	var rows [][]string
	now := time.Now()
	for _, x := range l.Items {
		row := make([]string, 0, len(headers))
		for _, c := range l.Columns {
			if wide || !c.Wide {
				row = append(row, c.text(w, x, now))
			}
		}
		rows = append(rows, row)
	}
	if s, ok := w.(*Screen); ok && s.Width > 0 && !wide {
		headers, rows = dropColumns(headers, rows, dropOrder, s.Width)
	}
	return WriteTable(w, strings.Join(headers, "|"), rows)
}

// WriteJSON writes v as indented JSON.
func WriteJSON(w io.Writer, v any) error {
	if items := reflect.ValueOf(v); items.Kind() == reflect.Slice && items.IsNil() {
		v = []struct{}{} // an empty list, not null
	}
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

// writeYAML writes the same data as WriteJSON in YAML format.
func writeYAML(w io.Writer, v any) error {
	var text strings.Builder
	if err := WriteJSON(&text, v); err != nil {
		return err
	}
	var doc yaml.Node
	if err := yaml.Unmarshal([]byte(termtext.Escape(text.String())), &doc); err != nil { // JSON is valid YAML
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

// plainStyle removes the JSON brackets and quotes that YAML does not need.
func plainStyle(n *yaml.Node) {
	n.Style = 0
	if n.Tag == "!!str" && slices.Contains([]string{"y", "n", "yes", "no", "on", "off"}, strings.ToLower(n.Value)) {
		n.Style = yaml.DoubleQuotedStyle // YAML 1.1 parsers read these as booleans
	}
	if strings.ContainsFunc(n.Value, termtext.Unsafe) {
		n.Style = yaml.DoubleQuotedStyle // the only style that supports escapes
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

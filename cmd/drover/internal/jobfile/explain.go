package jobfile

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs"
)

// fieldView describes a job file field as printed by `explain`.
type fieldView struct {
	Path     string
	In       []string // blocks in which the field is allowed
	Type     string
	Required bool
	Default  string   `json:",omitempty"`
	Batch    string   `json:",omitempty"` // default for batch jobs, if different
	Words    []string `json:",omitempty"`
	JSON     []string `json:",omitempty"`
	Status   string
	Note     string `json:",omitempty"`
	Meaning  string
	Fields   []fieldView `json:",omitempty"` // nested fields of a block
}

// NewExplainCommand returns the `explain` command.
func NewExplainCommand(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Path"}
	cmd := &cobra.Command{
		Use:   "explain <name>",
		Short: "Show the documentation for a job file field",
		Long: `Show the documentation for a block or attribute of the job file: its meaning, type
and default, where it is allowed, and its nested fields. Specify the field by its
full path, such as job.group.update.max_parallel, or by a suffix of the path.`,
		Example:     "  drover explain job\n  drover explain job.group.update\n  drover explain kill_timeout",
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(1, 1),
		RunE: func(_ *cobra.Command, args []string) error {
			found, err := fieldsNamed(args[0])
			if err != nil {
				return err
			}
			return s.PrintNamed(a.Out, found, found[0].Path, func(w io.Writer) error {
				for i, f := range found {
					if i > 0 {
						fmt.Fprintln(w)
					}
					if err := f.write(w); err != nil {
						return err
					}
				}
				return nil
			})
		},
		ValidArgsFunction: completeFields,
	}
	s.AddFlags(cmd)
	return cmd
}

func completeFields(_ *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	var out []string
	for _, f := range jobspecs.Fields() {
		if len(args) == 0 && !f.JSONOnly() {
			out = cli.AppendCompletion(out, word, f.Path, f.Meaning)
		}
	}
	return out, cobra.ShellCompDirectiveNoFileComp
}

// scopeNames returns the block names for the letters in a field's scope.
func scopeNames(scope string) []string {
	names := map[rune]string{'F': "the file", 'J': "job", 'G': "group", 'T': "task"}
	var out []string
	for _, letter := range scope {
		if name := names[letter]; name != "" {
			out = append(out, name)
		}
	}
	return out
}

// fieldsNamed returns the field whose path is query, with or without its enclosing blocks. If no path matches exactly,
// it returns all fields whose path ends in query.
func fieldsNamed(query string) ([]fieldView, error) {
	all := jobspecs.Fields()
	parts := strings.Split(strings.Trim(strings.ToLower(query), "."), ".")
	for i := range parts {
		path := strings.Join(parts[i:], ".")
		at := slices.IndexFunc(all, func(f jobspecs.Field) bool {
			return f.Path == path && !f.JSONOnly() && allowedIn(f, parts[:i], all)
		})
		if at >= 0 {
			return []fieldView{newFieldTree(all, all[at])}, nil
		}
	}
	var out []fieldView
	for _, f := range all {
		if !f.JSONOnly() && strings.HasSuffix("."+f.Path, "."+strings.Join(parts, ".")) {
			out = append(out, newFieldTree(all, f))
		}
	}
	if len(out) > 0 {
		return out, nil
	}
	var known []string
	for _, f := range all {
		if !f.JSONOnly() {
			known = append(known, f.Path, f.Name())
		}
	}
	text := fmt.Sprintf("unknown job file field %q", query)
	suggestion := wording.Nearest(strings.Join(parts, "."), known)
	if suggestion == "" {
		suggestion = wording.Nearest(parts[len(parts)-1], known)
	}
	if suggestion != "" {
		text += fmt.Sprintf("; did you mean %s?", suggestion)
	}
	return nil, fmt.Errorf("%s\n  List the top-level fields with `drover explain job`", text)
}

// allowedIn reports whether a field may be nested in the given blocks. For example, job.group.update is valid but
// job.task.update is not.
func allowedIn(f jobspecs.Field, blocks []string, all []jobspecs.Field) bool {
	if len(blocks) == 0 {
		return true
	}
	first, _, _ := strings.Cut(f.Path, ".")
	for _, top := range all {
		if top.Path == first && !slices.Contains(scopeNames(top.Scope), blocks[len(blocks)-1]) {
			return false
		}
	}
	order := []string{"job", "group", "task"}
	at := -1
	for _, name := range blocks {
		i := slices.Index(order, name)
		if i <= at {
			return false
		}
		at = i
	}
	return true
}

func newFieldTree(all []jobspecs.Field, f jobspecs.Field) fieldView {
	v := newFieldView(f)
	first, rest, nested := strings.Cut(f.Path, ".")
	if nested {
		v.In = []string{first}
		if i := strings.LastIndex(rest, "."); i >= 0 {
			v.In = []string{first + "." + rest[:i]}
		}
	}
	for _, inner := range all {
		if name, ok := strings.CutPrefix(inner.Path, f.Path+"."); ok && !strings.Contains(name, ".") &&
			!inner.JSONOnly() {
			v.Fields = append(v.Fields, newFieldView(inner))
		}
	}
	letter := map[string]string{"job": "J", "group": "G", "task": "T"}[f.Path]
	for _, inner := range all {
		if letter != "" && !strings.Contains(inner.Path, ".") && strings.Contains(inner.Scope, letter) &&
			!inner.JSONOnly() {
			v.Fields = append(v.Fields, newFieldView(inner))
		}
	}
	return v
}

func newFieldView(f jobspecs.Field) fieldView {
	kind := string(f.Type)
	switch {
	case f.Type == jobspecs.TypeBlocks, f.Type == jobspecs.TypeLabelled:
		kind = "block, repeatable"
	case f.Min != nil && f.Max != nil:
		kind = fmt.Sprintf("%s, %d to %d", kind, *f.Min, *f.Max)
	}
	if f.Type == jobspecs.TypeLabelled {
		kind += ", with a label"
	}
	return fieldView{
		Path: f.Path, In: scopeNames(f.Scope), Type: kind, Required: f.Required, Default: f.Default, Batch: f.Batch,
		Words: f.Words,
		JSON:  f.JSON, Status: string(f.Status), Note: f.Note, Meaning: f.Meaning,
	}
}

// details returns the field's type, default, allowed values and support status on one line.
func (f fieldView) details() string {
	parts := []string{f.Type}
	if f.Required {
		parts = append(parts, "required")
	}
	if f.Default != "" {
		parts = append(parts, "default "+f.Default)
	}
	if f.Batch != "" {
		parts = append(parts, "default for batch jobs "+f.Batch)
	}
	if len(f.Words) > 0 {
		parts = append(parts, "one of "+strings.Join(f.Words, " "))
	}
	return strings.Join(append(parts, f.support()...), "; ")
}

// briefDetails is like details, but abbreviates a long list of allowed values to fit in a table row.
func (f fieldView) briefDetails() string {
	if len(f.Words) > 20 {
		f.Words = append(slices.Clone(f.Words[:1]), "…")
	}
	return f.details()
}

// support returns whether the field is ignored or unsupported, followed by its note, if any.
func (f fieldView) support() []string {
	var parts []string
	switch jobspecs.Status(f.Status) {
	case jobspecs.Warns, jobspecs.Quiet:
		parts = append(parts, "accepted but ignored")
	case jobspecs.Refused:
		parts = append(parts, "not supported")
	}
	if f.Note != "" {
		parts = append(parts, f.Note)
	}
	return parts
}

func (f fieldView) write(w io.Writer) error {
	fmt.Fprintln(w, cli.Colorize(w, cli.ColorBold, f.Path))
	fmt.Fprintf(w, "  %s\n", f.Meaning)
	fmt.Fprintf(w, "  %s\n", f.details())
	if len(f.In) > 0 {
		fmt.Fprintf(w, "  allowed in %s\n", cli.Join(f.In))
	}
	if len(f.Fields) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	var rows [][]string
	for _, inner := range f.Fields {
		rows = append(rows, []string{
			"  " + inner.Path[strings.LastIndex(inner.Path, ".")+1:], inner.briefDetails(), inner.Meaning,
		})
	}
	return cli.WriteTable(w, "  Name|What it holds|Meaning", rows)
}

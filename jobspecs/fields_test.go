package jobspecs

import (
	"bytes"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestFieldsAreWellFormed(t *testing.T) {
	types := []Type{TypeString, TypeNumber, TypeBool, TypeDuration, TypeMiB, TypeMHz, TypeList, TypeMap, TypeObject,
		TypeFree, TypeBlock, TypeBlocks, TypeLabelled}
	seen := map[string]bool{}
	for _, f := range Fields() {
		if seen[f.Path] {
			t.Errorf("%s is defined twice", f.Path)
		}
		seen[f.Path] = true
		if !slices.Contains(types, f.Type) {
			t.Errorf("%s has the unknown type %q", f.Path, f.Type)
		}
		if !slices.Contains([]Status{Works, Warns, Quiet, Refused}, f.Status) {
			t.Errorf("%s has the unknown status %q", f.Path, f.Status)
		}
		if f.Meaning == "" {
			t.Errorf("%s has no description", f.Path)
		}
		if i := strings.LastIndexByte(f.Path, '.'); i >= 0 && !seen[f.Path[:i]] {
			t.Errorf("%s is listed before its block", f.Path)
		}
		for _, batch := range []bool{false, true} {
			none := f.Default == "" || f.Default == "the label" || f.Default == "none" || batch && f.Batch == "none"
			if _, ok := f.defaultValue(batch); f.Status == Works && !none && !ok {
				t.Errorf("%s has the invalid default %q", f.Path, f.Default)
			}
		}
	}
}

// TestJSONNames checks that the JSON names within a block are unique.
func TestJSONNames(t *testing.T) {
	var visit func(s *schema)
	visit = func(s *schema) {
		owner := map[string]string{}
		claim := func(f *Field) {
			for _, j := range f.JSON {
				if o, ok := owner[j]; ok {
					t.Errorf("%s: %s and %s are both %s in JSON", s.Path, o, f.Path, j)
				}
				owner[j] = f.Path
			}
		}
		for _, f := range s.attrs {
			claim(f)
		}
		for _, b := range s.blocks {
			claim(&b.Field)
			visit(b)
		}
	}
	visit(rootSchema())
}

// TestFieldsCoverState checks that every field of state.Job and its nested structs has a supported row, and that every
// supported row has a field.
func TestFieldsCoverState(t *testing.T) {
	normalized := []string{"service.check_restart", "scaling.type", "secret", // normalized into other fields
		"service.check.expose", "service.connect.sidecar_service.proxy.expose",
		"service.connect.sidecar_service.proxy.local_service_port",
		"service.connect.native", "service.connect.sidecar_service.proxy.transparent_proxy",
		"group.stop_after_client_disconnect", "group.max_client_disconnect", "group.prevent_reschedule_on_lost"}
	var visit func(s *schema, ty reflect.Type)
	visit = func(s *schema, ty reflect.Type) {
		for ty.Kind() != reflect.Struct {
			ty = ty.Elem()
		}
		byJSONName := map[string]reflect.StructField{}
		for i := range ty.NumField() {
			name := ty.Field(i).Name
			if tag, _, _ := strings.Cut(ty.Field(i).Tag.Get("json"), ","); s.members[name] == (jsonMember{}) &&
				tag != "" {
				name = tag
			}
			byJSONName[name] = ty.Field(i)
			entry := s.members[name]
			if name != s.LabelKey && (entry.attr == nil || entry.attr.Status != Works) &&
				(entry.block == nil || entry.block.Status != Works) {
				t.Errorf("%s.%s has no supported row", ty.Name(), name)
			}
		}
		for name, entry := range s.members {
			field, found := byJSONName[name]
			switch {
			case entry.attr != nil && slices.Contains(normalized, entry.attr.Path):
			case entry.attr != nil && entry.attr.Status == Works && entry.attr.JSON[0] == name && !found:
				t.Errorf("%s works but state.%s has no %s", entry.attr.Path, ty.Name(), name)
			case entry.block == nil || entry.block.Status != Works || entry.block.Path == "task" && s.Path == "job",
				slices.Contains(normalized, entry.block.Path):
			case found:
				visit(entry.block, field.Type)
			case entry.block.JSON[0] == name && !inheritable(&node{schema: entry.block},
				rootSchema().blocks["job"].blocks["group"]):
				t.Errorf("%s works but state.%s has no %s", entry.block.Path, ty.Name(), name)
			}
		}
	}
	visit(rootSchema().blocks["job"], reflect.TypeFor[state.Job]())
}

const docPage = "../docs/reference/job-file.md"

// TestDocPage checks that docs/reference/job-file.md matches the field table. -rewrite regenerates it.
func TestDocPage(t *testing.T) {
	want := docText()
	if *rewrite {
		if err := os.WriteFile(docPage, want, 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	got, err := os.ReadFile(docPage)
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("%s is stale (%v): run go test ./jobspecs -run DocPage -rewrite", docPage, err)
	}
}

func docText() []byte {
	var b bytes.Buffer
	b.WriteString(`# The job file

This page lists every block and attribute, with Nomad's names and defaults. [Job files by example](../jobs/job-files.md) is the introduction;
` + "`drover explain <name>`" + ` prints an entry.

` + "```hcl" + `
`)
	b.Write(bytes.TrimSpace(Example()))
	b.WriteString("\n```\n\n" + docProse)
	for _, section := range []struct {
		title  string
		status Status
	}{{"Supported", Works}, {"Accepted and ignored", Warns}, {"Refused", Refused}} {
		docSection(&b, section.title, section.status)
	}
	b.WriteString("## Functions\n\n")
	b.WriteString(strings.Join(functionNames(), ", ") + ".\n")
	return b.Bytes()
}

const docProse = `- **Where** names the blocks that a block may appear in.
- A **duration** is a string such as ` + "`\"1h30m\"`" + `. MiB and MHz are numbers, or strings with a unit: ` + "`\"1.5GiB\"`, `\"2GHz\"`" + `. A **map**
  is a block or an attribute. ` + "`null`" + ` is the same as omitting the attribute.
- **Input variables** come from the default, the environment (` + "`NOMAD_VAR_name`, then `DROVER_VAR_name`" + `), variable files in order, and the command line;
  later sources take precedence.
- **Interpolated on the node**: ` + "`${attr.…}`, `${node.…}`, `${meta.…}`, `${env[\"…\"]}`, `${NOMAD_…}`, `${DROVER_…}`" + `. Expressions in
  the file cannot depend on their values.
- **Inherited**, attribute by attribute: update and reschedule from the job to its groups, restart from a group to its tasks.
- **JSON**: a file that starts with ` + "`{`" + ` is read as the API's JSON, with the names in the JSON column.
- **Limits**: 1 MiB per file and per job, 64 levels of nesting, 256 operators per expression, 100 groups, 20 tasks per group, 10,000
  allocations per group, 1,000 variables, 1,000 locals, 1,000 blocks per ` + "`dynamic`" + ` block.

`

func docSection(b *bytes.Buffer, title string, status Status) {
	fmt.Fprintf(b, "## %s\n\n", title)
	if status == Works {
		b.WriteString("| Name | Where | Type | Default | JSON | Meaning |\n|---|---|---|---|---|---|\n")
	} else {
		b.WriteString("| Name | Where | Notes |\n|---|---|---|\n")
	}
	for _, f := range Fields() {
		if f.Status != status || f.JSONOnly() {
			continue
		}
		if status == Works {
			fmt.Fprintf(b, "| `%s` | %s | %s | %s | %s | %s |\n", f.Path, docScope(f.Scope), docType(f), docDefault(f),
				strings.Join(f.JSON, ", "), docCell(f.Meaning))
			continue
		}
		reason := f.Meaning
		if f.Note != "" {
			reason = f.Note
		}
		fmt.Fprintf(b, "| `%s` | %s | %s |\n", f.Path, docScope(f.Scope), docCell(reason))
	}
	b.WriteString("\n")
}

func docCell(s string) string { return strings.ReplaceAll(s, "|", "\\|") }

func docScope(s string) string {
	var where []string
	for letter, name := range map[string]string{"F": "file", "J": "job", "G": "group", "T": "task", "R": "resources",
		"D": "device"} {
		if strings.Contains(s, letter) {
			where = append(where, name)
		}
	}
	slices.Sort(where)
	return strings.Join(where, ", ")
}

func docType(f Field) string {
	s := string(f.Type)
	switch {
	case len(f.Words) > 20:
		s += ", a name such as " + f.Words[0]
	case len(f.Words) > 0:
		s += ": " + docCell(strings.Join(f.Words, ", "))
	case f.Min != nil && f.Max != nil:
		s += fmt.Sprintf(", %d to %d", *f.Min, *f.Max)
	case f.Min != nil:
		s += fmt.Sprintf(", at least %d", *f.Min)
	}
	if f.Required {
		s += ", required"
	}
	return s
}

func docDefault(f Field) string {
	if f.Batch != "" {
		return fmt.Sprintf("%s; batch jobs: %s", f.Default, f.Batch)
	}
	return f.Default
}

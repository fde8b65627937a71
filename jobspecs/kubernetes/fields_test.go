package kubernetes

import (
	"flag"
	"os"
	"path"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
)

var rewrite = flag.Bool("rewrite", false, "accept the generated files")

func golden(t *testing.T, file, got string) {
	t.Helper()
	if *rewrite {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	if diff := cmp.Diff(readFile(t, file), got); diff != "" {
		t.Errorf("%s is outdated; run with -rewrite (-want +got):\n%s", file, diff)
	}
}

func readFile(t testing.TB, file string) string {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// The decoder pairs rows and struct fields by their order.
func TestTableMatchesStructs(t *testing.T) {
	visited := map[*hclgen.Section]bool{sectionOf(kindsSection): true}

	var visit func(reflect.Type)
	visit = func(typ reflect.Type) {
		for typ.Kind() == reflect.Pointer || typ.Kind() == reflect.Slice {
			typ = typ.Elem()
		}
		if typ.Kind() != reflect.Struct {
			return
		}

		var got []string
		for f := range typ.Fields() {
			if f.IsExported() {
				got = append(got, strings.ToLower(f.Name))
				visit(f.Type)
			}
		}

		name, _, _ := strings.Cut(typ.Name(), "[")
		visited[sectionOf(name)] = true
		if diff := cmp.Diff(convertedNames(sectionOf(name)), got); diff != "" {
			t.Errorf("%s (-table +struct):\n%s", name, diff)
		}
	}

	for _, decode := range decoders() {
		o := new(object)
		decode(newConverter(Input{}), o)
		visit(reflect.TypeOf(o.value))
	}

	for _, s := range sections() {
		if !visited[s] {
			t.Errorf("no kind uses the section %s", s.Name)
		}
	}
}

func convertedNames(s *hclgen.Section) (names []string) {
	for _, r := range s.Rows {
		for _, f := range r.Fields {
			if r.Treatment == hclgen.Converted {
				name, _, _ := strings.Cut(path.Base(f.Name), "DuringScheduling")
				names = append(names, strings.ToLower(name))
			}
		}
	}
	return names
}

func TestReferencePage(t *testing.T) {
	var page strings.Builder
	page.WriteString(`# Kubernetes fields

<!-- Generated from jobspecs/kubernetes/fields.txt. -->

These tables show what happens to each kind and field of a [manifest](../migrate/kubernetes.md). Any other kind or field
is refused. Sections are named after the types of the Kubernetes API.

| Treatment | Meaning |
|---|---|
| converted | It becomes part of a job or a variable. |
| reported | It is omitted, and a note says so. |
| refused | It is an error, unless you omit it with ` + "`--skip`" + `. |
| ignored | It is omitted without a note. |

The values in parentheses are the supported ones. Neither they nor empty values are reported or refused.
`)

	page.WriteString(hclgen.FieldTableMarkdown(sections()))
	golden(t, "../../docs/reference/kubernetes-fields.md", page.String())
}

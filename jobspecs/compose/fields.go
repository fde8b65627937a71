package compose

import (
	_ "embed" // for fields.txt
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
)

//go:embed fields.txt
var fieldsText string

// projectSection lists the top-level keys.
const projectSection = "Project"

// sections returns the parsed table. Callers must not modify it.
var sections = sync.OnceValue(func() []*hclgen.Section { return hclgen.ParseFieldTable(fieldsText) })

// sectionOf returns the section for the keys below a path, or nil.
func sectionOf(path string) *hclgen.Section {
	for _, s := range sections() {
		if s.Name == path {
			return s
		}
	}
	return nil
}

// keyPath appends a key to the name of a section, or to a position.
func keyPath(parent, key string) string {
	return strings.TrimPrefix(parent+"."+key, projectSection+".")
}

// checkKeys reports or refuses the keys below v that are not converted. at is the position of v, such as
// services.web.ports.
func (c *converter) checkKeys(at string, v reflect.Value, table *hclgen.Section) {
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.Slice:
		for _, element := range v.Seq2() {
			c.checkKeys(at, element, table)
		}

	case reflect.Map:
		names := v.MapKeys()
		slices.SortFunc(names, func(a, b reflect.Value) int { return strings.Compare(a.String(), b.String()) })
		for _, name := range names {
			c.checkKeys(keyPath(at, name.String()), v.MapIndex(name), table)
		}

	case reflect.Struct:
		for _, f := range reflect.VisibleFields(v.Type()) {
			key, _, _ := strings.Cut(f.Tag.Get("yaml"), ",")
			if f.Type == reflect.TypeFor[types.Extensions]() {
				c.checkExtensions(at, v.FieldByIndex(f.Index).Interface().(types.Extensions), table.Name)
			} else if nested := sectionOf(keyPath(table.Name, key)); nested != nil {
				c.checkKeys(keyPath(at, key), v.FieldByIndex(f.Index), nested)
			} else if row := table.ByName[key]; row != nil { // the schema rejects the struct's other fields
				c.checkValue(strings.TrimPrefix(keyPath(at, key), "services."), v.FieldByIndex(f.Index), row)
			}
		}
	}
}

func (c *converter) checkValue(at string, v reflect.Value, f *hclgen.Field) {
	switch {
	case isHarmless(v, f.Values):
	case f.Treatment == hclgen.Refused:
		c.refuse(at, "is not supported: "+f.Text, f.Remedy)
	case f.Treatment == hclgen.Reported:
		c.note(at, "is ignored: "+f.Text)
	case f.Values != nil:
		c.note(at, fmt.Sprintf("%.100q is ignored: %s", v, f.Remedy))
	}
}

// isHarmless reports whether a value is unset, or one of the given values.
func isHarmless(v reflect.Value, values []string) bool {
	if values == nil {
		return hclgen.IsEmpty(v)
	}
	if list, ok := v.Interface().([]string); ok {
		return !slices.ContainsFunc(list, func(element string) bool { return !slices.Contains(values, element) })
	}

	unset := v.IsZero() && v.Kind() != reflect.Bool // the loader sets the flags that default to true
	return unset || slices.Contains(values, fmt.Sprint(reflect.Indirect(v)))
}

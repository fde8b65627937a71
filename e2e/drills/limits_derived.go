package main

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// objectID names the objects that the limits drill writes.
const objectID = "limits"

// wide is a number of list elements just below the limit of a request.
const wide = 65_000

// repeat joins n copies of text with commas. Each has its number in place of #.
func repeat(n int, text string) string {
	all := make([]string, n)
	for i := range all {
		all[i] = strings.ReplaceAll(text, "#", strconv.Itoa(i))
	}
	return strings.Join(all, ",")
}

func text(s string) func() []byte { return func() []byte { return []byte(s) } }

// derivedInputs returns the inputs that follow from a route's entry in the table: junk at and above each limit, and
// for each field of its request a valid body in which that field is as large as possible.
func derivedInputs(rt *api.Route) []input {
	if rt.MaxBody == 0 || rt.Stream {
		return []input{{name: "junk", body: text(strings.Repeat("[", 64<<10))}}
	}

	size, refused := int(rt.MaxBody), http.StatusRequestEntityTooLarge
	nested := func(n int) func() []byte { return text(strings.Repeat(`{"a":`, n) + "1" + strings.Repeat("}", n)) }
	tooWide := text(`{"a":[` + strings.Repeat("{},", size/3-10) + "1]}")
	all := []input{
		{name: "too long", body: text(strings.Repeat(" ", size+1)), status: refused},
		{name: "too deep", body: nested(65), status: refused},
		{name: "deepest", body: nested(64)},
	}
	if size/3 > wide { // a shorter body cannot have too many elements
		all = append(all, input{name: "too wide", body: tooWide, status: refused})
	}
	if rt.Request == nil {
		return all
	}

	unknown := func() []byte { return []byte("{" + repeat(wide, `"a#":1`) + "}") }
	all = append(all, input{name: "unknown fields", body: unknown},
		input{name: "too wide, from Nomad", body: tooWide, nomad: true})
	eachField(rt.Request, nil, rt.Name == "job.register", func(path []string, value func() string) {
		all = append(all, input{name: strings.Join(path, "."), body: func() []byte {
			var valid any
			_ = json.Unmarshal([]byte(cmp.Or(validBodies()[rt.Name], "{}")), &valid) // constants
			data, _ := json.Marshal(replace(valid, path, json.RawMessage(value())))
			return data
		}})
	})
	return all
}

// validBodies returns small bodies that pass validation, for the routes at which an empty one does not.
func validBodies() map[string]string {
	job := `{"Job":` + jobOf(objectID, "", groupOf("g", "", "")) + "}"
	return map[string]string{
		"job.register": job, "job.plan": job, "job.apply": `{"Jobs":[` + job + "]}",
		"acl.policy.put":   `{"Namespaces":[{"Name":"a","Access":"read"}]}`,
		"acl.role.put":     `{"Policies":["viewer"]}`,
		"acl.token.create": `{"Policies":["viewer"]}`,
		"node-pool.put":    `{"Name":"limits"}`,
		"volume.create":    `{"Name":"other"}`,
		"variable.put":     `{"Items":{"a":"b"}}`,
		"room":             `{"MemoryMB":10}`,
	}
}

// eachField calls visit for each string, list and map in t, with a function that returns its largest value. In a path,
// "0" is the first element of a list. Jobs have many fields and one parser, so they are skipped without withJobs.
func eachField(t reflect.Type, path []string, withJobs bool, visit func(path []string, value func() string)) {
	below := func(name string) []string { return slices.Concat(path, []string{name}) }
	switch t.Kind() {
	case reflect.Pointer:
		eachField(t.Elem(), path, withJobs, visit)
	case reflect.String:
		visit(path, func() string { return strconv.Quote(strings.Repeat("a", 500_000)) })
	case reflect.Map:
		visit(path, func() string { return "{" + repeat(wide, `"a#":`+smallest(t.Elem(), "")) + "}" })
	case reflect.Slice:
		visit(path, func() string { return "[" + repeat(wide, smallest(t.Elem(), "a#")) + "]" })
		eachField(t.Elem(), below("0"), withJobs, visit)
	case reflect.Struct:
		if t == reflect.TypeFor[state.Job]() && !withJobs {
			return
		}
		for _, f := range reflect.VisibleFields(t) {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			if f.IsExported() && !f.Anonymous && !slices.Contains(path, f.Name) {
				eachField(f.Type, below(cmp.Or(name, f.Name)), withJobs, visit)
			}
		}
	}
}

// smallest returns a short value of a type. name is the value of a string.
func smallest(t reflect.Type, name string) string {
	switch t.Kind() {
	case reflect.Pointer:
		return smallest(t.Elem(), name)
	case reflect.String:
		return strconv.Quote(name)
	case reflect.Struct, reflect.Map:
		return "{}"
	case reflect.Slice:
		return "[]"
	}
	return "1"
}

// replace returns a decoded document with value at path.
func replace(doc any, path []string, value any) any {
	if len(path) == 0 {
		return value
	}
	if path[0] == "0" {
		list, _ := doc.([]any)
		return []any{replace(append(list, nil)[0], path[1:], value)}
	}

	old, _ := doc.(map[string]any)
	object := map[string]any{}
	maps.Copy(object, old)
	object[path[0]] = replace(old[path[0]], path[1:], value)
	return object
}

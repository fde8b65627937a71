package apiserver

import (
	"bytes"
	"encoding/json"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/openapi"
)

// apiDocument is the OpenAPI document as a client reads it. Tests validate responses against it.
type apiDocument struct {
	doc      any
	compiler *jsonschema.Compiler
	mu       sync.Mutex
}

// loadAPIDocument builds the document once, because every route of the matrix needs it.
var loadAPIDocument = sync.OnceValues(func() (*apiDocument, error) {
	data, err := json.Marshal(OpenAPI(api.Routes(), "test"))
	if err != nil {
		return nil, err
	}
	doc, err := jsonschema.UnmarshalJSON(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	c := jsonschema.NewCompiler()
	return &apiDocument{doc: doc, compiler: c}, c.AddResource("openapi.json", doc)
})

// schema compiles a part of the document.
func (d *apiDocument) schema(pointer ...string) (*jsonschema.Schema, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	at := "openapi.json#"
	for _, part := range pointer {
		at += "/" + url.PathEscape(strings.ReplaceAll(strings.ReplaceAll(part, "~", "~0"), "/", "~1"))
	}
	return d.compiler.Compile(at)
}

// validateResponse returns an error if a route's response does not match the document.
func validateResponse(r *api.Route, media string, data []byte) error {
	d, err := loadAPIDocument()
	if err != nil {
		return err
	}
	schema, err := d.schema("paths", openapi.Path(r.Path), strings.ToLower(r.Method), "responses", "200", "content",
		media, "schema")
	if err != nil {
		return err
	}
	v, err := jsonschema.UnmarshalJSON(bytes.NewReader(data))
	if err != nil {
		return err
	}
	return schema.Validate(v)
}

// lookupJSON returns the value at a path in a JSON document.
func lookupJSON(doc any, path ...string) any {
	for _, p := range path {
		m, _ := doc.(map[string]any)
		doc = m[p]
	}
	return doc
}

// TestOpenAPI validates the document against the official OpenAPI 3.1 schema (in testdata, by the OpenAPI Initiative,
// Apache-2.0), and checks its schemas and references.
func TestOpenAPI(t *testing.T) {
	d, err := loadAPIDocument()
	if err != nil {
		t.Fatal(err)
	}
	official, err := os.Open("testdata/openapi-3.1.schema.json")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = official.Close() }()
	schema, err := jsonschema.UnmarshalJSON(official)
	if err != nil {
		t.Fatal(err)
	}
	c := jsonschema.NewCompiler()
	if err := c.AddResource("official.json", schema); err != nil {
		t.Fatal(err)
	}
	if err := c.MustCompile("official.json").Validate(d.doc); err != nil {
		t.Errorf("the document is not valid OpenAPI 3.1:\n%v", err)
	}
	components, _ := lookupJSON(d.doc, "components", "schemas").(map[string]any)
	for name := range components {
		if _, err := d.schema("components", "schemas", name); err != nil {
			t.Errorf("schema %s: %v", name, err)
		}
	}
	checkRefs(t, d.doc, d.doc)
}

// checkRefs checks that every reference resolves.
func checkRefs(t *testing.T, doc, v any) {
	t.Helper()
	switch v := v.(type) {
	case map[string]any:
		if ref, ok := v["$ref"].(string); ok && lookupJSON(doc, strings.Split(strings.TrimPrefix(ref, "#/"),
			"/")...) == nil {
			t.Errorf("the reference %s does not resolve", ref)
		}
		for _, inner := range v {
			checkRefs(t, doc, inner)
		}
	case []any:
		for _, inner := range v {
			checkRefs(t, doc, inner)
		}
	}
}

func TestOpenAPICoversTheTable(t *testing.T) {
	d, err := loadAPIDocument()
	if err != nil {
		t.Fatal(err)
	}
	ids := map[string]bool{}
	for _, r := range api.Routes() {
		op := lookupJSON(d.doc, "paths", openapi.Path(r.Path), strings.ToLower(r.Method))
		id, _ := lookupJSON(op, "operationId").(string)
		if id == "" || ids[id] {
			t.Errorf("route %s is not described, or its operation ID %q is a duplicate", r.Name, id)
		}
		ids[id] = true
		if openapi.ServedBy()[r.Where] == "" {
			t.Errorf("route %s: describe %q in openapi.ServedBy", r.Name, r.Where)
		}
		if r.Request != nil && lookupJSON(op, "requestBody", "content", "application/json", "schema") == nil {
			t.Errorf("route %s: its body is not described", r.Name)
		}
		success := "200"
		if r.Name == "stack.webhook" {
			success = "202"
		}
		for _, media := range r.Media {
			if lookupJSON(op, "responses", success, "content", media) == nil {
				t.Errorf("route %s: its %s response is not described", r.Name, media)
			}
		}
	}
	paths, _ := lookupJSON(d.doc, "paths").(map[string]any)
	n := 0
	for _, ops := range paths {
		n += len(ops.(map[string]any))
	}
	if n != len(api.Routes()) {
		t.Errorf("%d operations are described, the table has %d routes", n, len(api.Routes()))
	}
}

// TestOpenAPIIsDeterministic checks that map order does not affect the document, whose ETag would otherwise differ
// between agents.
func TestOpenAPIIsDeterministic(t *testing.T) {
	var first []byte
	for range 5 {
		data, err := json.Marshal(OpenAPI(api.Routes(), "1.2.3"))
		if err != nil {
			t.Fatal(err)
		}
		if first != nil && !slices.Equal(first, data) {
			t.Fatal("two generated documents differ")
		}
		first = data
	}
}

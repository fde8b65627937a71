package openapi

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
)

var release = flag.Bool("release", false, "add the current names and fields to "+releasedFile)

// releasedFile has a line for each component of any release: its name, then its fields.
const releasedFile = "testdata/released.txt"

func TestNamesDoNotDependOnOtherTypes(t *testing.T) {
	routes := api.Routes()
	s := newSchemas(routes)
	s.of(errorType())
	for i := range routes {
		operation(&routes[i], s)
	}

	for of, got := range s.names {
		if want := componentName(of); got != want {
			t.Errorf("%v and %v are both named %q; give the newer one a name in componentName", of, s.taken[want], want)
		}
	}
}

func TestReleasedNamesAndFieldsRemain(t *testing.T) {
	current := map[string][]string{}
	for name, schema := range Document(api.Routes(), "")["components"].(object)["schemas"].(object) {
		current[name] = slices.Sorted(maps.Keys(schema.(object)["properties"].(object)))
	}
	released, err := os.ReadFile(releasedFile)
	if err != nil {
		t.Fatal(err)
	}

	for line := range strings.Lines(string(released)) {
		words := strings.Fields(line)
		fields, found := current[words[0]]
		if !found {
			t.Errorf("the released component %s is missing; keep its name in componentName", words[0])
			continue
		}
		for _, field := range words[1:] {
			if !slices.Contains(fields, field) {
				t.Errorf("the released field %s.%s is missing", words[0], field)
			}
		}
	}

	if *release && !t.Failed() {
		var text []byte
		for _, name := range slices.Sorted(maps.Keys(current)) {
			text = fmt.Appendln(text, strings.Join(slices.Insert(current[name], 0, name), " "))
		}
		if err := os.WriteFile(releasedFile, text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

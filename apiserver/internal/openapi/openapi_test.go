package openapi

import (
	"net/netip"
	"reflect"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// TestTextMarshalersAreStrings checks that a type that marshals to text is a string in the document, whatever its Go
// kind.
func TestTextMarshalersAreStrings(t *testing.T) {
	for _, of := range []reflect.Type{reflect.TypeFor[state.Health](), reflect.TypeFor[netip.Prefix]()} {
		if got := newSchemas(nil).of(of)["type"]; got != "string" {
			t.Errorf("%s is %v", of, got)
		}
	}
}

// TestParametersMatchRoutes checks that exactly the query parameters of the route table are described.
func TestParametersMatchRoutes(t *testing.T) {
	described := queryParameters()
	used := map[string]bool{}
	for _, r := range api.Routes() {
		for _, p := range r.Parameters() {
			used[p] = true
			if described[p].doc == "" {
				t.Errorf("route %s: describe parameter %s in queryParameters", r.Name, p)
			}
		}
	}
	for p := range described {
		if !used[p] {
			t.Errorf("parameter %s is described, but no route accepts it", p)
		}
	}
}

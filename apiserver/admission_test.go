package apiserver

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
)

func TestWriteRoutesDeclareTheirAdmission(t *testing.T) {
	var declared []string
	for _, names := range admissions() {
		declared = append(declared, strings.Fields(names)...)
	}

	for _, r := range api.Routes() {
		kind, err := admissionOf(&r)
		if err != nil {
			t.Error(err)
		}
		forTeams := r.Capability.InNamespaces() || r.Capability == api.CapVolumeWrite || r.Capability == api.CapStatus
		if kind == admitOperators && forTeams {
			t.Errorf("route %s is declared for operators, but requires only %s", r.Name, r.Capability)
		}
		if i := slices.Index(declared, r.Name); i >= 0 {
			declared = slices.Delete(declared, i, i+1)
		}
	}
	if len(declared) > 0 {
		t.Errorf("unknown or declared twice: %v", declared)
	}

	if _, err := admissionOf(&api.Route{Name: "new", Method: http.MethodPut}); err == nil {
		t.Error("a new write route needs no declaration")
	}
}

package service

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
)

func TestStrandedAllocationsAreNotCalledReady(t *testing.T) {
	v := serviceView{ServiceListItem: api.ServiceListItem{ServiceName: "web", Allocations: 2, Serving: 2, Stranded: 1}}

	var out strings.Builder
	if err := writeServiceWhy(&out, &v, nil); err != nil {
		t.Fatal(err)
	}
	if got := out.String(); strings.Contains(got, "ready") || !strings.Contains(got, "1 of 2 allocations on disc") {
		t.Errorf("got %q", got)
	}
}

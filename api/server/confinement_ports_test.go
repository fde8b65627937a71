package server

import (
	"slices"
	"testing"

	"github.com/drover-io/drover/internal/health/nodeattr"
	"github.com/drover-io/drover/state"
)

func TestUnprivilegedPortsExcludeEveryCatalog(t *testing.T) {
	nodes := []*state.Node{{}, {Attributes: map[string]string{nodeattr.CatalogPorts: "8501,53"}}}
	want := state.PortRanges{"1024-8499", "8502-8599", "8601-65535"}
	if got := unprivilegedPorts(slices.Values(nodes)); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

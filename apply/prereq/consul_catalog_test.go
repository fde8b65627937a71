package prereq

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestCatalogWarnings(t *testing.T) {
	for _, c := range []struct{ namespace, provider, tags, want string }{
		{"default", "consul", "traefik.enable=true", ""},
		{"default", "consul", "traefik.consulcatalog.connect=true", "no service mesh"},
		{"default", "consul", "traefik.consulCatalog.connect=false", ""},
		{"shop", "consul", "traefik.enable=true", `does not show namespace "shop"`},
		{"shop", "consul", "urlprefix-/shop", `does not show namespace "shop"`},
		{"shop", "consul", "traefik.http.routers.a.tls=true traefik.enable=false", ""},
		{"shop", "consul", "metrics", ""},
		{"shop", "nomad", "traefik.enable=true", ""}, // nothing uses the catalog
	} {
		job := &state.Job{Namespace: c.namespace, TaskGroups: []state.TaskGroup{{
			Services: []state.Service{{Name: "web", Provider: c.provider, Tags: strings.Fields(c.tags)}}}}}
		got := strings.Join(CatalogWarnings(state.NewStore().Snapshot(), job), "\n")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

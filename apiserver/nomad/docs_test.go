package nomad

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var rewrite = flag.Bool("rewrite", false, "update the generated files instead of comparing them")

const routesPage = "../../docs/reference/nomad-routes.md"

// TestRoutesPage checks that the manual lists the routes that the layer supports. -rewrite regenerates the page.
func TestRoutesPage(t *testing.T) {
	want := "# Supported Nomad routes\n\n" +
		"This page is generated from the compatibility layer. [Nomad's tools](../migrate/nomad-tools.md) explains " +
		"how to connect and\nwhat differs. `POST` is the same as `PUT`. Other Nomad routes fail with status 501.\n\n" +
		"| Method | Path | Blocking | Purpose |\n|---|---|---|---|\n"
	supported := translations()
	for _, r := range sortedRoutes() {
		if _, ok := supported[r.Name]; !ok && !r.nomadOnly || r.Doc == "" {
			continue
		}
		blocking := ""
		if r.Blocking {
			blocking = "yes"
		}
		purpose, _, _ := strings.Cut(r.Doc, ";") // the rest describes Drover's own parameters
		path := strings.Replace(r.Path, "{id}/tag", "{id}/versions/{tag}/tag", 1)
		want += fmt.Sprintf("| %s | `%s` | %s | %s |\n", r.Method, path, blocking, purpose)
	}
	if *rewrite {
		if err := os.WriteFile(routesPage, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(routesPage)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(got), want); diff != "" {
		t.Errorf("%s is stale; run the test with -rewrite:\n%s", routesPage, diff)
	}
}

package apply

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs/compose"
)

func TestDatabaseHasNoFallbackUnlessTheClusterGuardsItsData(t *testing.T) {
	const project = `name: shop
services: {db: {image: db, restart: always, volumes: [data:/data]}}
volumes: {data: {}}
`
	for level, want := range map[int]bool{7: true, 8: false} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(api.AccessInfo{Level: level})
		}))
		defer server.Close()
		c, err := api.New(api.Config{Addr: server.URL})
		if err != nil {
			t.Fatal(err)
		}

		a, dir := cli.NewApp(strings.NewReader(""), io.Discard, io.Discard), t.TempDir()
		o := &applyOptions{projectInput: compose.Input{
			Files: []compose.Source{{Name: "compose.yml", Text: []byte(project)}}, Dir: dir, JobDir: dir, Apply: true,
		}}
		if o.project, err = compose.Convert(t.Context(), o.projectInput); err != nil {
			t.Fatal(err)
		}
		f, err := parseProject(a, o.projectInput, o.project)
		if err != nil {
			t.Fatal(err)
		}
		o.projectJob = f.job

		if err := o.adaptProject(t.Context(), a, c, &jobFiles{}); err != nil {
			t.Fatal(err)
		}
		if got := o.projectJob.Group("db").Update.NoFallback; got != want {
			t.Errorf("level %d: NoFallback is %t", level, got)
		}
	}
}

package jobfile

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/network/projectnames"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

const converted = `job "shop" {
  group "web" {
    network { mode = "bridge" }
    service {
      name = "web"
      port = "8080"
      meta = { "drover.network.shop_default" = "web" }
    }
    task "web" {
      driver = "docker"
      config { image = "shop:1" }
    }
  }
}
`

func TestFileOfAProjectIsEdited(t *testing.T) {
	taken := st.Row(&state.ServiceName{Namespace: state.NamespaceDefault, Name: "web", Jobs: []string{"blog"}})
	edit := func(c *st.Cluster) string {
		old := written(t, converted)
		old.Job.Namespace = state.NamespaceDefault
		old.Job, _ = projectnames.Assign(c.Snapshot(), old.Job)

		next := apply(t, old, settings{Port: 9090})
		wantChanges(t, old, next, "port=9090")
		if next.Submission.Source != strings.Replace(converted, "8080", "9090", 1) {
			t.Errorf("the file is\n%s", next.Submission.Source)
		}

		s := next.Job.TaskGroups[0].Services[0]
		return s.Name + " scoped=" + s.Meta[state.MetaScoped]
	}

	st.Check(t, nil, edit, st.Cases[string]{
		"web scoped=true":      {"free name": st.All()},
		"shop-web scoped=true": {"name is taken": taken},
		"web scoped=":          {"not finalized": func(c *st.Cluster) { c.Level = 6 }},
	})
}

package jobfile

import (
	"strings"
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/jobspecs/projectnames"
	"github.com/drover-io/drover/state"
)

const converted = `job "shop" {
  group "web" {
    update { fail_fast = true }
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
	})
}

// A token such as ci may not mount host volumes, which the cluster records in the job but not in its file.
func TestFileOfAConfinedJobIsEdited(t *testing.T) {
	old := apply(t, shop(t), settings{Volume: "/data"})
	old.Job.DenyHostVolumes([]string{"shop-data"})
	if len(old.Job.DeniedHostVolumes()) == 0 {
		t.Fatal("no host volume is denied")
	}

	next := apply(t, old, settings{Image: "shop:2"})
	wantChanges(t, old, next, "image=shop:2")

	want := strings.Replace(old.Submission.Source, "shop:1", "shop:2", 1)
	if next.Submission == nil || next.Submission.Source != want {
		t.Errorf("the file is %+v, with the warnings %q", next.Submission, next.Warnings)
	}
}

package apply

import (
	"errors"
	"testing"

	"github.com/drover-io/drover/api"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

func TestNewProjectBesideDocker(t *testing.T) {
	for _, tc := range []struct {
		name, project, volume string
		allow                 api.Allow
		want                  cause.Code
	}{
		{name: "a new volume", project: "shop", volume: "shop_db", want: cause.OnDocker},
		{name: "with consent", project: "shop", volume: "shop_db", allow: api.Allow{BesideDocker: true}},
		{name: "a volume that was copied", project: "shop", volume: "data"},
		{name: "only read-only files", project: "shop", volume: "shop.copy/html"},
		{name: "another project", project: "sho", volume: "sho_db"},
		{name: "a project that has moved", project: "db", volume: "db_cache"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := st.New(t)
			c.Node("b").Attributes = map[string]string{state.AttrDockerProjects: "db,shop"}

			p := projectWith(volume(tc.volume, false))
			p.Namespace, p.ID = state.NamespaceDefault, tc.project
			p.TaskGroups[0].Volumes["v"] = state.VolumeRequest{Source: tc.volume, Create: true}
			v := Version{Job: p.Job, Record: p.release, Allow: tc.allow}

			_, err := v.ContinueProject(c.Snapshot())
			refused, isRefusal := errors.AsType[*api.Error](err)
			if (err != nil) != (tc.want != "") || (isRefusal && refused.Cause != tc.want) {
				t.Errorf("got %v, want the cause %q", err, tc.want)
			}
		})
	}
}

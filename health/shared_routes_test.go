package health

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestSharedRouteWarning(t *testing.T) {
	warnings := func(c *st.Cluster) int {
		o := newOverview(Input{Snap: c.Snapshot()})
		o.out, o.visible = &state.Overview{}, func(string) bool { return true }
		o.checkSharedRoutes()
		return len(o.out.Warnings)
	}

	job := func(id, stack, service, host string) st.Change {
		return func(c *st.Cluster) {
			j := c.AddJob(id)
			j.Stack = stack
			j.TaskGroups[0].Services = []state.Service{{Name: service, PortLabel: "80",
				Tags: []string{"traefik.enable=true", "traefik.http.routers.web.rule=Host(`" + host + "`)"}}}
		}
	}
	row := func(name string, jobs ...string) st.Change {
		return st.Row(&state.ServiceName{Namespace: state.NamespaceDefault, Name: name, Number: len(name), Jobs: jobs})
	}
	separate, merged := st.All(row("web", "x"), row("y-web", "y")), row("web", "x", "y")

	st.Check(t, job("x", "x", "web", "a.test"), warnings, st.Cases[int]{
		1: {
			"two services": st.All(job("y", "y", "y-web", "a.test"), separate),
			"one service":  st.All(job("y", "y", "web", "a.test"), merged),
		},
		0: {
			"other host":              st.All(job("y", "y", "y-web", "b.test"), separate),
			"one service, other host": st.All(job("y", "y", "web", "b.test"), merged),
			"one stack":               st.All(job("y", "x", "y-web", "a.test"), separate),
		},
	})
}

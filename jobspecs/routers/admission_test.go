package routers

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestFindBypass(t *testing.T) {
	const router = "traefik.http.routers.r."
	staff := Guard{EntryPoint: "web", Setting: Middlewares, Value: "staff@docker"}

	var proxy, app *state.Job
	var submitted []*state.Job
	guard := func(g Guard) st.Change {
		return func(*st.Cluster) { proxy.TaskGroups[0].Services = []state.Service{{Meta: Meta([]Guard{g})}} }
	}
	tags := func(tags ...string) st.Change {
		return func(*st.Cluster) { app.TaskGroups[0].Services = []state.Service{{Name: "app", Tags: tags}} }
	}
	job := func(id string) *state.Job {
		return &state.Job{Namespace: "default", ID: id, TaskGroups: make([]state.TaskGroup, 1)}
	}
	base := st.All(func(c *st.Cluster) {
		proxy, app = c.Job, job("web")
		submitted = []*state.Job{app}
	}, guard(staff), tags(router+"rule=Host(`a`)"))

	// The application runs already, and the project with Traefik follows.
	proxyLast := st.All(func(c *st.Cluster) {
		c.Job.TaskGroups[0].Services = app.TaskGroups[0].Services
		proxy, app = job("proxy"), c.Job
		submitted = []*state.Job{proxy}
	}, guard(staff))
	byName := guard(Guard{EntryPoint: "web", Setting: Middlewares, Value: "staff", NotDefault: true})

	st.Check(t, base, func(c *st.Cluster) bool { return FindBypass(c.Snapshot(), submitted) != nil }, st.Cases[bool]{
		true: {
			"plain router":      nil,
			"default router":    tags("traefik.enable=true"),
			"other middleware":  tags(router + "middlewares=compress"),
			"named entry point": st.All(byName, tags(router+"entrypoints=web")),
			"stopped Traefik":   func(*st.Cluster) { proxy.Stop = true },
			"Traefik follows":   proxyLast,
		},
		false: {
			"same middleware":     tags(router + "middlewares=staff"),
			"other entry point":   tags(router + "entrypoints=websecure"),
			"not the default":     byName,
			"closed router":       tags(router+"priority=1", router+staff.String()),
			"other namespace":     func(*st.Cluster) { app.Namespace = "prod" },
			"no router":           tags("blue"),
			"a tenant's Traefik":  st.All(proxyLast, func(*st.Cluster) { proxy.Namespace = "tenant" }),
			"stopped application": st.All(proxyLast, func(*st.Cluster) { app.Stop = true }),
			"setting removed too": func(*st.Cluster) { submitted = append(submitted, job(proxy.ID)) },
			"bypassed before": func(c *st.Cluster) {
				c.AddJob("web").TaskGroups[0].Services = app.TaskGroups[0].Services
			},
		},
	})
}

package projectnames

import (
	"fmt"
	"strings"
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

// project returns the job shop with some services.
func project(names ...string) *state.Job {
	j := &state.Job{Namespace: state.NamespaceDefault, ID: "shop", TaskGroups: make([]state.TaskGroup, 1)}
	for _, name := range names {
		j.TaskGroups[0].Services = append(j.TaskGroups[0].Services,
			state.Service{Name: name, Meta: map[string]string{state.MetaNetworkPrefix + "shop_default": name}})
	}
	return j
}

func registered(name string, jobs ...string) st.Change {
	return st.Row(&state.ServiceName{Namespace: state.NamespaceDefault, Name: name, Jobs: jobs})
}

func stored(name, scoped string) st.Change {
	return func(c *st.Cluster) {
		meta := map[string]string{state.MetaScoped: scoped}
		c.AddJob("shop").TaskGroups[0].Services = []state.Service{{Name: name, Meta: meta}}
	}
}

func TestAssign(t *testing.T) {
	assign := func(c *st.Cluster) string {
		j, warnings := Assign(c.Snapshot(), project("redis"))
		s := j.TaskGroups[0].Services[0]
		return fmt.Sprintf("%.11s scoped=%s warnings=%d", s.Name, s.Meta[state.MetaScoped], len(warnings))
	}

	taken := registered("redis", "infra")
	st.Check(t, nil, assign, st.Cases[string]{
		"redis scoped=true warnings=0": {
			"free":          st.All(),
			"applied again": st.All(stored("redis", "true"), registered("redis", "infra", "shop")),
			"added again":   registered("redis", "shop"),
		},
		"redis scoped= warnings=0": {
			"earlier release": st.All(stored("redis", ""), registered("redis", "infra", "shop")),
		},
		"shop-redis scoped=true warnings=1":  {"taken": taken},
		"shop-redis scoped=true warnings=0":  {"free again": stored("shop-redis", "true")},
		"shop-redis- scoped=true warnings=1": {"both taken": st.All(taken, registered("shop-redis", "other"))},
	})
}

func TestReferencesFollowAService(t *testing.T) {
	const auth = "traefik.http.middlewares.login.forwardAuth.address=http://"
	j := project("auth", "shop-web", "web")
	g := &j.TaskGroups[0]
	g.Networks = []state.Network{{AllowFrom: []string{"auth", "mail"}}}
	g.Services[0].Tags = []string{auth + "auth:9091/verify", auth + "auth.example.com"}
	before := fmt.Sprint(j.TaskGroups)

	assigned, _ := Assign(st.New(t, registered("auth", "other"), registered("web", "other")).Snapshot(), j)
	g = &assigned.TaskGroups[0]
	want := "[shop-auth mail] [" + auth + "shop-auth:9091/verify " + auth + "auth.example.com]"
	if got := fmt.Sprint(g.Networks[0].AllowFrom, g.Services[0].Tags); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if got := g.Services[2].Name; !strings.HasPrefix(got, "shop-web-") {
		t.Errorf("web is registered as %s, next to shop-web", got)
	}
	if fmt.Sprint(j.TaskGroups) != before {
		t.Error("the argument was modified")
	}
}

func TestOtherJobIsWarnedOfAProjectsName(t *testing.T) {
	c := st.New(t, registered("redis", "shop"))
	c.AddJob("shop").TaskGroups = project("redis").TaskGroups

	j := project("redis")
	j.ID, j.TaskGroups[0].Services[0].Meta = "cache", nil
	if assigned, warnings := Assign(c.Snapshot(), j); assigned != j || len(warnings) != 1 {
		t.Errorf("got %+v and %q, want the same job and one warning", assigned.TaskGroups, warnings)
	}
}

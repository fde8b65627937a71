package state

import (
	"fmt"
	"testing"
)

// projectJob returns a project whose service has a name and additional metadata.
func projectJob(id, service string, meta ...string) *Job {
	j := dockerDNSJob(id, 1)
	s := &group(j).Services[0]
	s.Name, s.Aliases = service, []string{"db", "pg"}
	s.Meta = map[string]string{MetaNetworkPrefix + id + "_default": "db pg"}
	for i := 0; i < len(meta); i += 2 {
		s.Meta[meta[i]] = meta[i+1]
	}
	return j
}

func earlierProjectJob(id, service string) *Job {
	j := projectJob(id, service)
	group(j).Services[0].Meta = nil
	return j
}

func TestContainerNameIsUnique(t *testing.T) {
	h := storeWithPods(t)
	h.job(projectJob("alpha", "db", MetaContainerName, "pg"))
	h.job(projectJob("alpha", "renamed", MetaContainerName, "pg"))

	beta := projectJob("beta", "beta-db", MetaContainerName, "pg")
	h.mustFail(RegisterJob{Job: beta}, ErrConflict)
	h.job(projectJob("beta", "beta-db", MetaContainerName, "other"))
	h.must(StopJob{Namespace: NamespaceDefault, JobID: "alpha"})
	h.mustFail(RegisterJob{Job: beta}, ErrConflict)

	h.must(StopJob{Namespace: NamespaceDefault, JobID: "alpha", Purge: true})
	h.job(beta)
}

func TestEarlierProjectsKeepTheirContainerNames(t *testing.T) {
	h := storeWithPods(t)
	h.job(earlierProjectJob("a", "db"))
	h.job(earlierProjectJob("b", "db"))
	h.mustFail(RegisterJob{Job: projectJob("c", "c-db", MetaContainerName, "pg")}, ErrConflict)

	for _, id := range []string{"a", "b"} {
		h.job(projectJob(id, "db", MetaContainerName, "pg"))
		h.job(projectJob(id, "db", MetaContainerName, "pg", "label", "changed"))
	}
}

func TestProjectsCannotRaceForAServiceName(t *testing.T) {
	h := storeWithPods(t)
	h.job(projectJob("a", "db", MetaScoped, "true"))
	h.mustFail(RegisterJob{Job: projectJob("b", "db", MetaScoped, "true")}, ErrConflict)
}

func TestNodesLearnTheNetworksOfAService(t *testing.T) {
	h := storeWithPods(t)
	var last NetService
	for _, c := range []struct {
		meta []string
		want string
	}{
		{nil, "map[a_default:[db pg]] true"},
		{[]string{MetaScoped, "true"}, "map[a_default:[db pg]] false"},
		{[]string{MetaScoped, "true", MetaNetworkPrefix + "lan", "DB"}, "map[a_default:[db pg] lan:[db]] false"},
	} {
		h.job(projectJob("a", "shop", c.meta...))
		v := h.shopService()
		scope := v.Aliases[0].Scope
		if got := fmt.Sprint(scope.Networks, scope.Legacy); got != c.want || v.Equal(&last) {
			t.Errorf("scope = %s, want %s and a changed digest", got, c.want)
		}
		last = v
	}
}

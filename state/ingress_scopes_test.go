package state

import (
	"fmt"
	"testing"

	"github.com/drover-io/drover/state/entrypoint"
)

func scopedJob(id, entryPoint string, scopes ...string) RegisterJob {
	block := tagBlock("da")
	for _, scope := range scopes {
		block.Tags = append(block.Tags, entrypoint.ScopeTag(entryPoint, scope))
	}
	return RegisterJob{Job: shopJob(id, "v1", block)}
}

var setMainEntryPoint = ConfigureIngress{EntryPoint: &EntryPoint{Name: "main", Ports: []int{80}}}

func TestEntryPointHasOneScope(t *testing.T) {
	h := newTestStore(t).raise()
	h.mustFail(scopedJob("site", "main", "public", "private"), ErrConflict)
	h.must(scopedJob("site", "main", "typo"))
	h.must(scopedJob("site", "main", "public"))
	h.mustFail(scopedJob("admin", "Main", "private"), ErrConflict)

	h.must(setMainEntryPoint)
	h.mustFail(scopedJob("site", "main", "private"), ErrConflict)
	h.must(StopJob{Namespace: "default", JobID: "site"})
	h.mustFail(scopedJob("admin", "main", "private"), ErrConflict)

	h.must(setMainEntryPoint)
	h.must(scopedJob("admin", "main", "private"))
	h.must(scopedJob("wiki", "main", "private"))
	h.mustFail(scopedJob("site", "main", "public"), ErrConflict)
}

func TestScopesAreLimited(t *testing.T) {
	h := newTestStore(t).raise()
	for i := range maxScopes {
		h.must(scopedJob(fmt.Sprint("j", i), fmt.Sprint("e", i), "a"))
	}
	h.must(scopedJob("j0", "renamed", "a"))
	h.mustFail(scopedJob("site", "main", "a"), ErrConflict)

	h.must(setMainEntryPoint)
	h.must(scopedJob("site", "main", "a"))
}

func TestScopesNeedLevel5(t *testing.T) {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: 4})
	h.must(scopedJob("site", "main", "public", "private"))
	if got := h.snap().meta.Scopes; got != nil {
		t.Errorf("got %v, want none", got)
	}
}

func TestRouteWithOutdatedScopeIsClosed(t *testing.T) {
	h := newTestStore(t).raise()
	h.node("n1")
	private := tagBlock("da", "traefik.http.routers.r.rule=Host(`a`)", entrypoint.ScopeTag("main", "private"))
	h.place(h.job(shopJob("admin", "v0", private)), 0, "n1", 20001, 20002)
	if reason := h.snap().IngressRoutes()[0].Route.Closed(); reason != "" {
		t.Errorf("the route is closed: %s", reason)
	}

	h.must(scopedJob("admin", "other", "private"))
	h.must(scopedJob("site", "main", "public"))
	if h.snap().IngressRoutes()[0].Route.Closed() == "" {
		t.Error("the old allocation's route is open")
	}
}

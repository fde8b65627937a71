package apiserver

import (
	"cmp"
	"errors"
	"io"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth"
	"github.com/drover-io/drover/state"
)

// newCall returns a call at an agent, with the caller's permissions if it is a server. request is "ROUTE[ ID][?QUERY]".
func (h *testCluster) newCall(at string, caller Caller, request string) *call {
	h.t.Helper()
	request, query, _ := strings.Cut(request, "?")
	name, id, _ := strings.Cut(request, " ")
	all := api.Routes()
	i := slices.IndexFunc(all, func(r api.Route) bool { return r.Name == name })
	if i < 0 {
		h.t.Fatalf("unknown route %s", name)
	}
	admission, err := admissionOf(&all[i])
	h.check(err)

	c := &call{s: h.agents[at].server, rt: &route{Route: all[i], admission: admission}, ctx: h.t.Context(),
		caller: caller, r: httptest.NewRequest(all[i].Method, "/?"+query, nil), revoke: func(error) {}}
	c.r.SetPathValue("id", id)
	c.query = c.r.URL.Query()
	c.opts.namespace = cmp.Or(c.query.Get("namespace"), api.DefaultNamespace)
	if c.s.b.State != nil {
		c.grant = c.s.grantOf(h.current(), caller)
	}
	return c
}

// callWith returns a call at the leader by a caller with the given policies.
func (h *testCluster) callWith(request string, policies ...*state.ACLPolicy) *call {
	h.t.Helper()
	c := h.newCall("s1", Caller{}, request)
	c.grant = grant{Rights: auth.RightsOf(policies...)}
	return c
}

func granting(namespace string, capabilities ...api.Capability) *state.ACLPolicy {
	rule := state.NamespaceRule{Name: namespace}
	for _, c := range capabilities {
		rule.Capabilities = append(rule.Capabilities, string(c))
	}
	return &state.ACLPolicy{Name: "custom", Namespaces: []state.NamespaceRule{rule}, ExplicitNodeExec: true}
}

// wantAllowed checks that err is nil if want is true, and otherwise that it denies permission.
func wantAllowed(t *testing.T, name string, err error, want bool) {
	t.Helper()
	if want && err != nil || !want && !errors.Is(err, api.ErrForbidden) {
		t.Errorf("%s: got %v, want allowed = %t", name, err, want)
	}
}

func TestWorkerReachesOnlyItsOwnObjects(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		own, other := h.place("web", "c1"), h.place("db", "n1")
		for request, want := range map[string]bool{
			"node.drain c1": true, "node.drain n1": false, "node-pool.delete c1": false,
			"agent.monitor?node_id=c1": true, "agent.monitor?node_id=s1": false, "agent.monitor": false,
			"job.read web": true, "job.read db": false, "job.read web?namespace=other": false, "job.stop web": false,
			"alloc.read " + own.ID: true, "alloc.read " + other.ID: false, "alloc.read web": false,
			"job.stop " + own.ID: false,
		} {
			wantAllowed(t, request, h.newCall("s1", Caller{Speaker: "c1"}, request).checkAccess(h.current()), want)
		}

		c := h.newCall("s1", Caller{Speaker: "c1"}, "node.allocations n1")
		if !c.canSeeAlloc(own) || c.canSeeAlloc(other) {
			t.Error("a worker must see exactly its own allocations")
		}

		// A node chooses its ID, which may be the name of another agent.
		for node, want := range map[string]bool{"c1": true, "name-s1": false} {
			session := h.callWith("agent.monitor?node_id=" + node)
			session.grant.node = node
			wantAllowed(t, "a session of "+node, session.checkAccess(h.current()), want)
		}
	})
}

func TestWildcardRequiresEveryNamespace(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		for namespace, want := range map[string]bool{"shop": true, "bank": false, "*": false} {
			c := h.callWith("job.read web?namespace="+namespace, granting("*", api.CapReadJob), granting("bank"))
			wantAllowed(t, namespace, c.checkAccess(h.current()), want)
		}
	})
}

func TestExecRequiresCapabilitiesInTheTasksNamespace(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		job := testJob("web", 1)
		g := &job.TaskGroups[0]
		g.Tasks = append(g.Tasks, g.Tasks[0])
		g.Tasks[1].Name, g.Tasks[1].Driver = "raw", "raw_exec"
		id := h.placeJob(job, "c1").ID

		exec := granting("default", api.CapAllocExec)
		for name, tt := range map[string]struct {
			route, task string
			policy      *state.ACLPolicy
			want        bool
		}{
			"native process":       {"alloc.exec", "server", exec, false},
			"only reads jobs":      {"alloc.exec", "server", granting("default", api.CapReadJob), false},
			"on the node":          {"alloc.exec", "raw", exec, false},
			"with alloc-node-exec": {"alloc.exec", "raw", granting("*", api.CapAllocExec, api.CapAllocNodeExec), true},
			"shared files":         {"alloc.fs.unpack", "server", exec, false},
		} {
			c := h.callWith(tt.route+" "+id+"?task="+tt.task, tt.policy,
				granting("other", api.CapAllocExec, api.CapAllocNodeExec))
			wantAllowed(t, name, c.checkAccess(h.current()), tt.want)
		}
	})
}

func TestServerWithoutMembersTrustsOnlyItsRoot(t *testing.T) {
	runClusterWith(t, true, func(t *testing.T, h *testCluster) {
		for speaker, want := range map[string]bool{"s1": true, "c1": false, "": false} {
			if got := h.newCall("s1", Caller{Speaker: speaker}, "job.list").grant.All(); got != want {
				t.Errorf("%q has all permissions: %t", speaker, got)
			}
		}
	})
}

func TestWorkerLeavesDecisionsToServers(t *testing.T) {
	for name, tt := range map[string]struct {
		secure         bool
		caller         Caller
		route          string
		local, decides bool
	}{
		"root":                      {true, Caller{Speaker: "c1"}, "alloc.exec", true, true},
		"root, on another node":     {true, Caller{Speaker: "c1"}, "alloc.exec", false, false},
		"root imports an image":     {true, Caller{Speaker: "c1"}, "image.import", true, false},
		"a user":                    {true, Caller{}, "alloc.exec", true, false},
		"a user of an open cluster": {false, Caller{}, "alloc.exec", true, true},
		"a task of an open cluster": {false, Caller{Token: "eyJh.b.c"}, "alloc.exec", true, false},
	} {
		runClusterWith(t, tt.secure, func(t *testing.T, h *testCluster) {
			c := h.newCall("c1", tt.caller, tt.route)
			to, err := c.s.authorize(c, target{local: tt.local, final: true}, attempt{}, 0)
			if err != nil || to.final != tt.decides {
				t.Errorf("%s: got the target %+v, %v", name, to, err)
			}
		})
	}
}

// outdatedLinks describes a server that does not receive the log.
type outdatedLinks struct {
	Links
	substitute      string
	leaderElsewhere bool
	logFailure      error
}

func (l outdatedLinks) Substitute() string    { return l.substitute }
func (l outdatedLinks) LeaderElsewhere() bool { return l.leaderElsewhere }
func (l outdatedLinks) LogFailure() error     { return l.logFailure }
func (outdatedLinks) Isolation() error        { return nil }

func TestOutdatedServerDoesNotTrustItsACLs(t *testing.T) {
	user, worker := Caller{Token: "management"}, Caller{Speaker: "c1"}
	cutOff, behind := outdatedLinks{leaderElsewhere: true}, outdatedLinks{substitute: "s1:4647"}
	diskFull := outdatedLinks{leaderElsewhere: true, logFailure: io.ErrShortWrite}

	for name, tt := range map[string]struct {
		links           outdatedLinks
		silence         time.Duration
		caller          Caller
		request         string
		serves, cancels bool
	}{
		"no quorum":                {outdatedLinks{}, time.Minute, user, "job.list", true, false},
		"no quorum, a variable":    {outdatedLinks{}, time.Minute, user, "variable.read", false, false},
		"no quorum, recovery code": {outdatedLinks{}, time.Minute, user, "operator.recovery-code", false, false},
		"briefly cut off":          {cutOff, time.Second, user, "job.list", true, false},
		"cut off":                  {cutOff, time.Minute, user, "job.list", false, true},
		"cut off, root":            {cutOff, time.Minute, Caller{Speaker: "s2"}, "job.list", true, false},
		"disk full":                {diskFull, 0, user, "job.list", false, true},
		"behind":                   {behind, 0, user, "agent.monitor", false, true},
		"behind, a worker":         {behind, 0, worker, "agent.monitor?node_id=c1", false, true},
	} {
		runSecure(t, func(t *testing.T, h *testCluster) {
			h.lead("")
			h.agents["s2"].loseLeader(tt.silence)
			base := h.agents["s2"].server
			s := &Server{b: base.b, self: base.self}
			s.b.Links = tt.links

			canceled := false
			c := h.newCall("s2", tt.caller, tt.request)
			c.s, c.revoke = s, func(error) { canceled = true }
			s.revocable.add(c, h.current().ACLIndex())
			s.cancelRevoked()

			to, err := s.authorize(c, target{local: true}, attempt{}, 0)
			if serves := err == nil && to.local; serves != tt.serves || canceled != tt.cancels {
				t.Errorf("%s: got the target %+v, %v; an open request is canceled: %t", name, to, err, canceled)
			}
		})
	}
}

func TestRevocationCancelsBlockingQueries(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.place("web", "c1")
		client, result := h.as("s1", "viewer"), make(chan error, 1)
		options := api.QueryOptions{Index: h.current().Index(), Wait: time.Minute}
		go func() { result <- errOf2(client.Jobs(t.Context(), options)) }()

		h.advance(time.Second)
		h.must(state.DeleteACLToken{AccessorID: "viewer"})
		wantAllowed(t, "a revoked token", <-result, false)
	})
}

func TestOperatorCannotChangeACLs(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		c := h.callWith("operator.snapshot.restore", auth.Policy(h.current(), "operator"))
		c.r.ContentLength = 1
		c.r.Header.Set(api.HeaderRecovery, "code")
		wantAllowed(t, "a restore with tokens", restoreSnapshot(c), false)
		wantAllowed(t, "a preview", errOf(c.previewPolicies(h.current(), []state.ACLPolicy{{Name: "p"}})), false)
	})
}

func TestTokenIsNoLoginLink(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		before := h.lastIndex()
		wantAllowed(t, "the exchange", errOf(h.as("s1", "").ExchangeACLToken(t.Context(), "viewer")), false)
		if h.lastIndex() != before {
			t.Error("the request has written to the log")
		}
	})
}

package apiserver

import (
	"errors"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth"
	"github.com/drover-io/drover/state"
)

func (h *testCluster) policies(names ...string) (policies []*state.ACLPolicy) {
	for _, name := range names {
		policies = append(policies, auth.Policy(h.current(), name))
	}
	return policies
}

func TestRefusalNamesTheCommandThatGrantsHostAccess(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		for policy, grant := range map[string]string{
			"developer": "host-access", "deployer": "host-access", "ci": "host-access",
			"deployer@default": "host-access@default",
		} {
			id := strings.ReplaceAll(policy, "@", "-") + "-token"
			token := &state.ACLToken{AccessorID: id, SecretHash: HashSecret(id), Type: state.TokenClient,
				Policies: []string{policy}}
			h.must(state.PutACLToken{Token: token})

			refusal, _ := errors.AsType[*api.Error](h.submit(id, testJob("web", 1)))
			if want := "`drover acl token update " + id + " --policy " + grant + "`"; refusal == nil ||
				!strings.HasSuffix(refusal.Next, want) {
				t.Errorf("%s: got %+v, want %s", policy, refusal, want)
			}

			granted := *token
			granted.Policies = []string{policy, grant}
			h.must(state.PutACLToken{Token: &granted})
			wantAllowed(t, policy+" and "+grant, h.submit(id, testJob("web", 1)), true)
		}
	})
}

func TestPrivilegedTasksNeedHostAccess(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		job := inContainer(testJob("web", 1))
		job.TaskGroups[0].Networks[0].Mode = state.NetworkNone // the node has no pod network
		container, process := h.placeJob(job, "c1"), h.place("chore", "c1")

		const routes = "alloc.exec alloc.fs.cat alloc.fs.pack alloc.fs.unpack alloc.port-forward"
		for route := range strings.FieldsSeq(routes) {
			access := func(a *state.Alloc, policies ...string) error {
				return h.callWith(route+" "+a.ID, h.policies(policies...)...).checkAccess(h.current())
			}
			wantAllowed(t, route+" of a container", access(container, "developer"), true)
			wantAllowed(t, route+" of a process", access(process, "developer"), false)
			wantAllowed(t, route+" with host access", access(process, "developer", "host-access"), true)
		}
	})
}

func TestDispatchCannotRaiseThePriority(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.must(state.RegisterJob{Job: inContainer(testJob("web", 1))})
		for priority, want := range map[int]bool{0: true, 50: true, 51: false} {
			cmd := state.DispatchJob{Namespace: "default", JobID: "web", RunID: "web/1", Priority: priority}
			wantAllowed(t, "dispatch", h.callWith("job.dispatch web", h.policies("developer")...).admit(cmd), want)
		}
	})
}

func TestInputsOfPrivilegedJobsNeedHostAccess(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.volumeNode()
		req := api.VolumeCreateRequest{Name: "scripts", NodeID: "n1"}
		h.check(errOf(h.as("s1", "management").CreateVolume(t.Context(), req, api.WriteOptions{})))

		job := jobWithVolume("default", "scripts", false)
		job.TaskGroups[0].Tasks[0].Templates = []state.Template{{
			EmbeddedTmpl: `{{ nomadVar "app/script" }}`, DestPath: "local/script", ChangeMode: state.ChangeNoop,
		}}
		h.must(state.RegisterJob{Job: job})

		for names, want := range map[string]bool{"developer": false, "developer host-access": true} {
			c := h.callWith("volume.delete scripts", h.policies(strings.Fields(names)...)...)
			wantAllowed(t, names+" writes its variable", c.checkAccessTo("default", "app/script", "write"), want)
			wantAllowed(t, names+" writes another", c.checkAccessTo("default", "web/db", "write"), true)

			e, err := c.writableVolume(h.current())
			wantAllowed(t, names+" changes its volume", err, want)
			wantAllowed(t, names+" exports its volume", c.checkDataAccess(e, false), want)
		}
	})
}

func TestStoredHostAccessPolicyIsNotReplacedByTheBuiltInOne(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.must(state.PutACLPolicy{Policy: &state.ACLPolicy{Name: auth.PolicyHostAccess, Node: state.AccessRead}})

		c := h.callWith("acl.policy.delete " + auth.PolicyHostAccess)
		if err := c.checkPolicyDeletion(h.current()); !errors.Is(err, api.ErrConflict) {
			t.Errorf("while a token has it: got %v", err)
		}
		h.must(state.DeleteACLToken{AccessorID: "developer"})
		h.check(c.checkPolicyDeletion(h.current()))
	})
}

func TestGitSourceGetsHostAccessFromASecondPolicy(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.follow()
		h.must(state.PutNamespace{Namespace: &state.Namespace{Name: "other"}})
		follow := func(policy string) error {
			req := &api.StackFollowRequest{Policy: policy}
			return errOf(h.as("s1", "management").FollowStack(t.Context(), "site", req, api.WriteOptions{}))
		}
		writeValues := func() error {
			c := h.callWith("variable.put", h.policies("developer")...)
			return c.checkAccessTo("default", "stacks/site/env", state.VariableWrite)
		}

		wantAllowed(t, "the values of an unprivileged source", writeValues(), true)
		got := sourceGrantCommand(h.current(), "default", "site", auth.PolicyHostAccess)
		if want := "`drover stack follow --policy developer,host-access site`"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}

		wantCode(t, follow("host-access"), api.CodeInvalid)
		wantCode(t, follow("developer,host-access@other"), api.CodeInvalid)
		h.check(follow("developer,host-access"))
		wantAllowed(t, "the values of a privileged source", writeValues(), false)

		jobs := []state.AppliedJob{{Job: inContainer(testJob("web", 1))}}
		h.must(state.ApplyJobs{Namespace: "default", Stack: "site", Jobs: jobs})
		for id, want := range map[string]bool{"site": false, "web": false, "other": true} {
			c, path := h.callWith("variable.put", h.policies("developer")...), newValuePath(id)
			wantAllowed(t, "writing "+path, c.checkAccessTo("default", path, state.VariableWrite), want)
			wantAllowed(t, "applying "+path, c.checkEnvFileAccess(h.current(), "default", id, path), want)
		}
	})
}

func TestSingleSignOnGetsHostAccessFromItsRule(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		settings := state.SSOSettings{Kind: state.SSOGitHub, URL: "https://issuer.example"}
		rule := state.SSORule{Claims: map[string]string{"repository_id": "7"}, Policies: []string{"ci"}}
		h.must(state.PutSSOIssuer{Name: "forge", Settings: settings})
		h.must(state.AllowSSO{Issuer: "forge", IssuerIndex: h.current().SSOIssuer("forge").CreateIndex, Rule: rule})

		token := &state.ACLToken{SSO: &state.SSOLogin{Issuer: "forge", Rules: []string{rule.Conditions()}}}
		got := tokenGrantCommand(h.current(), token, auth.PolicyHostAccess)
		const want = "`drover sso allow forge --claim repository_id=7 --policy host-access`"
		if !strings.HasPrefix(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

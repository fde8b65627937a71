package apiserver

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/git/stacksource"
	"github.com/drover-io/drover/state"
)

// The cluster is open, so the new leader would allow any request that the former one forwarded.
func TestRunOfASourceIsNeverForwarded(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		_, err := h.client("s1").FollowStack(t.Context(), "site", followRequest(), api.WriteOptions{})
		h.check(err)
		access := &stacksource.Access{Namespace: "default", Name: "site", Token: "token"}
		access.Term, access.SettingsIndex = testTerm, h.current().StackSource("default", "site").SettingsIndex

		var served sync.WaitGroup
		defer served.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		l := h.net.Listen("s1:2")
		served.Go(func() { h.check(h.agents["s1"].server.serveSource(ctx, l, access)) })

		run := h.clientAt("s1:2", api.Config{Token: "token", Retries: -1})
		write := func(path string) error {
			_, err := run.PutVariable(ctx, path, map[string]string{"key": "value"}, nil, api.WriteOptions{})
			return err
		}
		h.check(write("early"))

		h.lead("s2")
		if err := write("late"); !errors.Is(err, api.ErrNoLeader) || h.current().Variable("default", "late") != nil {
			t.Errorf("a write after the change of leader: %v", err)
		}
	})
}

func TestRunOfASourceIsLimitedToItsStackAndPolicy(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.follow()
		access := &stacksource.Access{Namespace: "default", Name: "site"}
		access.Term, access.SettingsIndex = testTerm, h.current().StackSource("default", "site").SettingsIndex
		access.Run.Commit = strings.Repeat("a", 40)

		c := &call{caller: Caller{source: access}, grant: sourceGrant(h.current(), access)}
		if got := c.grant.name(); !strings.HasPrefix(got, "git:site@aaaaaaa with developer") {
			t.Errorf("refusals name the run %q", got)
		}

		for _, cmd := range []state.ApplyJobs{{Namespace: "default", Stack: "other"}, {Namespace: "x", Stack: "site"}} {
			_, err := c.sourceApply(cmd)
			wantCode(t, err, api.CodeInvalid)
		}
	})
}

// A change of the variable starts an apply with the source's policy.
func TestDeployingDoesNotAllowWritingASourcesEnvironment(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.follow()
		ctx, w := t.Context(), api.WriteOptions{}
		path, items := stacksource.EnvPath("site"), map[string]string{"TAG": "2"}

		for _, policy := range []string{state.PolicyCI, "deployer"} {
			h.token(policy)
			c := h.as("s1", policy)
			_, err := c.PutVariable(ctx, path, items, nil, w)
			wantCode(t, err, api.CodeForbidden)
			_, err = c.PatchVariable(ctx, path, api.VariablePatch{Set: items}, nil, w)
			wantCode(t, err, api.CodeForbidden)
			_, err = c.ApplyJobs(ctx, &api.ApplyRequest{Stack: "site", Jobs: []api.ApplyJob{{Job: testJob("db", 1)}},
				Variables: []api.ApplyVariable{{Namespace: "default", Path: path, Items: items}}}, w)
			wantCode(t, err, api.CodeForbidden)

			if _, err := c.StoreEnvFile(ctx, "site", items, w); err != nil {
				t.Errorf("%s cannot store an env file: %v", policy, err)
			}
		}
		if h.current().Variable("default", path) != nil {
			t.Errorf("%s was written", path)
		}
	})
}

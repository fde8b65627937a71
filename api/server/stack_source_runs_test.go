package server

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/stacksource"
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

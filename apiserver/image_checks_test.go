package apiserver

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestWhenTheLeaderQueriesRegistries(t *testing.T) {
	pinned := func(c *statetest.Cluster) {
		c.Job.TaskGroups[0].Tasks[0].Config = map[string]any{"image": "app:1@sha256:" + strings.Repeat("0", 64)}
		c.Add(&state.Namespace{Name: "default"})
	}

	queries := func(c *statetest.Cluster) (queried bool) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		s := &Server{b: Backend{
			State: c.Store(), Now: func() int64 { return c.Now }, Panics: panics.NewRecorder(func(string, ...any) {}),
			ResolveImages: func(context.Context, []api.ImageQuestion) []api.ImageAnswer {
				queried = true
				cancel() // so that nothing is recorded
				return []api.ImageAnswer{{}}
			},
		}}
		_ = s.watchTags(ctx, images.NewCheckSchedule(c.Now-int64(6*time.Hour), c.Now))
		return queried
	}

	statetest.Check(t, pinned, queries, statetest.Cases[bool]{
		true: {"due": nil},
		false: {
			"passive":       statetest.Passive,
			"no pinned tag": func(c *statetest.Cluster) { c.Job.TaskGroups[0].Tasks[0].Config["image"] = "app:1" },
		},
	})
}

func TestReadersCheckANamespaceOnceAMinute(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		var r readerChecks
		if !r.take("a") || r.take("a") || !r.take("b") {
			t.Error("each namespace is not checked exactly once")
		}
		time.Sleep(readerCheckInterval + time.Second)
		if !r.take("a") {
			t.Error("the limit does not end")
		}
	})
}

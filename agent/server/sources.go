package server

import (
	"context"

	"github.com/drover-io/drover/agent/server/internal/gitsync"
	"github.com/drover-io/drover/api"
	apiserver "github.com/drover-io/drover/api/server"
	"github.com/drover-io/drover/internal/gittools"
	"github.com/drover-io/drover/internal/stacksource"
	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/trust"
)

func (t *term) newSources(ctx context.Context) *gitsync.Controller {
	s := t.s
	return gitsync.New(ctx, gitsync.Config{
		Term: t.number, Snapshot: s.store.Snapshot, Now: t.clock.Now, Explain: sched.Explain, Unseal: trust.Open,
		Tools: gittools.FromContext(ctx), DataDir: s.cfg.DataDir, Serve: s.serveSource, Logger: t.log,
		Commit: func(ctx context.Context, cmd state.Command) error {
			_, _, err := s.commit(ctx, cmd)
			return err
		},
	})
}

// Sources returns the API's access to the stacks that follow Git.
func (s *Server) Sources() apiserver.Sources { return serverSources{s} }

type serverSources struct{ s *Server }

// UseAPI receives the API server's function for serving a run. It is called before the server runs.
func (x serverSources) UseAPI(serve stacksource.ServeFunc) { x.s.serveSource = serve }

// Wake implements apiserver.Sources. A new leader polls every source anyway.
func (x serverSources) Wake(namespace, name string) {
	if t := x.s.term.Load(); t != nil {
		t.sources.Wake(namespace, name)
	}
}

// Sync implements apiserver.Sources.
func (x serverSources) Sync(ctx context.Context, namespace, name string) (*state.SourceRun, error) {
	t := x.s.term.Load()
	if t == nil {
		return nil, api.ErrNotLeader
	}
	return t.sources.Sync(ctx, namespace, name)
}

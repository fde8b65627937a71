package server

import (
	"context"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/apply/git/gitleader"
	"github.com/drover-io/drover/apply/git/stacksource"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
)

func (t *term) newSources(ctx context.Context) *gitleader.Controller {
	s := t.s
	return gitleader.New(ctx, gitleader.Config{
		Term: t.number, Snapshot: s.store.Snapshot, Now: t.clock.Now, Explain: sched.Explain, Unseal: trust.Open,
		Tools: gitleader.ToolsFrom(ctx), DataDir: s.cfg.DataDir, Serve: s.serveSource, Logger: t.log,
		Decrypt: decryptVariable, Commit: t.commit,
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

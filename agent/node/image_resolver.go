package node

import (
	"context"
	"errors"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/agent/peers"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/runtime"
)

// resolveTimeout limits tag resolution, so that an unreachable registry does not block job submission.
const resolveTimeout = 5 * time.Second

// ImageResolver resolves image tags to digests.
type ImageResolver struct {
	Peers   *peers.Peers
	Drivers map[string]runtime.Driver // nil if the agent runs no tasks; then only imported images resolve
}

// Resolve returns the current digest of each tag. Imported images are looked up in the cluster, and all others in their
// registries.
func (r ImageResolver) Resolve(ctx context.Context, queries []api.ImageQuestion) []api.ImageAnswer {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	results := make([]api.ImageAnswer, len(queries))
	var g errgroup.Group
	g.SetLimit(8)
	for i, q := range queries {
		g.Go(func() error {
			err := panics.FromContext(ctx).Do(panics.API, func() error {
				results[i] = r.resolveImage(ctx, q)
				return nil
			})
			if err != nil {
				results[i] = api.ImageAnswer{Image: q.Image, Error: err.Error()}
			}
			return nil
		})
	}
	_ = g.Wait() // errors are reported per image
	return results
}

func (r ImageResolver) resolveImage(ctx context.Context, q api.ImageQuestion) api.ImageAnswer {
	out := api.ImageAnswer{Image: q.Image}
	var view *api.ImageView
	err := r.Peers.Each(ctx, func(ctx context.Context, peer *api.Client) error {
		var err error
		view, _, err = peer.Image(ctx, q.Image, api.QueryOptions{})
		return err
	})
	switch {
	case err == nil:
		out.Digest, out.Imported = view.Digest, true
		return out
	case !errors.Is(err, api.ErrNotFound):
		out.Error = err.Error()
		return out
	}
	return r.queryRegistry(ctx, q)
}

// queryRegistry does not send credentials that refer to a task's secrets: registries lock accounts after wrong logins.
func (r ImageResolver) queryRegistry(ctx context.Context, q api.ImageQuestion) api.ImageAnswer {
	interpolated := false
	for _, value := range q.Auth {
		text, _ := value.(string)
		interpolated = interpolated || strings.Contains(text, "${secret.")
	}

	var err error
	out := api.ImageAnswer{Image: q.Image, Error: "this agent has no driver that can query the image's registry"}
	for _, d := range r.Drivers {
		resolver, ok := d.(runtime.ImageResolver)
		if !ok {
			continue
		}
		config := map[string]any{"image": q.Image}
		if len(q.Auth) > 0 && !interpolated {
			config["auth"] = []any{q.Auth}
		}
		out.Error = ""
		if out.Digest, err = resolver.ResolveImage(ctx, config); err != nil {
			out.Error = err.Error()
		}
	}

	if err != nil && interpolated {
		out.Error = "its credentials are in a secret, which only the task's node reads; without them: " + out.Error
	}
	return out
}

package node

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/agent/peers"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/runtime"
)

// resolveTimeout bounds the question what tags mean: a registry that is away must not hold up a job.
const resolveTimeout = 5 * time.Second

// ImageResolver finds out what the tags of images mean.
type ImageResolver struct {
	Peers   *peers.Peers
	Drivers map[string]runtime.Driver // nil where nothing runs: then only the cluster's own images are known
}

// Resolve says what tags mean now: by the cluster's word for imported images, by their registries' for the others.
func (r ImageResolver) Resolve(ctx context.Context, questions []api.ImageQuestion) []api.ImageAnswer {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	answers := make([]api.ImageAnswer, len(questions))
	var g errgroup.Group
	g.SetLimit(8)
	for i, q := range questions {
		g.Go(func() error {
			err := panics.FromContext(ctx).Do(panics.API, func() error {
				answers[i] = r.one(ctx, q)
				return nil
			})
			if err != nil {
				answers[i] = api.ImageAnswer{Image: q.Image, Error: err.Error()}
			}
			return nil
		})
	}
	_ = g.Wait() // each answer has its own error
	return answers
}

func (r ImageResolver) one(ctx context.Context, q api.ImageQuestion) api.ImageAnswer {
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
	out.Error = "this agent has no driver that could ask its registry"
	for _, d := range r.Drivers {
		resolver, ok := d.(runtime.ImageResolver)
		if !ok {
			continue
		}
		config := map[string]any{"image": q.Image}
		if len(q.Auth) > 0 {
			config["auth"] = []any{q.Auth}
		}
		out.Error = ""
		if out.Digest, err = resolver.ResolveImage(ctx, config); err != nil {
			out.Error = err.Error()
		}
	}
	return out
}

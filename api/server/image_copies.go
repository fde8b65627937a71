package server

import (
	"context"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/acl"
	"github.com/drover-io/drover/api/server/internal/pinning"
	"github.com/drover-io/drover/internal/imageshare"
	"github.com/drover-io/drover/internal/task/templates"
	"github.com/drover-io/drover/state"
)

// imageDirectory is an optional extension of ImageProtocol.
type imageDirectory interface {
	ReportImageCopies(*imageshare.CopyReport, imageshare.TagResolver) (*imageshare.CopyOrders, error)
	ImageSources(*imageshare.SourceQuery) (*imageshare.ImageSources, error)
}

func reportImageCopies(c *call, req *imageshare.CopyReport) (*imageshare.CopyOrders, error) {
	dir, ok := c.s.b.ImageNodes.(imageDirectory)
	if !ok {
		return nil, api.NewError(api.CodeUnavailable, "use a server", "this agent does not track pulled images")
	}
	if max(len(req.Copies), len(req.Failed)) > imageshare.MaxCopies {
		return nil, api.NewError(api.CodeTooLarge, "", "the report has more than %d images", imageshare.MaxCopies)
	}
	return dir.ReportImageCopies(req, c.s.resolveTag)
}

func imageSources(c *call, req *imageshare.SourceQuery) (*imageshare.ImageSources, error) {
	dir, ok := c.s.b.ImageNodes.(imageDirectory)
	if !ok {
		return nil, api.NewError(api.CodeUnavailable, "use a server", "this agent does not track pulled images")
	}
	return dir.ImageSources(req)
}

// resolveTag implements imageshare.TagResolver.
func (s *Server) resolveTag(ctx context.Context, tag imageshare.TaskImage) imageshare.TagAnswer {
	own := &call{s: s, grant: grant{Rights: acl.Of()}} // only the namespace restricts it
	ctx, cancel := context.WithTimeout(own.confineDownloads(ctx, tag.Job.Namespace), pinTimeout)
	defer cancel()

	snap := s.b.State.Snapshot()
	resolver := pinning.Resolver{
		Snapshot: snap, Login: s.usableLogin,
		Variable: func(namespace, path string) map[string]string {
			if v := snap.Variable(namespace, path); v != nil {
				if plain, err := s.decryptVariable(snap, v); err == nil { // drover health reports the others
					return plain.Items
				}
			}
			return nil
		},
		Query: func(ctx context.Context, _ *state.Job, _ *state.TaskGroup, q api.ImageQuestion) api.ImageAnswer {
			return s.queryRegistry(ctx, q)
		},
		Render: func(j *state.Job, t templates.Template, read templates.Read) (templates.Rendered, error) {
			if s.b.Render == nil {
				return t.Render(ctx, read)
			}
			return s.b.Render(ctx, templates.Owner{Namespace: j.Namespace, Job: j.ID}, t, read)
		},
	}
	return resolver.Resolve(ctx, tag)
}

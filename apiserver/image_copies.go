package apiserver

import (
	"context"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/runtime/netguard"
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

	orders, err := dir.ReportImageCopies(req, c.s.resolveTag)
	if err == nil {
		orders.First = c.s.authorizeFirstCopies(c.ctx, orders.First)
	}
	return orders, err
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
	ctx, cancel := context.WithTimeout(s.ownCall(ctx).confineDownloads(ctx, tag.Job.Namespace), pinTimeout)
	defer cancel()

	resolver := s.ownResolver(ctx, s.b.State.Snapshot())
	resolver.Query = func(ctx context.Context, _ *state.Job, _ *state.TaskGroup, q api.ImageQuestion) api.ImageAnswer {
		return s.queryRegistry(ctx, q)
	}
	return resolver.Resolve(ctx, tag)
}

// authorizeFirstCopies adds the credentials and the restrictions of their tasks to orders.
func (s *Server) authorizeFirstCopies(ctx context.Context, orders []imageshare.FirstCopy) (out []imageshare.FirstCopy) {
	for _, o := range orders {
		if !s.ownResolver(ctx, s.b.State.Snapshot()).Authorize(&o) {
			continue
		}

		guard := netguard.FromContext(s.ownCall(ctx).confineDownloads(ctx, o.Namespace))
		limits := nodeRegistryRequest(api.ImageQuestion{Image: o.Use.Name}, guard)
		o.Confined, o.ProtectedPorts = limits.Confined, limits.ProtectedPorts
		o.Pods, o.Nodes = limits.Pods, limits.Nodes
		out = append(out, o)
	}
	return out
}

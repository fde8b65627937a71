package server

import (
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/imageshare"
)

// imageDirectory is an optional extension of ImageProtocol.
type imageDirectory interface {
	ReportImageCopies(*imageshare.CopyReport) (*imageshare.CopyOrders, error)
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
	return dir.ReportImageCopies(req)
}

func imageSources(c *call, req *imageshare.SourceQuery) (*imageshare.ImageSources, error) {
	dir, ok := c.s.b.ImageNodes.(imageDirectory)
	if !ok {
		return nil, api.NewError(api.CodeUnavailable, "use a server", "this agent does not track pulled images")
	}
	return dir.ImageSources(req)
}

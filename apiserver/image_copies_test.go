package apiserver

import (
	"github.com/drover-io/drover/api/imageshare"
)

func (imagesFake) ReportImageCopies(*imageshare.CopyReport, imageshare.TagResolver) (*imageshare.CopyOrders, error) {
	return &imageshare.CopyOrders{}, nil
}

func (imagesFake) ImageSources(*imageshare.SourceQuery) (*imageshare.ImageSources, error) {
	return &imageshare.ImageSources{}, nil
}

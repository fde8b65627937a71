package server

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/imageshare"
	"github.com/drover-io/drover/state"
)

func (imagesFake) ReportImageCopies(*imageshare.CopyReport) (*imageshare.CopyOrders, error) {
	return &imageshare.CopyOrders{}, nil
}

func (imagesFake) ImageSources(*imageshare.SourceQuery) (*imageshare.ImageSources, error) {
	return &imageshare.ImageSources{}, nil
}

func TestImageMatcher(t *testing.T) {
	img := &state.Image{Digest: testDigest(), Names: []string{"docker.io/library/app:1"}}
	for image, want := range map[string]bool{
		"app:1": true, "docker://app:1": true, "old:2@" + img.Digest: true, img.Digest: true,
		"app:${meta.v}": true, "docker.io/app:${meta.v}": true, "${meta.image}": true, "old@${meta.digest}": true,
		"": false, "app:2": false, "web:${meta.v}": false, "app:1@sha256:" + strings.Repeat("0", 64): false,
	} {
		if got := imageMatcher(image)(img); got != want {
			t.Errorf("%q: got %t, want %t", image, got, want)
		}
	}
}

package main

import (
	"context"
	"os"
	"path/filepath"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/image"
)

func (c *cluster) Path(node int, name string) string { return c.bed.Nodes[node].Path(name) }

func (c *cluster) FreeBytes(node int) (int64, error) { return c.bed.Nodes[node].FreeBytes() }

// ImportLinkedImage imports an image whose /alloc resolves to /var until /local is mounted.
func (c *cluster) ImportLinkedImage(ctx context.Context, name string) error {
	links := map[string]string{"/alloc": "/local/l", "/local/l": "/var"}
	img, err := image.Build(c.workload, image.Config{Links: links})
	if err != nil {
		return err
	}
	path := filepath.Join(c.bed.Dir, "linked.tar")
	if err := image.WriteTar(img, path, name); err != nil {
		return err
	}

	archive, err := os.Open(path)
	if err != nil {
		return err
	}
	defer archive.Close()
	_, err = c.API(0).ImportImage(ctx, api.ImageImportRequest{}, archive, -1)
	return err
}

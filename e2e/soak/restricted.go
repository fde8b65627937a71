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

// writeWorkloadImage writes an image in which the workload is also the shell, and returns its path.
func writeWorkloadImage(program, dir string) (string, error) {
	img, err := image.Build(program, image.Config{Links: map[string]string{"/bin/sh": filepath.Base(program)}})
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "workload.tar")
	return path, image.WriteTar(img, path, "example.test/workload:1")
}

// ImportLinkedImage imports an image whose /alloc resolves to /var until /local is mounted.
func (c *cluster) ImportLinkedImage(ctx context.Context, name string) error {
	links := map[string]string{"/alloc": "/local/l", "/local/l": "/var"}
	return c.importImage(ctx, name, image.Config{Links: links})
}

func (c *cluster) ImportVolumeImage(ctx context.Context, name, volume string) error {
	shell := map[string]string{"/bin/sh": filepath.Base(c.workload)}
	return c.importImage(ctx, name, image.Config{Links: shell, Volumes: []string{volume}})
}

// importImage imports an image of the workload.
func (c *cluster) importImage(ctx context.Context, name string, config image.Config) error {
	img, err := image.Build(c.workload, config)
	if err != nil {
		return err
	}
	path := filepath.Join(c.bed.Dir, "imported.tar")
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

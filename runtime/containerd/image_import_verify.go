package containerd

import (
	"context"
	"errors"
	"fmt"

	"github.com/containerd/containerd/v2/client"
	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/platforms"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

// labelLayersVerified marks an image from an archive whose layers this node has compared with its config. Version 0.5.0
// accepted archives whose config names the layers of another tenant's image.
const labelLayersVerified = "drover.layers-verified"

func isUnverifiedImport(img client.Image) bool {
	return img.Labels()[labelImported] != "" && img.Labels()[labelLayersVerified] == ""
}

// verifyImport verifies an image that another node or an earlier version has imported, before its first use. A mismatch
// is a runtime.ErrBadImage. It may be due to the disk, so the next use fetches the image again.
func (d *Driver) verifyImport(ctx context.Context, s *session, img client.Image) error {
	if !isUnverifiedImport(img) {
		return nil
	}

	_, err := d.fetchShared(ctx, "verify "+img.Name(), func(ctx context.Context) (client.Image, error) {
		return img, verifyLayers(ctx, img)
	})

	id := img.Target().Digest.String()
	if errors.Is(err, runtime.ErrBadImage) {
		d.invalidateComplete(id)
		return errors.Join(fmt.Errorf("verify image %s: %w", id, err), s.flagImage(ctx, img.Name(), labelDamaged, true))
	}
	if err != nil {
		return images.WrapDaemonError(err, "verify image %s", id)
	}

	d.markLayersVerified(ctx, s, img.Name())
	return nil
}

func verifyLayers(ctx context.Context, img client.Image) error {
	manifest, err := c8dimages.Manifest(ctx, img.ContentStore(), img.Target(), platforms.Default())
	if err != nil {
		return err
	}
	return images.VerifyStored(ctx, img.ContentStore(), manifest)
}

// markLayersVerified only logs errors, because an unmarked image is verified again.
func (d *Driver) markLayersVerified(ctx context.Context, s *session, name string) {
	if err := s.flagImage(ctx, name, labelLayersVerified, true); err != nil {
		d.log.Warn("cannot record that an image is verified", "image", name, "error", err)
	}
}

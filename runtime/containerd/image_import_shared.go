package containerd

import (
	"context"
	"io"

	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
	"github.com/drover-io/drover/state"
)

var _ imageimport.Store = (*Driver)(nil)

// ImportShared implements imageimport.Store.
func (d *Driver) ImportShared(ctx context.Context, archive io.Reader, name string,
	rules *imageimport.Rules) ([]state.Image, error) {
	return d.importImage(ctx, archive, name, rules)
}

// ImportedBlobs implements imageimport.Store.
func (d *Driver) ImportedBlobs(ctx context.Context) (map[string]imageimport.Blobs, error) {
	held, err := d.HeldImages(ctx)
	if err != nil {
		return nil, err
	}

	d.imported.mu.Lock()
	defer d.imported.mu.Unlock()
	byImage := map[string]imageimport.Blobs{}
	for _, img := range held {
		if complete, ok := d.imported.complete[img.Digest]; ok {
			byImage[img.Digest] = images.BlobsOf(complete.blobs)
		}
	}
	return byImage, nil
}

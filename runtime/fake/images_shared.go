package fake

import (
	"context"
	"io"
	"strings"

	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/state"
)

var _ imageimport.Store = (*Driver)(nil)

// ImportedBlobs returns no blobs, so simulated images share no layers.
func (d *Driver) ImportedBlobs(context.Context) (map[string]imageimport.Blobs, error) {
	return nil, nil
}

// ImportShared appends the owner to the archive, and imports it if the rules admit it.
func (d *Driver) ImportShared(
	ctx context.Context, archive io.Reader, name string, rules *imageimport.Rules,
) ([]state.Image, error) {
	found, err := d.ImportImage(ctx, io.MultiReader(archive, strings.NewReader(rules.Owner)), name)
	if err != nil {
		return nil, err
	}

	img := &found[0]
	img.Source = rules.Source
	if err := rules.Admit(img, imageimport.Blobs{img.Digest: img.Size}); err != nil {
		_ = d.DropImage(ctx, img.Digest) // it only deletes from a map
		return nil, err
	}
	return found, nil
}

package imagenode

import (
	"context"
	"fmt"
	"io"
)

// restoredName satisfies the store, which imports no image without a name. The cluster's record replaces it.
const restoredName = "drover.local/restored"

// Restore stores an image that the cluster knows, and reports this node as a holder. No name changes.
func (m *Manager) Restore(ctx context.Context, digest string, archive io.Reader) error {
	m.addImports(1)
	defer m.addImports(-1)
	found, err := m.store.ImportImage(ctx, archive, restoredName)
	if err != nil {
		return err
	}
	if got := found[0].Digest; got != digest {
		return fmt.Errorf("the archive has the image %s instead of %s", got, digest)
	}

	img, err := m.FindImage(ctx, "", digest)
	if err != nil {
		return err
	}
	if img == nil { // a user has removed it meanwhile
		return m.store.DropImage(ctx, digest)
	}
	if err := m.store.NoteImage(ctx, img.Image); err != nil {
		return err
	}
	return m.report(ctx)
}

package backupnode

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"os"

	"github.com/drover-io/drover/volumes"
)

// checkEmpty returns volumes.ErrNotEmpty unless a pool volume is known to have no files. It reads a clone, which leaves
// the volume unchanged.
func (m *Manager) checkEmpty(ctx context.Context, id string) error {
	handle := exportHandle + rand.Text()
	defer m.unmountExport(context.WithoutCancel(ctx), id, handle)

	root, err := m.Pools.Pool().MountSnapshot(ctx, id, "", handle)
	if err != nil { // an import also replaces a damaged volume
		return errors.Join(volumes.ErrNotEmpty, err)
	}
	dir, err := os.Open(root)
	if err != nil {
		return errors.Join(volumes.ErrNotEmpty, err)
	}
	defer dir.Close() // read-only

	if _, err := dir.Readdirnames(1); !errors.Is(err, io.EOF) {
		return volumes.ErrNotEmpty
	}
	return nil
}

package shares

import (
	"context"
	"sync"

	"github.com/drover-io/drover/state/netshare"
)

// Simulated is the Mounter of a simulated node, whose tasks have no files. It only keeps a mount table.
type Simulated struct{ mounts sync.Map }

// Mount implements Mounter.
func (s *Simulated) Mount(_ context.Context, _ netshare.Share, dir string) error {
	s.mounts.Store(dir, true)
	return nil
}

// Probe implements Mounter.
func (*Simulated) Probe(context.Context, string) error { return nil }

// Sync implements Mounter.
func (*Simulated) Sync(context.Context, string) error { return nil }

// Unmount implements Mounter.
func (s *Simulated) Unmount(_ context.Context, dir string) error {
	s.mounts.Delete(dir)
	return nil
}

// IsMountPoint implements Mounter.
func (s *Simulated) IsMountPoint(dir string) (bool, error) {
	_, mounted := s.mounts.Load(dir)
	return mounted, nil
}

package containerd

import (
	"context"
	"path/filepath"
	"time"

	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

// Look opens the driver for uninstalling Drover. It can list containers while an agent is running, and remove them when
// none is. It returns nil if the node has no running daemon, and never starts one.
func Look(cfg Config) (*Driver, error) {
	c := connection{cfg: cfg}
	var builtIn *Daemon
	if cfg.Address == "" {
		cfg.Address = c.savedChoice()
	}
	switch cfg.Address {
	case "":
		return nil, nil
	case embeddedName:
		if builtIn = NewDaemon(DaemonConfig{Dir: cfg.dir(), Logger: cfg.Logger}); builtIn.PID() == 0 {
			return nil, nil
		}
		cfg.Address = builtIn.Address()
	}
	d, err := newDriver(cfg)
	if err == nil {
		d.conn.daemon = builtIn
	}
	return d, err
}

// Withdraw stops the built-in daemon, or removes Drover's images from the host's daemon unless other agents still have
// containers there.
func (d *Driver) Withdraw(ctx context.Context) error {
	if err := d.UnpinNetNS(ctx); err != nil {
		return err
	}
	if builtIn := d.Daemon(); builtIn != nil {
		if err := builtIn.Stop(ctx); err != nil {
			return err
		}
		return builtIn.Purge()
	}
	s, ctx, err := d.session(ctx)
	if err != nil {
		return err
	}
	if err := d.sweep(ctx, s, time.Now()); err != nil { // the shims and sockets of the removed containers
		return err
	}
	remaining, err := s.ContainerService().List(ctx)
	if err != nil || len(remaining) > 0 {
		return images.WrapDaemonError(err, "list containers")
	}
	return d.removeNamespace(ctx, s)
}

// removeNamespace removes Drover's namespace, which has no containers, from a host's daemon. Content and snapshots
// that other namespaces also use remain on disk.
func (d *Driver) removeNamespace(ctx context.Context, s *session) error {
	all, err := s.ImageService().List(ctx)
	if err != nil {
		return images.WrapDaemonError(err, "list images")
	}
	for _, i := range all {
		if err := s.ImageService().Delete(ctx, i.Name); err != nil && !errdefs.IsNotFound(err) {
			return images.WrapDaemonError(err, "remove image %s", i.Name)
		}
	}
	if err := removeWritableSnapshots(ctx, s); err != nil {
		return images.WrapDaemonError(err, "remove snapshots")
	}
	if err := collectGarbage(ctx, s); err != nil {
		return err
	}
	if err := s.NamespaceService().Delete(ctx, d.cfg.Namespace); err != nil && !errdefs.IsNotFound(err) {
		return images.WrapDaemonError(err, "delete the namespace")
	}
	// The daemon removes these empty directories only when it starts.
	for _, dir := range []string{filepath.Dir(s.address), filepath.Dir(s.root)} {
		_ = unix.Rmdir(filepath.Join(dir, "io.containerd.runtime.v2.task", d.cfg.Namespace))
	}
	return nil
}

// removeWritableSnapshots removes the snapshots of interrupted creations, which have labelGCRoot.
func removeWritableSnapshots(ctx context.Context, s *session) error {
	store := s.SnapshotService(s.snapshotter)
	return store.Walk(ctx, func(ctx context.Context, info snapshots.Info) error {
		if err := store.Remove(ctx, info.Name); !errdefs.IsNotFound(err) {
			return err
		}
		return nil
	}, `kind==active,labels."`+labelGCRoot+`"`)
}

// collectGarbage aborts downloads, deletes all leases, and waits for the garbage collector.
func collectGarbage(ctx context.Context, s *session) error {
	downloads, err := s.ContentStore().ListStatuses(ctx)
	if err != nil {
		return images.WrapDaemonError(err, "list downloads")
	}
	for _, download := range downloads {
		if err := s.ContentStore().Abort(ctx, download.Ref); err != nil && !errdefs.IsNotFound(err) {
			return images.WrapDaemonError(err, "abort download %s", download.Ref)
		}
	}
	// Deleting a lease is the only way to request a collection, so there must be one.
	if _, err := s.LeasesService().Create(ctx, leases.WithRandomID()); err != nil {
		return images.WrapDaemonError(err, "create a lease")
	}
	allLeases, err := s.LeasesService().List(ctx)
	if err != nil {
		return images.WrapDaemonError(err, "list leases")
	}
	for _, l := range allLeases {
		if err := s.LeasesService().Delete(ctx, l, leases.SynchronousDelete); err != nil && !errdefs.IsNotFound(err) {
			return images.WrapDaemonError(err, "delete lease %s", l.ID)
		}
	}
	return nil
}

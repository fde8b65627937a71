package containerd

import (
	"context"
	"path/filepath"
	"time"

	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime/containerd/internal/daemonerr"
)

// Look opens the driver for who takes Drover off the node: it lists containers beside an agent that may be at work,
// and removes them when there is none. It is nil where no daemon runs that has any: none is started to find nothing.
func Look(cfg Config) (*Driver, error) {
	c := connection{cfg: cfg}
	var own *Daemon
	if cfg.Address == "" {
		cfg.Address = c.remembered()
	}
	switch cfg.Address {
	case "":
		return nil, nil
	case embeddedName:
		if own = NewDaemon(DaemonConfig{Dir: cfg.dir(), Logger: cfg.Logger}); own.PID() == 0 {
			return nil, nil
		}
		cfg.Address = own.Address()
	}
	d, err := prepare(cfg)
	if err == nil {
		d.conn.daemon = own
	}
	return d, err
}

// Withdraw ends a daemon of our own, or removes our images from the host's. Containers of other agents keep theirs.
func (d *Driver) Withdraw(ctx context.Context) error {
	if err := d.UnpinNetNS(ctx); err != nil {
		return err
	}
	if own := d.Daemon(); own != nil {
		if err := own.Stop(ctx); err != nil {
			return err
		}
		return own.Purge()
	}
	s, ctx, err := d.session(ctx)
	if err != nil {
		return err
	}
	if err := d.sweep(ctx, s, time.Now()); err != nil { // the shims and sockets of the removed containers
		return err
	}
	left, err := s.ContainerService().List(ctx)
	if err != nil || len(left) > 0 {
		return daemonerr.Wrap(err, "list containers")
	}
	return d.removeNamespace(ctx, s)
}

// removeNamespace removes Drover's namespace, which has no containers, from a host's daemon. Content and snapshots
// that other namespaces also use remain on disk.
func (d *Driver) removeNamespace(ctx context.Context, s *session) error {
	all, err := s.ImageService().List(ctx)
	if err != nil {
		return daemonerr.Wrap(err, "list images")
	}
	for _, i := range all {
		if err := s.ImageService().Delete(ctx, i.Name); err != nil && !errdefs.IsNotFound(err) {
			return daemonerr.Wrap(err, "remove image %s", i.Name)
		}
	}
	if err := collectAll(ctx, s); err != nil {
		return err
	}
	if err := s.NamespaceService().Delete(ctx, d.cfg.Namespace); err != nil && !errdefs.IsNotFound(err) {
		return daemonerr.Wrap(err, "delete the namespace")
	}
	// The daemon removes these empty directories only when it starts.
	for _, dir := range []string{filepath.Dir(s.address), filepath.Dir(s.root)} {
		_ = unix.Rmdir(filepath.Join(dir, "io.containerd.runtime.v2.task", d.cfg.Namespace))
	}
	return nil
}

// collectAll aborts downloads, deletes all leases, and waits for the garbage collector.
func collectAll(ctx context.Context, s *session) error {
	downloads, err := s.ContentStore().ListStatuses(ctx)
	if err != nil {
		return daemonerr.Wrap(err, "list downloads")
	}
	for _, download := range downloads {
		if err := s.ContentStore().Abort(ctx, download.Ref); err != nil && !errdefs.IsNotFound(err) {
			return daemonerr.Wrap(err, "abort download %s", download.Ref)
		}
	}
	// Deleting a lease is the only way to request a collection, so there must be one.
	if _, err := s.LeasesService().Create(ctx, leases.WithRandomID()); err != nil {
		return daemonerr.Wrap(err, "create a lease")
	}
	held, err := s.LeasesService().List(ctx)
	if err != nil {
		return daemonerr.Wrap(err, "list leases")
	}
	for _, l := range held {
		if err := s.LeasesService().Delete(ctx, l, leases.SynchronousDelete); err != nil && !errdefs.IsNotFound(err) {
			return daemonerr.Wrap(err, "delete lease %s", l.ID)
		}
	}
	return nil
}

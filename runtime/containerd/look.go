package containerd

import (
	"context"
	"fmt"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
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
	left, err := s.ContainerService().List(ctx)
	if err != nil || len(left) > 0 {
		return explain(err, "list containers")
	}
	all, err := s.ImageService().List(ctx)
	if err != nil {
		return explain(err, "list images")
	}
	for _, i := range all {
		err := s.ImageService().Delete(ctx, i.Name, images.SynchronousDelete())
		if err != nil && !errdefs.IsNotFound(err) {
			return fmt.Errorf("remove image %s: %w", i.Name, err)
		}
	}
	err = s.NamespaceService().Delete(ctx, d.cfg.Namespace)
	if errdefs.IsNotFound(err) || errdefs.IsFailedPrecondition(err) { // the rest goes with its own clean-up
		return nil
	}
	return err
}

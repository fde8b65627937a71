package agent

import (
	"context"
	"errors"

	"github.com/drover-io/drover/config"
)

// Enrol joins this machine to a cluster as Open does, but does not open the rest of the agent. An agent started later
// uses the stored keys.
func Enrol(ctx context.Context, cfg config.Config, opts Options) error {
	a, err := prepare(cfg, opts)
	if err != nil {
		return err
	}
	if err = a.openIdentity(ctx); err == nil {
		err = a.openMembership(ctx)
	}
	return errors.Join(err, a.Close())
}

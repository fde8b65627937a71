package agent

import (
	"context"
	"errors"

	"github.com/drover-io/drover/agent/config"
)

// Enrol makes this machine a member of a cluster, as Open does, but leaves the work to an agent that is started later.
func Enrol(ctx context.Context, cfg config.Config, opts Options) error {
	a, err := prepare(cfg, opts)
	if err != nil {
		return err
	}
	if err = a.openIdentity(ctx); err == nil {
		err = a.openTrust(ctx)
	}
	return errors.Join(err, a.Close())
}

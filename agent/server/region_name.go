package server

import (
	"context"
	"errors"

	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/state"
)

// initRegion stores the region that the first servers of a new cluster are configured with. It must run before
// initEpoch, which ends the time in which a cluster is new.
func (t *term) initRegion(ctx context.Context) error {
	snap := t.s.store.Snapshot()
	// The default mode tells a new cluster from one that was upgraded from level 1, which has no epoch either.
	isNew := snap.Epoch() == "" && snap.DefaultNetworkMode() == state.NetworkBridge
	if !isNew || snap.RegionName() != "" {
		return nil
	}

	name := t.s.configuredRegion()
	if name == "" {
		return nil
	}

	_, _, err := t.s.commit(ctx, state.NameRegion{Name: name, IfUnset: true, Time: t.clock.Now()})
	if errors.Is(err, state.ErrInvalid) { // the configuration of a dedicated server allows more characters
		t.log.Warn("joining machines do not inherit the region; set it with `drover region rename`", "error", err)
		return nil
	}
	return err
}

// configuredRegion returns the region of this server, or else of another one. It is "" if all have the default.
func (s *Server) configuredRegion() string {
	unset := config.Default().Region
	if s.cfg.Region != unset {
		return s.cfg.Region
	}

	for _, m := range s.members.AliveServers() {
		if m.Tags.Region != unset {
			return m.Tags.Region
		}
	}
	return ""
}

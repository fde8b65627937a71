package agent

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/pause"
)

// regionCheckInterval is how often a server compares the region's name with its saved copy, and how often a failed save
// is retried.
const regionCheckInterval = 2 * time.Second

// regionName is an agent's copy of state.Snapshot.RegionName. It starts as the copy in the data directory. Polls update
// it, or saveRegion in an agent without the client role.
type regionName struct {
	name    atomic.Value // a string
	changed chan struct{}
}

func newRegionName(saved string) *regionName {
	r := &regionName{changed: make(chan struct{}, 1)}
	r.name.Store(saved)
	return r
}

// Name returns the name, or "" if the cluster stores none.
func (r *regionName) Name() string { return r.name.Load().(string) }

// SetName replaces the name, and reports whether it has changed.
func (r *regionName) SetName(name string) bool {
	if r.name.Swap(name) == name {
		return false
	}

	select {
	case r.changed <- struct{}{}:
	default:
	}
	return true
}

// region returns the name that the cluster stores, or else the configured one.
func (a *Agent) region() string { return cmp.Or(a.storedRegion(), a.cfg.Region) }

// storedRegion returns the name that the cluster stores, or "".
func (a *Agent) storedRegion() string {
	copied := a.self.region.Name()
	if a.server == nil {
		return copied
	}

	own := a.server.Store().Snapshot().RegionName()
	if own == copied || a.IsLeader() {
		return own
	}
	if _, _, known := a.Leader(); !known { // a server that has restarted applies its log only once it has a leader
		return cmp.Or(copied, own)
	}
	return cmp.Or(own, copied)
}

// saveRegion keeps the region's name in the data directory, for a restart while no server is reachable. It also warns
// if the configuration has another name.
func (a *Agent) saveRegion(ctx context.Context) error {
	configured := a.cfg.Region != config.Default().Region
	saved, warned := a.self.dir.Identity().Region, ""
	for {
		name := a.storedRegion()
		if a.client == nil {
			a.self.region.SetName(name)
		}

		if configured && name != "" && name != a.cfg.Region && name != warned {
			warned = name
			a.log.Warn("ignoring the configured region, because the cluster has another name; remove the setting, "+
				"or run `drover region rename`", "configured", a.cfg.Region, "region", name)
		}

		if name != saved {
			if err := a.self.dir.Remember(func(i *Identity) { i.Region = name }); err == nil {
				saved = name
			} else { // no condition: watchDisk raises one
				a.log.Debug("cannot save the region's name", "error", err)
			}
		}

		var again <-chan time.Time
		if name != saved || a.server != nil {
			again = time.After(pause.Align(regionCheckInterval))
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-a.self.region.changed:
		case <-again:
		}
	}
}

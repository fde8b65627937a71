package apiserver

import (
	"time"

	"github.com/drover-io/drover/network/sites"
	"github.com/drover-io/drover/state"
)

func siteHandlers() handlers {
	return handlers{
		"sites": read(readSites, nil),
	}
}

func readSites(c *call, snap *state.Snapshot) (*state.SiteMap, error) {
	roundTrips := map[string]time.Duration{}
	for _, m := range c.s.b.Cluster.Members() {
		roundTrips[m.ID] = m.RoundTrip
	}

	sites := sites.StatusOf(snap, new(c.s.clusterHealth()), roundTrips)
	sites.Server = c.s.self().Name
	return &sites.SiteMap, nil
}

package certplan

import (
	"github.com/drover-io/drover/ingress"
	"github.com/drover-io/drover/state"
)

// keepForStoppedJobs adds to wanted the certificates that maintenance pages use. It adds only valid ones that are still
// being renewed, so a job that was stopped long ago, or whose DNS record has moved, causes no endless orders.
func keepForStoppedJobs(
	wanted map[string]state.CertificateWish, snap *state.Snapshot, table *state.NetTable, resolvers bool, date int64,
) {
	for _, r := range ingress.MaintenanceRoutes(table) {
		for _, host := range requestedNames(&r.Route, resolvers) {
			if _, known := wanted[host]; known || validCertificate(snap, host, date) == nil {
				continue
			}

			c := snap.Certificate(host)
			isOwn := c.Namespace == r.Namespace && table.Owners.Of(host).Allows(r.Namespace)
			if isOwn && c.Wanted() && c.Service != state.ServiceConfigured {
				wanted[host] = c.CertificateWish
			}
		}
	}
}

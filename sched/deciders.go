package sched

import (
	"github.com/drover-io/drover/sched/internal/certificates"
	"github.com/drover-io/drover/sched/internal/relays"
	"github.com/drover-io/drover/state"
)

// Relays returns the relays that the cluster should have. settled means that the nodes have had time to probe the paths
// through the current ones.
func Relays(snap *state.Snapshot, settled bool) []state.Relay { return relays.Decide(snap, settled) }

// CertificateOptions holds the leader's ACME settings.
type CertificateOptions certificates.Options

// UsesDNS reports whether a name is validated with a DNS-01 challenge.
func (o CertificateOptions) UsesDNS(name string) bool { return certificates.Options(o).UsesDNS(name) }

// CertificateWishes returns the command that updates the set of hosts that need certificates to match the routes in
// table. It ignores wildcards, as feature level 3 requires. If resolvers is set, Traefik's certresolver tags count as
// requests. left is the number of hosts omitted because of a limit.
func CertificateWishes(
	snap *state.Snapshot, table *state.NetTable, resolvers bool, date int64,
) (cmd state.WantCertificates, left int) {
	return certificates.HostWishes(snap, table, resolvers, date)
}

// Wishes is like CertificateWishes, but includes wildcards, and omits the hosts that they cover.
func (o CertificateOptions) Wishes(
	snap *state.Snapshot, table *state.NetTable, date int64,
) (cmd state.WantCertificates, left int) {
	return certificates.Options(o).Wishes(snap, table, date)
}

// Warnings returns a warning for each name of a job that gets no certificate although the job requests one.
func (o CertificateOptions) Warnings(snap *state.Snapshot, job *state.Job) []string {
	return certificates.Options(o).Warnings(snap, job)
}

// DueCertificates returns the hosts whose certificates should be ordered now. The namespaces with the fewest recent
// orders come first, so that one cannot use up the cluster's limit; then renewals, then the hosts with the fewest
// failures. A certificate from a CA other than directory is replaced, because users often start with a staging CA that
// browsers do not trust.
func DueCertificates(snap *state.Snapshot, directory string, date int64) (hosts []string) {
	return certificates.Due(snap, directory, date)
}

package sched

import (
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/internal/rule"
	"github.com/drover-io/drover/state"
)

// CertificateWishes returns the command that updates the set of hosts that need certificates to match the routes in
// table. If resolvers is set, Traefik's certresolver tags count as requests. left is the number of hosts omitted
// because of state.MaxCertificates.
func CertificateWishes(
	snap *state.Snapshot, table *state.NetTable, resolvers bool, date int64,
) (cmd state.WantCertificates, left int) {
	wanted := wantedHosts(table, resolvers)
	remaining := state.MaxCertificates
	for c := range snap.Certificates() {
		w, stillWanted := wanted[c.Host]
		delete(wanted, c.Host)
		if c.API {
			continue
		}
		if !stillWanted {
			if issued := snap.Usable(c); issued == nil || issued.NotAfter < date {
				cmd.Forget = append(cmd.Forget, c.Host)
				continue
			}
			w = state.CertificateWish{Host: c.Host, Namespace: c.Namespace}
		}
		remaining--
		if w != c.CertificateWish {
			cmd.Wishes = append(cmd.Wishes, w)
		}
	}
	remaining = max(0, min(remaining, len(wanted)))
	for _, host := range slices.Sorted(maps.Keys(wanted))[:remaining] {
		cmd.Wishes = append(cmd.Wishes, wanted[host])
	}
	return cmd, len(wanted) - remaining
}

func wantedHosts(table *state.NetTable, resolvers bool) map[string]state.CertificateWish {
	wanted := map[string]state.CertificateWish{}
	for i := range table.Services {
		s := &table.Services[i]
		for _, r := range s.Routes {
			if r.Certificate == "" || r.Certificate == state.TLSResolver && !resolvers {
				continue
			}
			parsed, err := rule.Parse(r.Rule)
			if err != nil {
				continue // already reported when the job was registered
			}
			for _, host := range parsed.Hosts() {
				if _, known := wanted[host]; !known && state.Certifiable(host) &&
					table.Owners.Of(host).Allows(s.Namespace) {
					wanted[host] = state.CertificateWish{Host: host, Namespace: s.Namespace, Service: s.Name}
				}
			}
		}
	}
	return wanted
}

// DueCertificates returns the hosts whose certificates should be ordered now, those with the fewest failures first. A
// certificate from a CA other than directory is replaced, because users often start with a staging CA that browsers do
// not trust.
func DueCertificates(snap *state.Snapshot, directory string, date int64) (hosts []string) {
	for c := range snap.Certificates() {
		moved := c.Failures == 0 && c.Issued != nil && c.Issued.Directory != directory
		if c.Wanted() && (moved || snap.NextOrder(c) <= date) {
			hosts = append(hosts, c.Host)
		}
	}
	slices.SortStableFunc(hosts, func(a, b string) int {
		return snap.Certificate(a).Failures - snap.Certificate(b).Failures
	})
	return hosts
}

// checkCertificates reports the hosts whose last certificate order failed.
func (o *overview) checkCertificates() {
	for c := range o.snap.Certificates() {
		if c.Problem == "" || !c.Wanted() || !o.visible(c.Namespace) {
			continue
		}
		p := state.Problem{
			Kind:    state.ProblemCertificate,
			Subject: state.Subject{Type: "certificate", ID: c.Host, Name: c.Host, Namespace: c.Namespace},
			What:    "has no certificate", Why: c.Problem,
			Suggestions: []state.Suggested{{Text: "Make sure that the name resolves to a node that is reachable on " +
				"port 80, then retry",
				Command: "drover ingress renew --namespace " + c.Namespace + " " + c.Host}},
		}
		if c.API {
			p.Suggestions = []state.Suggested{{Text: "Make sure that the name resolves to the servers and port 80 is " +
				"reachable, then retry",
				Command: "drover operator certificate add " + c.Host}}
		}
		if issued := o.snap.Usable(c); issued != nil {
			p.What = "certificate cannot be renewed and expires on " +
				time.Unix(0, issued.NotAfter).UTC().Format(time.DateOnly)
		}
		o.add(p)
	}
}

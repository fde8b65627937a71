package sched

import (
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/internal/rule"
	"github.com/drover-io/drover/state"
)

// CertificateWishes is what has changed in which hosts want certificates, by the routes of a table. resolvers says
// whether Traefik's certresolver tags count; left is how many hosts there is no room for.
func CertificateWishes(
	snap *state.Snapshot, table *state.NetTable, resolvers bool, date int64,
) (cmd state.WantCertificates, left int) {
	wanted := wantedHosts(table, resolvers)
	room := state.MaxCertificates
	for c := range snap.Certificates() {
		w, still := wanted[c.Host]
		delete(wanted, c.Host)
		if c.API {
			continue
		}
		if !still {
			if is := snap.Usable(c); is == nil || is.NotAfter < date {
				cmd.Forget = append(cmd.Forget, c.Host)
				continue
			}
			w = state.CertificateWish{Host: c.Host, Namespace: c.Namespace}
		}
		room--
		if w != c.CertificateWish {
			cmd.Wishes = append(cmd.Wishes, w)
		}
	}
	room = max(0, min(room, len(wanted)))
	for _, host := range slices.Sorted(maps.Keys(wanted))[:room] {
		cmd.Wishes = append(cmd.Wishes, wanted[host])
	}
	return cmd, len(wanted) - room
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
				continue // who registered the job was told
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

// DueCertificates are the hosts to order certificates for now, those that have failed least first. That of another
// authority than directory is replaced: people try with one that no browser believes.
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

// certificates finds the hosts whose last order failed.
func (o *overview) certificates() {
	for c := range o.snap.Certificates() {
		if c.Problem == "" || !c.Wanted() || !o.sees(c.Namespace) {
			continue
		}
		p := state.Problem{
			Kind:    state.ProblemCertificate,
			Subject: state.Subject{Type: "certificate", ID: c.Host, Name: c.Host, Namespace: c.Namespace},
			What:    "has no certificate", Why: c.Problem,
			Suggestions: []state.Suggested{{Text: "Order again, once the name leads to port 80 of a node",
				Command: "drover ingress renew --namespace " + c.Namespace + " " + c.Host}},
		}
		if c.API {
			p.Suggestions = []state.Suggested{{Text: "Order again, once the name resolves to port 80 of the servers",
				Command: "drover operator certificate add " + c.Host}}
		}
		if is := o.snap.Usable(c); is != nil {
			p.What = "has a certificate until " + time.Unix(0, is.NotAfter).UTC().Format(time.DateOnly) +
				", and gets no new one"
		}
		o.add(p)
	}
}

package certplan

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/ingress"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/rule"
	"github.com/drover-io/drover/status/order"
)

// failureMemory is how long an unused certificate's failures are remembered, so that running a job again does not reset
// the backoff.
const failureMemory = 7 * 24 * time.Hour

// Options holds the leader's ACME settings.
type Options struct {
	Resolvers  bool     // Traefik's certresolver tags count as requests
	DNS        bool     // a DNS provider is configured
	DNSDomains []string // the domains that the provider manages; empty means all
	Wildcards  []string // wildcards that the operator has listed
}

// UsesDNS reports whether a name is validated with a DNS-01 challenge.
func (o Options) UsesDNS(name string) bool {
	return o.DNS && (len(o.DNSDomains) == 0 ||
		slices.ContainsFunc(o.DNSDomains, func(domain string) bool { return strings.HasSuffix("."+name, "."+domain) }))
}

// Wishes returns the command that updates the set of hosts that need certificates to match the routes in table. It
// includes wildcards, and omits the hosts that they cover. left is the number of hosts omitted because of a limit.
func (o Options) Wishes(
	snap *state.Snapshot, table *state.NetTable, date int64,
) (cmd state.WantCertificates, left int) {
	wanted := wantedHosts(table, o.Resolvers)
	wildcards := o.wantedWildcards(snap, table)
	for w := range certificateRequests(table, o.Resolvers) {
		if first, known := wanted[w.Host]; known && first.Namespace != w.Namespace && holdsCertificate(snap, w) {
			wanted[w.Host] = w
		}
	}
	for host, w := range wildcards {
		base := strings.TrimPrefix(host, "*.")
		_, requested := wanted[base]
		reserved := snap.Certificate(base) != nil && snap.Certificate(base).API
		w.Base = w.Skipped == "" && !reserved &&
			(w.Service == state.ServiceConfigured || (requested && table.Owners.Of(base).Allows(w.Namespace)))
		wildcards[host] = w
	}
	maps.DeleteFunc(wanted, func(host string, _ state.CertificateWish) bool {
		_, parent, _ := strings.Cut(host, ".")
		return covers(snap, wildcards["*."+parent], host, date) || covers(snap, wildcards["*."+host], host, date)
	})
	maps.Copy(wanted, wildcards)
	keepForStoppedJobs(wanted, snap, table, o.Resolvers, date)
	return reconcileCertificates(snap, wanted, date)
}

// holdsCertificate reports whether the certificate for a request is already listed in the request's namespace. It stays
// there if another namespace requests the same name.
func holdsCertificate(snap *state.Snapshot, w state.CertificateWish) bool {
	c := snap.Certificate(w.Host)
	return c != nil && c.Namespace == w.Namespace
}

// covers reports whether a wildcard's certificate replaces that of a host. A host that has its own certificate keeps it
// until the wildcard's is issued.
func covers(snap *state.Snapshot, w state.CertificateWish, host string, date int64) bool {
	isBase := w.Host == "*."+host
	if w.Host == "" || w.Skipped != "" || (isBase && !w.Base) {
		return false
	}
	shared := validCertificate(snap, w.Host, date)
	return (shared != nil && (shared.Base || !isBase)) || validCertificate(snap, host, date) == nil
}

func validCertificate(snap *state.Snapshot, host string, date int64) *state.IssuedCertificate {
	if c := snap.Certificate(host); c != nil && snap.Usable(c) != nil && c.Issued.NotAfter >= date {
		return c.Issued
	}
	return nil
}

// reconcileCertificates returns the command that makes the certificates match wanted, which it modifies.
func reconcileCertificates(
	snap *state.Snapshot, wanted map[string]state.CertificateWish, date int64,
) (cmd state.WantCertificates, left int) {
	left = limitCertificates(snap, wanted, date)
	certain := date - int64(snap.DateDoubt())
	for c := range snap.Certificates() {
		w, stillWanted := wanted[c.Host]
		delete(wanted, c.Host)
		switch {
		case c.API:
			continue
		case stillWanted || validCertificate(snap, c.Host, certain) != nil:
		case !remembered(c, date):
			cmd.Forget = append(cmd.Forget, c.Host)
			continue
		}
		if !stillWanted {
			w = state.CertificateWish{Host: c.Host, Namespace: c.Namespace}
		}
		if w != c.CertificateWish {
			cmd.Wishes = append(cmd.Wishes, w)
		}
	}
	for _, host := range slices.Sorted(maps.Keys(wanted)) {
		cmd.Wishes = append(cmd.Wishes, wanted[host])
	}
	return cmd, left
}

// remembered reports whether the row of an unused name without a certificate is kept for its record of orders.
func remembered(c *state.Certificate, date int64) bool {
	return c.Orders.Matters(date) || len(c.Orders.Leftovers()) > 0 ||
		(c.Failures > 0 && date < c.Tried+int64(failureMemory))
}

// requestedNames returns the names for which a route requests certificates, including those that cannot have one.
func requestedNames(r *state.Route, resolvers bool) []string {
	if r.Certificate == "" || (r.Certificate == state.TLSResolver && !resolvers) {
		return nil
	}
	parsed, err := r.ParseRule()
	if err != nil {
		return nil // already reported when the job was registered
	}
	return append(parsed.Hosts(), r.Domains...)
}

// certificateRequests yields the requests of all services for names that their namespaces may use.
func certificateRequests(table *state.NetTable, resolvers bool) iter.Seq[state.CertificateWish] {
	return func(yield func(state.CertificateWish) bool) {
		for i := range table.Services {
			s := &table.Services[i]
			for k := range s.Routes {
				for _, host := range requestedNames(&s.Routes[k], resolvers) {
					if table.Owners.Of(host).Allows(s.Namespace) &&
						!yield(state.CertificateWish{Host: host, Namespace: s.Namespace, Service: s.Name}) {
						return
					}
				}
			}
		}
	}
}

func wantedHosts(table *state.NetTable, resolvers bool) map[string]state.CertificateWish {
	wanted := map[string]state.CertificateWish{}
	for w := range certificateRequests(table, resolvers) {
		if _, known := wanted[w.Host]; !known && state.Certifiable(w.Host) {
			wanted[w.Host] = w
		}
	}
	return wanted
}

// wantedWildcards returns the wildcards that the operator or a service requests.
func (o Options) wantedWildcards(snap *state.Snapshot, table *state.NetTable) map[string]state.CertificateWish {
	wanted := map[string]state.CertificateWish{}
	for _, host := range o.Wildcards {
		wanted[host] = state.CertificateWish{Host: host, Namespace: state.NamespaceDefault,
			Service: state.ServiceConfigured}
	}
	skipReason := o.wildcardChecker(table.Owners)
	for w := range certificateRequests(table, o.Resolvers) {
		first, known := wanted[w.Host]
		if !state.CertifiableWildcard(w.Host) || first.Service == state.ServiceConfigured ||
			first.Namespace == w.Namespace {
			continue
		}
		w.Skipped = skipReason(w.Host, w.Namespace)
		same := (first.Skipped == "") == (w.Skipped == "")
		if !known || (!same && w.Skipped == "") || (same && holdsCertificate(snap, w)) {
			wanted[w.Host] = w
		}
	}
	return wanted
}

// wildcardChecker returns a function that returns why a namespace gets no certificate for a wildcard, or "".
func (o Options) wildcardChecker(owners *state.HostOwners) func(wildcard, namespace string) string {
	covered := sync.OnceValue(func() map[string][]string { // owned names by the wildcard that covers them
		all := map[string][]string{}
		if owners == nil {
			return all
		}
		for _, names := range []map[string][]string{owners.Listed, owners.Claimed} {
			for name := range names {
				_, parent, _ := strings.Cut(name, ".")
				all["*."+parent] = append(all["*."+parent], name)
			}
		}
		return all
	})
	return func(wildcard, namespace string) string {
		foreign := func(name string) bool { return !owners.Of(name).Allows(namespace) }
		switch {
		case !o.DNS:
			return "a wildcard needs a DNS provider; set ingress { acme { dns { provider } } } on the servers"
		case !o.UsesDNS(wildcard):
			return "a wildcard needs a DNS provider; add its domain to ingress.acme.dns.domains on the servers"
		case foreign(wildcard) || slices.ContainsFunc(covered()[wildcard], foreign):
			return "it covers a name of another namespace or of the API; an operator can add it to " +
				"ingress.acme.dns.wildcards on the servers"
		}
		return ""
	}
}

// Warnings returns a warning for each name of a job that gets no certificate although the job requests one.
func (o Options) Warnings(snap *state.Snapshot, job *state.Job) (out []string) {
	names, hosts := jobCertificateNames(job)
	out = o.limitWarnings(snap, job.Namespace, slices.Concat(names, hosts))
	out = append(out, o.sharedHostWarnings(job, hosts)...)
	if len(names) == 0 {
		return out
	}
	owners := snap.HostOwners()
	skipReason := o.wildcardChecker(owners)
	for _, name := range names {
		switch {
		case !state.CertifiableWildcard(name):
			if !owners.Of(name).Allows(job.Namespace) {
				out = append(out, fmt.Sprintf("ingress: %s gets no certificate: it belongs to another namespace", name))
			}
		case !slices.Contains(o.Wildcards, name) && skipReason(name, job.Namespace) != "":
			out = append(out, fmt.Sprintf("ingress: %s gets no certificate: %s", name, skipReason(name, job.Namespace)))
		}
	}
	return out
}

// sharedHostWarnings returns a warning for each host of a multiregion job that is validated over HTTP. The CA's request
// reaches only one of the regions.
func (o Options) sharedHostWarnings(job *state.Job, hosts []string) (out []string) {
	if job.RegionalCopy == nil || len(job.RegionalCopy.Regions) < 2 {
		return nil
	}

	for _, host := range slices.Compact(slices.Sorted(slices.Values(hosts))) {
		if !o.UsesDNS(host) {
			out = append(out, fmt.Sprintf("ingress: %s may get no certificate: several regions serve it, which needs "+
				"DNS challenges; set ingress.acme.dns for it on the servers", host))
		}
	}
	return out
}

// jobCertificateNames returns the wildcards and the tls.domains for which a job requests certificates, and its hosts.
func jobCertificateNames(job *state.Job) (names, exact []string) {
	addHosts := func(hosts []string) {
		for _, host := range hosts {
			if name, _ := rule.ParseHost(host); state.CertifiableWildcard(name) {
				names = append(names, name)
			} else if state.Certifiable(name) {
				exact = append(exact, name)
			}
		}
	}
	hasResolver := func(tag string) bool { return strings.Contains(strings.ToLower(tag), ".tls.certresolver") }
	// TaggedRoutes would omit the routers on the cluster's own entry points, and expand the middlewares.
	unneeded := func(tag string) bool {
		key, _, _ := strings.Cut(strings.ToLower(tag), "=")
		return strings.Contains(key, ".entrypoints") || strings.Contains(key, ".middlewares")
	}
	for i := range job.TaskGroups {
		for _, s := range job.TaskGroups[i].AllServices() {
			if s.Ingress != nil && s.Ingress.TLS == state.TLSAuto {
				addHosts(slices.Concat(s.Ingress.Hosts, s.Ingress.RedirectFrom))
			}
			if !slices.ContainsFunc(s.Tags, hasResolver) {
				continue
			}
			routes, _ := state.TaggedRoutes(s.Name, slices.DeleteFunc(slices.Clone(s.Tags), unneeded))
			for k := range routes {
				addHosts(requestedNames(&routes[k], true))
				names = append(names, routes[k].Domains...)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names), exact
}

// Due returns the hosts whose certificates should be ordered now. The namespaces with the fewest recent orders come
// first, so that one cannot use up the cluster's limit; then renewals, then the hosts with the fewest failures. A
// certificate from a CA other than directory is replaced, because users often start with a staging CA that browsers do
// not trust.
func Due(snap *state.Snapshot, directory string, date int64) (hosts []string) {
	var due []*state.Certificate
	recent := map[string]int{}
	for c := range snap.Certificates() {
		if date < c.Tried+int64(time.Hour) {
			recent[c.Namespace]++
		}
		moved := c.Failures == 0 && c.Issued != nil && c.Issued.Directory != directory
		if c.Wanted() && c.Skipped == "" && (moved || snap.NextOrder(c) <= date) &&
			snap.OrderHold(c, directory).Until <= date {
			due = append(due, c)
		}
	}
	slices.SortStableFunc(due, func(a, b *state.Certificate) int {
		renewalFirst := order.Prefer(a.Issued != nil, b.Issued != nil)
		return cmp.Or(recent[a.Namespace]-recent[b.Namespace], renewalFirst, a.Failures-b.Failures)
	})
	for _, c := range due {
		hosts = append(hosts, c.Host)
	}
	return hosts
}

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

package affected

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/state"
)

// routeIndex holds the jobs that have ingress routes.
type routeIndex struct {
	all           []*state.Job
	byCertificate map[string][]*state.Job
	waiting       []*state.Job // a rate limit delays their first certificate
	skipped       []*state.Job // none is ordered for one of their hosts
}

func (f *finder) findRoutes() routeIndex {
	x := routeIndex{byCertificate: map[string][]*state.Job{}}
	for _, r := range f.snap.Routing(f.snap.Lent(), f.visible).List() {
		jobs := declarers(f.snap, &r)
		x.all = append(x.all, jobs...)

		for _, host := range slices.Concat(secureHosts(&r.Route), r.Route.Domains) {
			missing, ordered := !hasCertificate(f.snap, host, f.date), certificatesFor(f.snap, host)
			if len(ordered) == 0 {
				x.byCertificate[host] = append(x.byCertificate[host], jobs...)
			}

			for _, c := range ordered {
				x.byCertificate[c.Host] = append(x.byCertificate[c.Host], jobs...)
				if missing && c.Skipped != "" {
					x.skipped = append(x.skipped, jobs...)
				} else if missing && f.snap.NextAttempt(c, f.date).Reason != "" {
					x.waiting = append(x.waiting, jobs...)
				}
			}
		}
	}
	return x
}

// SecureHost is a host that jobs serve with HTTPS.
type SecureHost struct {
	Name, Namespace string
	Jobs            []*state.Job
	Ordered         bool // the cluster orders its certificate
	Certified       bool // it has a valid certificate, from an order or in a file on any node
}

// SecureHosts returns the hosts of the visible routes as of date. It omits those whose certificate may be in a file
// that a node does not report.
func SecureHosts(snap *state.Snapshot, visible func(namespace string) bool, date int64) []SecureHost {
	return SecureHostsOf(snap, snap.Routing(snap.Lent(), visible).List(), visible, date)
}

// SecureHostsOf is like SecureHosts for a caller that has already listed the routes.
func SecureHostsOf(snap *state.Snapshot, routes []state.IngressRoute, visible func(namespace string) bool,
	date int64) (hosts []SecureHost) {
	readFiles := sync.OnceValues(func() (state.CertificateSet, bool) { return certificateFiles(snap) })
	for _, r := range routes {
		if !visible(r.Namespace) {
			continue
		}

		for _, name := range secureHosts(&r.Route) {
			files, complete := readFiles()
			h := SecureHost{
				Name: name, Namespace: r.Namespace, Jobs: declarers(snap, &r),
				// Without ACME settings, Traefik's certresolver requests nothing, and the nodes use their files.
				Ordered:   r.Route.Certificate == state.TLSAuto || len(certificatesFor(snap, name)) > 0,
				Certified: files.Covers(name, time.Unix(0, date)) || hasCertificate(snap, name, date),
			}
			if h.Certified || h.Ordered || complete {
				hosts = append(hosts, h)
			}
		}
	}
	return hosts
}

// certificateFiles returns the names in the files of the nodes that are up, and whether all those nodes report them.
func certificateFiles(snap *state.Snapshot) (names state.CertificateSet, complete bool) {
	names = state.CertificateSet{}
	for n := range snap.Nodes() {
		if n.Status != state.NodeStatusDown {
			names.Merge(n.Attributes[state.AttrCertificates])
		}
	}
	return names, !names.RemoveUnknown()
}

func declarers(snap *state.Snapshot, r *state.IngressRoute) []*state.Job {
	other := func(j *state.Job) bool { return !r.BelongsTo(j.ID) }
	return slices.DeleteFunc(providers(snap, r.Namespace, r.ServiceName), other)
}

// secureHosts returns the hosts of a route that requests a certificate or serves only HTTPS.
func secureHosts(r *state.Route) []string {
	if _, protocol := r.EntryPoint(); r.Certificate == "" && protocol != state.EntryHTTPS {
		return nil
	}
	parsed, err := r.ParseRule()
	if err != nil {
		return nil // reported when the job was registered
	}
	return parsed.Hosts()
}

// certificatesFor returns the certificates that cover a host once they are issued.
func certificatesFor(snap *state.Snapshot, host string) (all []*state.Certificate) {
	_, parent, _ := strings.Cut(host, ".")
	for _, name := range []string{host, "*." + parent, "*." + host} {
		if c := snap.Certificate(name); c != nil && !c.API && (name != "*."+host || c.Base) {
			all = append(all, c)
		}
	}
	return all
}

func hasCertificate(snap *state.Snapshot, host string, date int64) bool {
	return slices.ContainsFunc(certificatesFor(snap, host), func(c *state.Certificate) bool {
		issued := snap.Usable(c)
		return issued != nil && issued.NotAfter >= date && (c.Host != "*."+host || issued.Base)
	})
}

package state

import (
	"fmt"
	"regexp"
	"slices"
	"sync"
)

const (
	// maxAPIHosts limits the host names of the API.
	maxAPIHosts = 16
	// apiOwner owns those names in HostOwners. It is not a valid name of a namespace.
	apiOwner = "(API)"
)

var apiHostName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?(\.[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?)*$`)
})

// APICertificates returns the certificates of the API and the web UI in order of their hosts.
func (s *Snapshot) APICertificates() (all []*Certificate) {
	for c := range s.Certificates() {
		if c.API {
			all = append(all, c)
		}
	}
	return all
}

// isAPIHost reports whether a host name is reserved for the API.
func (s *Snapshot) isAPIHost(host string) bool {
	c := s.Certificate(host)
	return c != nil && c.API
}

// AddAPICertificate reserves a host name for the API and requests a certificate for it. For a name that the API has
// already, it requests a new certificate.
type AddAPICertificate struct {
	RequestID string
	Host      string // normalized by rule.Host
	Time      int64
}

func (c AddAPICertificate) info() commandInfo {
	return commandInfo{kind: "AddAPICertificate", level: 4, at: c.Time, request: c.RequestID,
		object: "certificate " + c.Host}
}

func (c AddAPICertificate) validate() error {
	if !isDNSName(c.Host) {
		return fmt.Errorf("add a certificate: %q is not a DNS name such as drover.example.com: %w",
			truncate(c.Host, maxNameBytes), ErrInvalid)
	}
	return nil
}

func (c AddAPICertificate) apply(t *tx) (any, error) {
	if t.next.isAPIHost(c.Host) {
		return RenewCertificate{Host: c.Host}.apply(t)
	}
	if len(t.next.APICertificates()) >= maxAPIHosts {
		return nil, fmt.Errorf("add certificate %s: the API already has %d host names: %w", c.Host, maxAPIHosts,
			ErrLimit)
	}
	claims := slices.Collect(tableOf[ingressClaim](t.next).all())
	if slices.ContainsFunc(claims, func(x *ingressClaim) bool { return x.has(c.Host) && t.next.claimActive(x) }) {
		return nil, fmt.Errorf("add certificate %s: a job uses that host name, see `drover ingress list -A`; "+
			"choose another name, or remove it from the job: %w", c.Host, ErrConflict)
	}
	// This discards an ingress certificate for the name, because workers have its key.
	row := &Certificate{CertificateWish: CertificateWish{Host: c.Host}, Renew: true, API: true}
	if old := t.next.Certificate(c.Host); old != nil {
		row.Orders = old.Orders
	}
	tableOf[Certificate](t.next).put(t, row)
	t.changes.keys = true
	t.reviewClaims()
	return Done{Index: t.index}, nil
}

// RemoveAPICertificate deletes a certificate of the API with its key, and releases its host name.
type RemoveAPICertificate struct {
	RequestID string
	Host      string
	Time      int64
}

func (c RemoveAPICertificate) info() commandInfo {
	return commandInfo{kind: "RemoveAPICertificate", level: 4, at: c.Time, request: c.RequestID,
		object: "certificate " + c.Host}
}

func (c RemoveAPICertificate) apply(t *tx) (any, error) {
	if !t.next.isAPIHost(c.Host) {
		return nil, fmt.Errorf("remove certificate %q: %w", truncate(c.Host, maxNameBytes), ErrNotFound)
	}
	tableOf[Certificate](t.next).remove(t, c.Host)
	t.changes.keys = true
	t.reviewClaims()
	return Done{Index: t.index}, nil
}

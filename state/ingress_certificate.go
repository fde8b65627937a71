package state

import (
	"fmt"
	"iter"
	"regexp"
	"slices"
	"time"
)

// Certificate is a host name for which the cluster orders certificates by ACME. Its times are dates, as those in
// certificates are: nanoseconds since the Unix epoch.
type Certificate struct {
	CertificateWish
	Issued      *IssuedCertificate `json:",omitempty"` // the newest; nil before the first
	Problem     string             `json:",omitempty"` // why the last order failed
	Failures    int                `json:",omitempty"` // orders in a row
	Tried       int64              `json:",omitempty"` // when the last one ended
	Renew       bool               `json:",omitempty"` // somebody wants another one now
	CreateIndex uint64
	ModifyIndex uint64
	// API marks a certificate of the API and the web UI. It has no namespace and no service, and only servers have its
	// key. From level 4 on.
	API bool `json:",omitempty"`
}

// Wanted reports whether the certificate is in use, and so is renewed.
func (c *Certificate) Wanted() bool { return c.API || c.Service != "" }

// CertificateWish is who wants a certificate.
type CertificateWish struct {
	Host      string
	Namespace string
	Service   string // "" for nobody any more: it is kept until it ends, since authorities issue few for one name
}

// IssuedCertificate is what an authority has signed.
type IssuedCertificate struct {
	Chain               []byte // PEM
	Key                 SealedKey
	Serial, Issuer      string
	Directory           string // URL of the authority
	NotBefore, NotAfter int64
}

// SealedKey is a private key, sealed as variables are.
type SealedKey struct {
	Sealed  []byte
	DataKey string // ID of the DataKey that opens it
}

// ACMEAccount is who the cluster is to authorities: one row, from the first order on.
type ACMEAccount struct {
	Key         SealedKey
	Thumbprint  string // of the public key: all that a node needs to answer an authority's challenge
	CreateIndex uint64
	ModifyIndex uint64
}

// MaxCertificates bounds the host names that certificates are ordered for.
const MaxCertificates = 5000

func certificateTable() tableSpec[Certificate] {
	return tableSpec[Certificate]{
		name: "certificates", key: func(c *Certificate) string { return c.Host },
		indexes: func(c *Certificate) (*uint64, *uint64) { return &c.CreateIndex, &c.ModifyIndex },
		commands: []commandKind{command[WantCertificates](), command[NoteOrder](), command[RenewCertificate](),
			command[AddAPICertificate](), command[RemoveAPICertificate]()},
	}
}

func acmeAccountTable() tableSpec[ACMEAccount] {
	return tableSpec[ACMEAccount]{
		name: "acme-account", key: func(*ACMEAccount) string { return "" },
		indexes:  func(a *ACMEAccount) (*uint64, *uint64) { return &a.CreateIndex, &a.ModifyIndex },
		commands: []commandKind{command[PutACMEAccount]()},
	}
}

// Certificate is that of a host, nil for none.
func (s *Snapshot) Certificate(host string) *Certificate { return tableOf[Certificate](s).get(host) }

// Certificates yields all in order of their hosts.
func (s *Snapshot) Certificates() iter.Seq[*Certificate] { return tableOf[Certificate](s).all() }

// ACMEAccount is the cluster's; nil for none, and for one that came with a backup without its key.
func (s *Snapshot) ACMEAccount() *ACMEAccount {
	if a := tableOf[ACMEAccount](s).get(""); a != nil && s.DataKey(a.Key.DataKey) != nil {
		return a
	}
	return nil
}

// CertificatesIndex is the Raft index at which certificates last changed, or a later one; 0 before the first order.
func (s *Snapshot) CertificatesIndex() uint64 {
	if tableOf[ACMEAccount](s).count() == 0 {
		return 0
	}
	return max(changedAt[Certificate](s), changedAt[ACMEAccount](s))
}

// Usable is what was issued for a host, unless it came with a backup without its key.
func (s *Snapshot) Usable(c *Certificate) *IssuedCertificate {
	if c.Issued == nil || s.DataKey(c.Issued.Key.DataKey) == nil {
		return nil
	}
	return c.Issued
}

// The pause after a failed order grows fourfold: Let's Encrypt allows five failures an hour.
const firstOrderPause, lastOrderPause = 15 * time.Second, 6 * time.Hour

// NextOrder is the date from which on another certificate is to be ordered: after two thirds of its life.
func (s *Snapshot) NextOrder(c *Certificate) int64 {
	switch after := s.Usable(c); {
	case c.Renew:
	case c.Failures > 0:
		return c.Tried + int64(min(firstOrderPause<<(2*min(c.Failures-1, 8)), lastOrderPause))
	case after != nil: // not at once again, however wrong a clock is
		return max(after.NotBefore+(after.NotAfter-after.NotBefore)/3*2, c.Tried+int64(time.Minute))
	}
	return 0
}

// WantCertificates notes what has changed in who wants certificates.
type WantCertificates struct {
	Term   uint64
	Wishes []CertificateWish
	Forget []string // hosts
	Time   int64
}

func (c WantCertificates) info() commandInfo {
	return commandInfo{kind: "WantCertificates", level: 3, at: c.Time, leader: true, term: c.Term}
}

func (c WantCertificates) apply(t *tx) (any, error) {
	all := tableOf[Certificate](t.next)
	for _, host := range c.Forget {
		if !t.next.isAPIHost(host) { // it may have been added since the leader decided
			all.remove(t, host)
		}
	}
	for _, w := range c.Wishes {
		row := Certificate{}
		if old := all.get(w.Host); old != nil {
			row = *old
		}
		if !row.API {
			row.CertificateWish = w
			all.put(t, &row)
		}
	}
	t.changes.keys = true
	return Done{Index: t.index}, nil
}

// NoteOrder notes how an order has ended. One that failed leaves the certificate that there is.
type NoteOrder struct {
	Term    uint64
	Host    string
	Issued  *IssuedCertificate `json:",omitempty"`
	Problem string             `json:",omitempty"`
	Date    int64
	Time    int64
}

func (c NoteOrder) info() commandInfo {
	return commandInfo{kind: "NoteOrder", level: 3, at: c.Time, leader: true, term: c.Term}
}

func (c NoteOrder) apply(t *tx) (any, error) {
	return t.changeCertificate(c.Host, func(row *Certificate) {
		row.Problem = truncate(c.Problem, maxTextBytes)
		row.Tried = c.Date
		row.Renew = false
		row.Failures++
		if c.Issued != nil {
			row.Issued, row.Failures = c.Issued, 0
		}
	})
}

// RenewCertificate has another certificate ordered now.
type RenewCertificate struct {
	RequestID string
	Host      string
	Time      int64
}

func (c RenewCertificate) info() commandInfo {
	return commandInfo{kind: "RenewCertificate", level: 3, at: c.Time, request: c.RequestID,
		object: "certificate " + c.Host}
}

func (c RenewCertificate) apply(t *tx) (any, error) {
	return t.changeCertificate(c.Host, func(row *Certificate) { row.Renew = true })
}

func (t *tx) changeCertificate(host string, change func(*Certificate)) (any, error) {
	old := t.next.Certificate(host)
	if old == nil {
		return nil, fmt.Errorf("certificate %q: %w", truncate(host, maxNameBytes), ErrNotFound)
	}
	row := *old
	change(&row)
	tableOf[Certificate](t.next).put(t, &row)
	t.changes.keys = true
	return Done{Index: t.index}, nil
}

// PutACMEAccount stores the cluster's account.
type PutACMEAccount struct {
	Term    uint64
	Account ACMEAccount
	Time    int64
}

func (c PutACMEAccount) info() commandInfo {
	return commandInfo{kind: "PutACMEAccount", level: 3, at: c.Time, leader: true, term: c.Term}
}

func (c PutACMEAccount) apply(t *tx) (any, error) {
	t.changes.keys = true
	return upsert(t, &c.Account)
}

const (
	// maxAPIHosts limits the host names of the API.
	maxAPIHosts = 16
	// apiOwner owns those names in HostOwners. It is not a valid name of a namespace.
	apiOwner = "(API)"
)

var apiHostName = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?(\.[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?)*$`)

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
	Host      string // as rule.Host writes it
	Time      int64
}

func (c AddAPICertificate) info() commandInfo {
	return commandInfo{kind: "AddAPICertificate", level: 4, at: c.Time, request: c.RequestID,
		object: "certificate " + c.Host}
}

func (c AddAPICertificate) validate() error {
	if !apiHostName.MatchString(c.Host) || !Certifiable(c.Host) {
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
		return nil, fmt.Errorf("add certificate %s: the API has %d host names: %w", c.Host, maxAPIHosts, ErrLimit)
	}
	claims := slices.Collect(tableOf[ingressClaim](t.next).all())
	if slices.ContainsFunc(claims, func(x *ingressClaim) bool { return x.has(c.Host) && t.next.active(x) }) {
		return nil, fmt.Errorf("add certificate %s: a job uses that host name, see `drover ingress list -A`; "+
			"choose another name, or remove it from the job: %w", c.Host, ErrConflict)
	}
	// This discards an ingress certificate for the name, because workers have its key.
	tableOf[Certificate](t.next).put(t, &Certificate{CertificateWish: CertificateWish{Host: c.Host}, Renew: true,
		API: true})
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

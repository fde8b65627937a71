package state

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/state/rule"
)

// Certificate is a host name for which the cluster orders certificates through ACME. Its times are wall-clock times in
// nanoseconds since the Unix epoch, not cluster time.
type Certificate struct {
	CertificateWish
	Issued      *IssuedCertificate `json:",omitempty"` // the newest certificate; nil until one is issued
	Problem     string             `json:",omitempty"` // why the last order failed
	Failures    int                `json:",omitempty"` // consecutive failed orders
	Tried       int64              `json:",omitempty"` // when the last order finished
	Renew       bool               `json:",omitempty"` // a user has requested immediate renewal
	CreateIndex uint64
	ModifyIndex uint64
	// API marks a certificate of the API and the web UI. It has no namespace and no service, and only servers have its
	// key. From level 4 on.
	API bool `json:",omitempty"`
	// Orders records the recent orders. From level 4 on.
	Orders *OrderHistory `json:",omitempty"`
	// ProblemCause is the code for Problem. From level 5 on.
	ProblemCause cause.Code `json:",omitempty"`
}

// Wanted reports whether the certificate is in use and is therefore renewed.
func (c *Certificate) Wanted() bool { return c.API || c.Service != "" }

// CertificateWish is a service's request for a certificate.
type CertificateWish struct {
	Host      string
	Namespace string
	Service   string // "" if unused; the certificate is retained until it expires, because CAs limit issuance per name
	// Base makes the certificate of a wildcard cover the wildcard's domain too. From level 4 on.
	Base bool `json:",omitempty"`
	// Skipped is the reason why no certificate is ordered. From level 4 on.
	Skipped string `json:",omitempty"`
	// SkipCause is the code for Skipped, if it has one. From level 5 on.
	SkipCause cause.Code `json:",omitempty"`
}

// ServiceConfigured is the CertificateWish.Service of a wildcard that is listed in the servers' configuration.
const ServiceConfigured = "(configuration)"

// Names returns the names that the certificate should cover.
func (w CertificateWish) Names() []string {
	if w.Base {
		return []string{w.Host, strings.TrimPrefix(w.Host, "*.")}
	}
	return []string{w.Host}
}

// CertifiableWildcard reports whether a normalized host is a wildcard for which a CA can issue a certificate.
func CertifiableWildcard(host string) bool {
	domain, isWildcard := strings.CutPrefix(host, "*.")
	return isWildcard && isDNSName(domain) && !isPublicSuffix(host)
}

func isDNSName(host string) bool { return Certifiable(host) && apiHostName().MatchString(host) }

// certificateDomains returns the names in a router's tls.domains options.
func (t *tagParser) certificateDomains(g *tagObject) (names []string) {
	router, warnings := truncate(g.name, maxNameBytes), len(t.ignored)
	for _, option := range sortedKeys(g.options) {
		if !strings.HasPrefix(option, "tls.domains") {
			continue
		}
		for _, text := range g.list(option) {
			switch name, _ := rule.ParseHost(truncate(text, maxHostBytes)); {
			case strings.Contains(text, "${"): // not yet interpolated
			case len(names) == maxHosts, len(t.ignored)-warnings == maxHosts:
				t.ignored = append(t.ignored, fmt.Sprintf("router %q: only the first %d names in tls.domains get "+
					"certificates", router, maxHosts))
				return names
			case !isDNSName(name) && !CertifiableWildcard(name):
				t.ignored = append(t.ignored, fmt.Sprintf("router %q: %q in tls.domains gets no certificate; use a "+
					"name such as example.com or *.example.com", router, truncate(text, maxNameBytes)))
			case !slices.Contains(names, name):
				names = append(names, name)
			}
		}
	}
	return names
}

// IssuedCertificate is a certificate that a CA has signed.
type IssuedCertificate struct {
	Chain               []byte // PEM
	Key                 SealedKey
	Serial, Issuer      string
	Directory           string // ACME directory URL of the CA
	NotBefore, NotAfter int64
	Base                bool `json:",omitempty"` // see CertificateWish.Base
}

// SealedKey is a private key, encrypted in the same way as variables.
type SealedKey struct {
	Sealed  []byte
	DataKey string // ID of the DataKey that decrypts it
}

// ACMEAccount is the cluster's ACME account. The single row is created with the first order.
type ACMEAccount struct {
	Key         SealedKey
	Thumbprint  string // of the public key; sufficient for a node to respond to a challenge
	CreateIndex uint64
	ModifyIndex uint64
	Budget      OrderBudget `json:",omitzero"` // from level 4 on
}

// MaxCertificates limits the number of host names for which certificates are ordered.
const MaxCertificates = 5000

// SkippedOverLimit is the CertificateWish.Skipped of a name for which its namespace has no certificate left.
const SkippedOverLimit = "the namespace has used its share of the certificates"

func certificateTable() tableSpec[Certificate] {
	return tableSpec[Certificate]{
		name: "certificates", key: func(c *Certificate) string { return c.Host },
		backup:  backupPlain,
		indexes: func(c *Certificate) (*uint64, *uint64) { return &c.CreateIndex, &c.ModifyIndex },
		commands: []commandKind{command[WantCertificates](), command[NoteOrder](), command[RenewCertificate](),
			command[AddAPICertificate](), command[RemoveAPICertificate](), command[StartOrders](),
			command[SetChallengeRecords]()},
	}
}

func acmeAccountTable() tableSpec[ACMEAccount] {
	return tableSpec[ACMEAccount]{
		name: "acme-account", key: func(*ACMEAccount) string { return "" },
		backup:   backupPlain,
		indexes:  func(a *ACMEAccount) (*uint64, *uint64) { return &a.CreateIndex, &a.ModifyIndex },
		commands: []commandKind{command[PutACMEAccount]()},
	}
}

// Certificate returns the certificate of a host, or nil.
func (s *Snapshot) Certificate(host string) *Certificate { return tableOf[Certificate](s).get(host) }

// Certificates yields all certificates, ordered by host.
func (s *Snapshot) Certificates() iter.Seq[*Certificate] { return tableOf[Certificate](s).all() }

// ACMEAccount returns the cluster's ACME account. It returns nil if there is none, or if the account was restored from
// a backup without its data key.
func (s *Snapshot) ACMEAccount() *ACMEAccount {
	if a := tableOf[ACMEAccount](s).get(""); a != nil && s.DataKey(a.Key.DataKey) != nil {
		return a
	}
	return nil
}

// CertificatesIndex returns a Raft index at or after the last change to the certificates, or 0 before the first order.
func (s *Snapshot) CertificatesIndex() uint64 {
	if tableOf[ACMEAccount](s).count() == 0 {
		return 0
	}
	return max(changedAt[Certificate](s), changedAt[ACMEAccount](s))
}

// Usable returns the issued certificate. It returns nil if there is none, or if the certificate was restored from a
// backup without its data key.
func (s *Snapshot) Usable(c *Certificate) *IssuedCertificate {
	if c.Issued == nil || s.DataKey(c.Issued.Key.DataKey) == nil {
		return nil
	}
	return c.Issued
}

// WantCertificates updates the set of hosts that need certificates.
type WantCertificates struct {
	Term   uint64
	Wishes []CertificateWish
	Forget []string // hosts whose rows are deleted
	Time   int64
}

func (c WantCertificates) info() commandInfo {
	wildcards := slices.ContainsFunc(c.Wishes, func(w CertificateWish) bool { return w.Base || w.Skipped != "" })
	causes := slices.ContainsFunc(c.Wishes, func(w CertificateWish) bool { return w.SkipCause != "" })
	level := max(feature.Certificates, needs(feature.Wildcards, wildcards), needs(feature.Causes, causes))
	return commandInfo{kind: "WantCertificates", level: level, at: c.Time, leader: true, term: c.Term}
}

func (c WantCertificates) apply(t *tx) (any, error) {
	all := tableOf[Certificate](t.next)
	for _, host := range c.Forget {
		if !t.next.isAPIHost(host) { // it may have become an API host since the leader proposed this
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

// RenewCertificate requests the immediate renewal of a certificate.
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

// PutACMEAccount stores the cluster's ACME account.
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

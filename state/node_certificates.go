package state

import (
	"crypto/x509"
	"encoding/json"
	"math"
	"strings"
	"time"
)

// AttrCertificates is the node attribute that holds an encoded CertificateSet. A node without certificate files omits
// it.
const AttrCertificates = "unique.network.ingress.certificates"

const (
	maxCertificateSetBytes = 32 << 10
	anyCertifiedHost       = "*"
)

// CertificateSet holds the expiry in Unix seconds of each host name or wildcard.
type CertificateSet map[string]int64

// unknownCertificates returns a set that covers every host.
func unknownCertificates() CertificateSet { return CertificateSet{anyCertifiedHost: math.MaxInt64} }

// Add adds the names and addresses of a certificate.
func (s CertificateSet) Add(c *x509.Certificate) {
	for _, name := range c.DNSNames {
		s.extend(strings.ToLower(name), c.NotAfter.Unix())
	}
	for _, ip := range c.IPAddresses {
		s.extend(ip.String(), c.NotAfter.Unix())
	}
}

func (s CertificateSet) extend(name string, expiry int64) { s[name] = max(s[name], expiry) }

// Encode returns the value of AttrCertificates. A set that is too large becomes unknown.
func (s CertificateSet) Encode() string {
	text, _ := json.Marshal(s) // cannot fail for strings and integers
	if len(text) > maxCertificateSetBytes {
		return unknownCertificates().Encode()
	}
	return string(text)
}

// Merge adds the names in a value of AttrCertificates.
func (s CertificateSet) Merge(encoded string) {
	var other CertificateSet
	_ = json.Unmarshal([]byte(encoded), &other) // a missing attribute adds nothing
	for name, expiry := range other {
		s.extend(name, expiry)
	}
}

// Covers reports whether a host has a certificate that has not expired at date.
func (s CertificateSet) Covers(host string, date time.Time) bool {
	_, parent, _ := strings.Cut(host, ".")
	return max(s[host], s["*."+parent], s[anyCertifiedHost]) > date.Unix()
}

// RemoveUnknown keeps only the listed names, and reports whether a node had too many to list.
func (s CertificateSet) RemoveUnknown() bool {
	_, found := s[anyCertifiedHost]
	delete(s, anyCertifiedHost)
	return found
}

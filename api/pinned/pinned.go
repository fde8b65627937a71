package pinned

import (
	"crypto/x509"
	"encoding/pem"
	"slices"
)

const (
	// Protocol is the ALPN protocol that such a client offers. It is never negotiated.
	Protocol = "drover-cluster-ca"
	// AuthorityName is the common name of every cluster's CA. It appears in existing certificates and must not change.
	AuthorityName = "Drover cluster authority"
)

// NextProtos returns tls.Config.NextProtos for a client that trusts the cluster's CA.
func NextProtos() []string { return []string{Protocol, "http/1.1"} }

// NextProtosFor returns NextProtos if one of the roots is a cluster's CA, and nil otherwise.
func NextProtosFor(roots []*x509.Certificate) []string {
	if slices.ContainsFunc(roots, func(c *x509.Certificate) bool { return c.Subject.CommonName == AuthorityName }) {
		return NextProtos()
	}
	return nil
}

// NextProtosForPEM is like NextProtosFor but takes PEM-encoded certificates.
func NextProtosForPEM(text []byte) []string {
	var roots []*x509.Certificate
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			roots = append(roots, c)
		}
	}
	return NextProtosFor(roots)
}

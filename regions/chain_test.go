package regions

import (
	"crypto/x509"
	"testing"
	"time"
)

func TestOnlyRegionCertificatesAreAccepted(t *testing.T) {
	ca, now := newCA(t, nil), time.Now()
	peer := Peer{Name: "eu", Authorities: [][]byte{ca.Certificate}}

	// The signature covers the encoded certificate, so it stays valid when a parsed field changes.
	for name, change := range map[string]func(*x509.Certificate){
		"valid":          func(*x509.Certificate) {},
		"a CA":           func(c *x509.Certificate) { c.IsCA = true },
		"two identities": func(c *x509.Certificate) { c.URIs = append(c.URIs, c.URIs[0]) },
		"another scheme": func(c *x509.Certificate) { c.URIs[0].Scheme = "drover" },
		"no node":        func(c *x509.Certificate) { c.URIs[0].Path = "/eu" },
		"no region":      func(c *x509.Certificate) { c.URIs[0].Path = "//n1" },
	} {
		chain := issue(t, ca, Identity{Gateway, "eu", "n1"}, now)
		change(chain[0])

		_, claimed := Claim(chain)
		err := peer.Verify(chain, Gateway, now)
		if want := name == "valid"; claimed != want || (err == nil) != want {
			t.Errorf("%s: has an identity: %t, verification: %v", name, claimed, err)
		}
	}
}

func TestLinksMustLeadToThePeer(t *testing.T) {
	own, other, now := newCA(t, nil), newCA(t, nil), time.Now()
	peer := Peer{Name: "eu", Authorities: [][]byte{own.Certificate}}

	for previous, want := range map[*CertIssuer]bool{&own: true, &other: false} {
		chain := issue(t, newCA(t, previous), Identity{Gateway, "eu", "n1"}, now)
		if err := peer.Verify(chain, Gateway, now); (err == nil) != want {
			t.Errorf("got %v, want valid = %t", err, want)
		}
	}
}

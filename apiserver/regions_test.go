package apiserver

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/regions"
	"github.com/drover-io/drover/state"
)

// regionsFake reaches every region. Package agenttest pairs real ones.
type regionsFake struct{}

func (regionsFake) ServerAddresses() []string { return []string{"10.0.0.1:4647"} }

func (regionsFake) Reach(context.Context, []string, []byte) error { return nil }

// secureWithCA gives the cluster a CA that can sign, and returns a request to pair it with another that has the same.
func (m *matrix) secureWithCA() api.PairRequest {
	public, key, _ := ed25519.GenerateKey(rand.Reader)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "CA"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	if err != nil {
		m.h.t.Fatal(err)
	}

	encoded, _ := x509.MarshalPKCS8PrivateKey(key)
	m.h.must(state.FoundTrust{
		Term: testTerm, Keyring: state.Keyring{Certificate: cert, Key: encoded}, Time: 10,
		Founder: state.TrustedNode{NodeID: "s1", Key: "s1", Server: true},
	})
	m.secure()
	return api.PairRequest{ClusterID: "other", Servers: []string{"10.7.0.1:4647"}, Authority: cert}
}

// pair pairs the cluster with region us.
func (m *matrix) pair() {
	req := m.secureWithCA()
	m.h.must(state.PairRegion{
		Self: "global", Name: "us", ClusterID: req.ClusterID, Servers: req.Servers, Authority: req.Authority,
	})
}

// Regions returns the fixtures of the routes for regions.
func (fixtureSets) Regions() map[string]fixture {
	us := func(*matrix) string { return "us" }
	return map[string]fixture{
		"region.rename": {body: func(*matrix) any { return api.RenameRegionRequest{Name: "global"} }},
		"region.pair": {id: us, anyID: "it creates the peer",
			body: func(m *matrix) any { return m.secureWithCA() }},
		"region.unpair": {id: us, unknown: api.CodeNotFound, prepare: (*matrix).pair},

		"node-protocol.gateway-certificate": {as: "n1", prepare: (*matrix).pair, body: func(*matrix) any {
			_, public, _ := regions.NewKey()
			return api.GatewayCertificateRequest{NodeID: "n1", PublicKey: public}
		}},
	}
}

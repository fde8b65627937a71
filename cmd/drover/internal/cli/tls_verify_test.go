package cli

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"testing"
	"time"

	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/internal/testing/simtime"
)

// corporateCA returns a CA that differs from a cluster's only in its name.
func corporateCA() *trust.Authority {
	ca := must(trust.NewAuthority())
	cert := parseDER(ca.Certificate)[0]
	cert.RawSubject, cert.Subject.CommonName = nil, "Example Corp"

	key := must(x509.ParsePKCS8PrivateKey(ca.Key))
	ca.Certificate = must(x509.CreateCertificate(rand.Reader, cert, cert, cert.PublicKey, key))
	return ca
}

func TestAcceptedCertificates(t *testing.T) {
	cluster, corporate := must(trust.NewAuthority()), corporateCA()
	public := must(must(trust.Newcomer("n")).WebPublicKey())
	expired := must(cluster.SignWeb(public, []string{"a"}, time.Now().AddDate(-1, 0, 0)))

	v := &TLSVerifier{Given: []string{"a:443", "b:443"}}
	v.Trust(parseDER(cluster.Certificate, corporate.Certificate), false)
	for name, tt := range map[string]struct {
		leaf []byte
		want bool
	}{
		"the server name from the cluster's CA": {issueLeaf(cluster, trust.ServerName), true},
		"the server name from another CA":       {issueLeaf(corporate, trust.ServerName), false},
		"the host name from another CA":         {issueLeaf(corporate, "a"), true},
		"the name of another given address":     {issueLeaf(corporate, "b"), false},
		"expired":                               {expired, false},
	} {
		if err := v.Verify("a:443", parseDER(tt.leaf, cluster.Certificate)); (err == nil) != tt.want {
			t.Errorf("%s: got %v, want accepted = %t", name, err, tt.want)
		}
	}

	if v.Verify("a:443", nil) == nil {
		t.Error("an empty chain is accepted")
	}
}

func TestTransportVerifiesTheAgent(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		cluster := must(trust.NewAuthority())
		v := &TLSVerifier{}
		v.Trust(parseDER(cluster.Certificate), false)

		for ca, want := range map[*trust.Authority]bool{cluster: true, must(trust.NewAuthority()): false} {
			agent := must(trust.Newcomer("n"))
			agent.WebCertificate = must(ca.SignWeb(must(agent.WebPublicKey()), []string{"a"}, time.Now()))
			config := &tls.Config{Certificates: []tls.Certificate{*must(agent.Web())}}
			client, server := net.Pipe()
			go func() { _, _ = io.Copy(io.Discard, tls.Server(server, config)) }() // ends when client is closed

			transport := v.Transport(func(context.Context, string, string) (net.Conn, error) { return client, nil })
			if _, err := transport.DialTLSContext(t.Context(), "tcp", "a:443"); (err == nil) != want {
				t.Errorf("got %v, want accepted = %t", err, want)
			}
			_ = client.Close()
		}
	})
}

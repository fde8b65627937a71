package trust

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
)

func TestVisit(t *testing.T) {
	own, other := must(NewAuthority()), must(NewAuthority())
	for name, tt := range map[string]struct {
		issuer, presented *Authority
		host              string
		age               time.Duration
		want              bool
	}{
		"the host":             {own, own, "agent", 0, true},
		"any server":           {own, own, ServerName, 0, true},
		"another host":         {own, own, "worker", 0, false},
		"expired":              {own, own, "agent", webLifetime + time.Hour, false},
		"another cluster":      {other, other, "agent", 0, false},
		"only presents the CA": {other, own, "agent", 0, false},
	} {
		simtime.Test(t, func(t *testing.T) {
			m, now := must(Newcomer("n")), time.Now()
			m.Authorities = [][]byte{tt.presented.Certificate}
			m.WebCertificate = must(tt.issuer.SignWeb(must(m.WebPublicKey()), []string{tt.host}, now))

			client, server := net.Pipe()
			defer client.Close()
			_ = client.SetDeadline(now.Add(time.Minute)) // an alert blocks while the server is still writing
			config := &tls.Config{Certificates: []tls.Certificate{*must(m.Web())}, SessionTicketsDisabled: true}
			go func() { _, _ = io.Copy(io.Discard, tls.Server(server, config)) }() // ends when client is closed

			ca, err := invitationTo(own).Visit(t.Context(), client, "agent", now.Add(tt.age))
			if (err == nil) != tt.want || bytes.Equal(ca, own.Certificate) != tt.want {
				t.Errorf("%s: got a CA of %d bytes and %v, want accepted = %t", name, len(ca), err, tt.want)
			}
		})
	}
}

func TestWebCertificateHasNoWildcards(t *testing.T) {
	m := newFounder(t, "a")
	der := must(m.Authority.SignWeb(must(m.WebPublicKey()), []string{"*.drover"}, time.Now()))
	if parseChain(der)[0].VerifyHostname(ServerName) == nil {
		t.Errorf("the certificate is valid for %s", ServerName)
	}
}

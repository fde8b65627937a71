package gateway

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/regions"
	"github.com/drover-io/drover/state"
)

func TestHandshakeRequiresAPairedRegion(t *testing.T) {
	eu, us := pair(t)
	for client, want := range map[*region]bool{eu: true, newRegion(t, "ap"): false} {
		conn := tls.ConnectionState{PeerCertificates: []*x509.Certificate{must(client.Certificate()).Leaf}}
		if err := us.serverTLS().VerifyConnection(conn); (err == nil) != want {
			t.Errorf("%s: got %v, want accepted = %t", client.name, err, want)
		}
	}
}

func TestRevocationBeforeTheFirstRequest(t *testing.T) {
	eu, us := pair(t)
	socket, addr := listen(t)
	client := must(net.Dial("tcp", addr.String()))
	defer client.Close()
	handshakes := &limit.Unverified{MaxConns: 1, MaxBytes: maxHandshakeBytes, MaxAge: time.Hour}
	in := must(inboundListener{socket, handshakes}.Accept()).(*inbound)
	defer in.Close()

	us.change(func(n *state.NetRegions, _ *state.NetService) {
		n.Peers[0].Revoked = []uint64{regions.NodeHash("n1")}
	})
	req := httptest.NewRequestWithContext(context.WithValue(t.Context(), inboundKey{}, in), "GET", "https://us/", nil)
	req.TLS.PeerCertificates = []*x509.Certificate{must(eu.Certificate()).Leaf}
	us.serveTunnel(httptest.NewRecorder(), req)

	if in.open.Err() == nil {
		t.Error("the connection stays open")
	}
}

func TestExpiredCertificateIsNotUsed(t *testing.T) {
	r := newRegion(t, "eu")
	key, public, _ := regions.NewKey()
	id := regions.Identity{Role: regions.Gateway, Region: "eu", NodeID: "n1"}
	r.use(&regions.Credentials{Key: key, Chain: must(r.ca.Issue(id, public, time.Now().AddDate(-1, 0, 0)))})

	if _, err := r.Certificate(); err == nil {
		t.Error("the gateway uses the certificate")
	}
}

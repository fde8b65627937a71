package agent

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"reflect"
	"testing"
	"time"

	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/gossip"
)

// newTestMember returns a member with an API certificate for 10.0.0.1.
func newTestMember(t *testing.T) *trust.Member {
	t.Helper()
	m, err := trust.Founder("n1")
	if err != nil {
		t.Fatal(err)
	}
	public, err := m.WebPublicKey()
	if err != nil {
		t.Fatal(err)
	}
	if m.WebCertificate, err = m.Authority.SignWeb(public, []string{"10.0.0.1"}, time.Now()); err != nil {
		t.Fatal(err)
	}
	return m
}

// connFrom is a connection with a given remote IP address.
type connFrom struct {
	net.Conn
	ip string
}

func (c connFrom) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(c.ip), Port: 50000} }
func (c connFrom) LocalAddr() net.Addr  { return &net.TCPAddr{IP: net.ParseIP("10.0.0.1"), Port: 4646} }

// chanListener is a listener that accepts the connections sent on it.
type chanListener chan net.Conn

func (p chanListener) Accept() (net.Conn, error) {
	if c, open := <-p; open {
		return c, nil
	}
	return nil, net.ErrClosed
}
func (p chanListener) Close() error   { return nil }
func (p chanListener) Addr() net.Addr { return &net.TCPAddr{} }

// TestUserListener checks that HTTPS is served, that plain HTTP is served only locally or where the configuration
// allows it, and that other plain requests are redirected.
func TestUserListener(t *testing.T) {
	m := newTestMember(t)
	roots := x509.NewCertPool()
	root, err := x509.ParseCertificate(m.Authority.Certificate)
	if err != nil {
		t.Fatal(err)
	}
	roots.AddCert(root)
	for _, c := range []struct {
		from, url      string
		open, insecure bool
		want           int // 0 means no response
	}{
		{"10.0.0.9", "https://10.0.0.1:4646/", false, false, 200},
		{"10.0.0.9", "https://10.0.0.2:4646/", false, false, 0}, // not in the certificate
		{"10.0.0.9", "http://10.0.0.1:4646/", false, false, 308},
		{"10.0.0.9", "http://10.0.0.1:4646/", false, true, 200},
		{"10.0.0.9", "http://10.0.0.1:4646/", true, false, 200},
		{"10.0.0.9", "https://10.0.0.1:4646/", true, false, 0}, // an open cluster has no certificate
		{"10.0.0.1", "http://10.0.0.1:4646/", false, false, 200},
		{"127.0.0.1", "http://10.0.0.1:4646/", false, false, 200},
	} {
		a := &Agent{cfg: config.Config{Insecure: c.insecure}, peerTLS: newPeerTLS(m), self: &self{}}
		a.self.current.Store(&a.cfg)
		if c.open {
			a.peerTLS = newPeerTLS(nil)
		}
		l := make(chanListener, 1)
		s := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(
			func(http.ResponseWriter, *http.Request) {})}
		done := make(chan error, 1)
		go func() { done <- s.Serve(userListener{l, a}) }()
		client := &http.Client{
			Transport: &http.Transport{
				TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
				DialContext: func(context.Context, string, string) (net.Conn, error) {
					clientEnd, serverEnd := net.Pipe()
					l <- connFrom{serverEnd, c.from}
					return clientEnd, nil
				},
			},
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		}
		got := 0
		if r, err := client.Get(c.url); err == nil {
			got = r.StatusCode
			_ = r.Body.Close()
		}
		if got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
		client.CloseIdleConnections()
		close(l)
		<-done
		_ = s.Close()
	}
}

// TestGossipKeys checks that while a cluster is being secured, gossip still accepts the configured key or plaintext.
func TestGossipKeys(t *testing.T) {
	own := []byte("0123456789abcdef")
	next := []byte("a key of the cluster's authority")
	for _, c := range []struct {
		name      string
		encrypted bool
		member    *trust.Member
		want      gossip.Keys
	}{
		{"open", false, nil, gossip.Keys{}},
		{"open, with a key", true, nil, gossip.Keys{List: [][]byte{own}}},
		{"learns", false, &trust.Member{Clear: trust.ClearSpoken},
			gossip.Keys{List: [][]byte{next}, SpeakClear: true, HearClear: true}},
		{"uses", false, &trust.Member{Clear: trust.ClearHeard}, gossip.Keys{List: [][]byte{next}, HearClear: true}},
		{"learns, with a key", true, &trust.Member{Clear: trust.ClearSpoken}, gossip.Keys{List: [][]byte{own, next}}},
		{"uses, with a key", true, &trust.Member{Clear: trust.ClearHeard}, gossip.Keys{List: [][]byte{next, own}}},
		{"secure", true, &trust.Member{}, gossip.Keys{List: [][]byte{next}}},
	} {
		a := &Agent{}
		if c.encrypted {
			a.cfg.Server.Encrypt = "MDEyMzQ1Njc4OWFiY2RlZg=="
		}
		if c.member != nil {
			c.member.GossipKeys = [][]byte{next}
		}
		if got := a.gossipKeys(c.member); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
		}
	}
}

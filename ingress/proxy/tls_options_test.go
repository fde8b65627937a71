package proxy

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// newIdentity returns a self-signed client certificate, which is also its own CA, and its PEM form.
func newIdentity(t *testing.T, name string) (*tls.Certificate, string) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{SerialNumber: big.NewInt(7), Subject: pkix.Name{CommonName: name}, IsCA: true,
		BasicConstraintsValid: true, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key},
		string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

// overTLS returns the status and body of a request on a new connection, or "failed".
func (s *site) overTLS(config *tls.Config, host, path string) string {
	config.InsecureSkipVerify = true
	transport := &http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: true}
	defer transport.CloseIdleConnections()
	req, _ := http.NewRequest(http.MethodGet, "https://"+s.https+path, nil)
	req.Host = host
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return "failed"
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return fmt.Sprint(resp.Proto, " ", resp.StatusCode, " ", string(body))
}

func TestClientCertificates(t *testing.T) {
	ann, staffCA := newIdentity(t, "ann")
	bob, partnerCA := newIdentity(t, "bob")
	route := func(rule, name string, kind tls.ClientAuthType, ca string) state.Route {
		return state.Route{Rule: rule, Priority: len(rule), Middlewares: []state.Middleware{
			{TLS: &state.RouteTLS{Name: name, ClientAuth: int(kind), CAs: ca}},
			{PassClientCert: &state.RoutePassClientCert{Info: []string{"subject.commonname", "serialnumber"}}}}}
	}
	s := newSite(t, route("Host(`staff`)", "staff", tls.RequireAndVerifyClientCert, staffCA),
		route("Host(`partner`)", "partner", tls.RequireAndVerifyClientCert, partnerCA),
		route("Host(`partner`) && Path(`/staff`)", "staff", tls.RequireAndVerifyClientCert, staffCA),
		route("Host(`optional`)", "optional", tls.VerifyClientCertIfGiven, staffCA),
		route("Host(`any`)", "any", tls.RequireAnyClientCert, ""),
		route("HostRegexp(`^x[0-9]+$`)", "staff", tls.RequireAndVerifyClientCert, staffCA),
		state.Route{Rule: "Host(`open`)"})
	s.serveWith(listHeaders(clientCertInfoHeader))
	const isAnn = "HTTP/2.0 200 " + clientCertInfoHeader + "=Subject%3D%22CN%3Dann%22%3BSerialNumber%3D%227%22"
	for _, c := range []struct {
		sni, host, path string
		cert            *tls.Certificate
		want            string
	}{
		{"staff", "staff", "/", ann, isAnn},
		{"STAFF", "staff:443", "/", ann, isAnn},
		{"x1", "x1", "/", ann, isAnn},
		{"staff", "staff", "/", nil, "failed"},
		{"staff", "staff", "/", bob, "failed"},
		{"open", "open", "/", nil, " 200 "},
		{"open", "staff", "/", ann, " 421 "},
		{"", "staff", "/", nil, " 421 "},
		{"any", "staff", "/", ann, " 421 "},
		{"any", "any", "/", bob, " 200 "},
		{"optional", "optional", "/", nil, " 200 "},
		{"optional", "optional", "/", bob, "failed"},
		{"optional", "staff", "/", nil, " 421 "},
		{"partner", "partner", "/", ann, " 421 "}, // the handshake used the options of /staff
		{"partner", "partner", "/staff", bob, "failed"},
	} {
		config := &tls.Config{ServerName: c.sni}
		if c.cert != nil {
			config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
				return c.cert, nil
			}
		}
		if got := s.overTLS(config, c.host, c.path); !strings.Contains(got, c.want) {
			t.Errorf("SNI %q, %s%s: got %q, want %q", c.sni, c.host, c.path, got, c.want)
		}
	}
	s.expect(302, "https://staff/", "GET", "http:///", "", "Host: staff")
	s.proxy.Trust([]netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")})
	s.expect(403, "certificate is required", "GET", "http:///", "", "Host: staff", "X-Forwarded-Proto: https")
}

func TestDefaultTLSOptions(t *testing.T) {
	s := newSite(t, state.Route{Middlewares: []state.Middleware{{Headers: &state.RouteHeaders{},
		TLS: &state.RouteTLS{Name: state.DefaultTLSOptions, MinVersion: tls.VersionTLS13, SNIStrict: true}}}})
	s.serveWith(respondWith(""))
	cert, err := selfSigned("shop")
	if err == nil {
		cert.Leaf, err = x509.ParseCertificate(cert.Certificate[0])
	}
	if err != nil {
		t.Fatal(err)
	}
	s.proxy.certs.Store(&[]tls.Certificate{cert})
	for config, want := range map[*tls.Config]string{{ServerName: "shop"}: " 200 ", {ServerName: "other"}: "failed",
		{}: "failed", {ServerName: "shop", MaxVersion: tls.VersionTLS12}: "failed"} {
		if got := s.overTLS(config, "shop", "/"); !strings.Contains(got, want) {
			t.Errorf("SNI %q, version %x: got %q, want %q", config.ServerName, config.MaxVersion, got, want)
		}
	}
	s.expect(200, "", "GET", "http:///", "")
}

// TestTLSOptionsByEntryPoint checks that a host can require certificates on one entry point and not on another.
func TestTLSOptionsByEntryPoint(t *testing.T) {
	mtls := state.Middleware{TLS: &state.RouteTLS{Name: "mtls", ClientAuth: int(tls.RequireAnyClientCert)}}
	for allow, want := range map[string]string{"127.0.0.1": " 200 ", "192.0.2.1": "failed"} {
		s := newSite(t, state.Route{Rule: "Host(`wiki`)", Entry: "lan/https"},
			state.Route{Rule: "Host(`wiki`)", Entry: state.EntryHTTPS, Middlewares: []state.Middleware{mtls}})
		var err error
		s.table.Ingress, err = s.table.Ingress.With(state.EntryPoint{Name: "lan", Ports: []int{443},
			Allow: []string{allow}})
		if err != nil {
			t.Fatal(err)
		}
		s.serveWith(respondWith(""))
		if got := s.overTLS(&tls.Config{ServerName: "wiki"}, "wiki", "/"); !strings.Contains(got, want) {
			t.Errorf("lan allows %s: got %q, want %q", allow, got, want)
		}
	}
}

package e2e

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/internal/testing/need"
)

// certificates checks that certificates are ordered once, are served by every node, and survive the loss of the leader
// and of all agents. A name that does not resolve must be reported with the reason.
func (s *secureScenario) certificates(t *testing.T) {
	roots := s.ca.start(t, s.bed.Wire.HostIP())
	s.ca.names.Store("shop.test.", s.bed.Nodes[2].IP)
	w := helloJob{id: "shop", count: 1, image: s.image, node: s.via.Name, group: `service {
      name = "shop"
      port = "http"
      tags = ["traefik.http.routers.a.rule=Host(` + "`late.test`" + `)", "traefik.http.routers.a.tls.certresolver=le"]
      ingress {
        hosts    = ["shop.test"]
        tls      = "auto"
        redirect = true
      }
    }`}
	command(t, s.via, 0, "job", "run", w.file(t))
	first := s.waitServed(t, roots, "shop.test", "")
	eventually(t, 20*time.Second, "health reports the unresolvable name", func(ctx context.Context) error {
		if out, _ := s.via.Drover(ctx, "health"); !strings.Contains(out, "late.test: has no certificate") {
			return errors.New(out)
		}
		return nil
	})
	wantOutput(t, command(t, s.via, 0, "ingress", "certificates"), "valid", "failed", "the CA responded")

	command(t, s.via, 0, "operator", "raft", "transfer-leadership")
	s.ca.names.Store("late.test.", s.bed.Nodes[1].IP)
	s.renew(t, "late.test")
	s.waitServed(t, roots, "late.test", "")
	if s.waitServed(t, roots, "shop.test", "") != first {
		t.Error("the new leader ordered an existing certificate again")
	}
	s.apiBehindIngress(t, roots)
	s.renew(t, "shop.test")
	second := s.waitServed(t, roots, "shop.test", first)
	for _, n := range s.bed.Nodes {
		if found := filesWith(t, filepath.Join(n.Dir, "data", "raft"), "LS0tLS1CRUdJTiBFQyBQUklW"); len(found) > 0 {
			t.Errorf("a private key is in %q", found) // "-----BEGIN EC PRIV" in base64, as JSON encodes bytes
		}
		if err := n.KillAgent(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	last := s.bed.Nodes[2]
	if err := errors.Join(last.PowerOff(), last.Boot(), last.StartAgent()); err != nil {
		t.Fatal(err)
	}
	if s.waitServed(t, roots, "shop.test", "") != second {
		t.Error("a node that started without servers has a different certificate")
	}
}

// renew orders a certificate manually. It tries twice, because an order from before the name resolved may still be
// failing.
func (s *secureScenario) renew(t *testing.T, host string) {
	t.Helper()
	if _, err := s.via.Drover(t.Context(), "ingress", "renew", host); err != nil {
		wantOutput(t, command(t, s.via, 0, "ingress", "renew", host), "The certificate was issued by")
	}
}

// waitServed waits until all nodes serve a host's page with the same certificate, other than old, and returns its
// serial number.
func (s *secureScenario) waitServed(t *testing.T, roots *x509.CertPool, host, old string) (serial string) {
	t.Helper()
	c := &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: host}}}
	eventually(t, 20*time.Second, "all nodes serve "+host, func(context.Context) error {
		for i, n := range s.bed.Nodes {
			res, err := c.Do(&http.Request{URL: &url.URL{Scheme: "https", Host: n.IP.String()}, Host: host})
			if err != nil {
				return err
			}
			got := res.TLS.PeerCertificates[0].SerialNumber.String()
			if res.Body.Close() != nil || res.StatusCode != http.StatusOK || got == old || i > 0 && got != serial {
				return fmt.Errorf("%s responds with %s and certificate %s", n.Name, res.Status, got)
			}
			serial = got
		}
		return nil
	})
	return serial
}

// pebble is Let's Encrypt's ACME test server, together with a DNS server for it.
type pebble struct {
	dir   string
	names sync.Map // maps DNS names to IP addresses
}

func (p *pebble) file(name string) string { return filepath.Join(p.dir, name) }

// ServeDNS answers A queries for the stored names.
func (p *pebble) ServeDNS(w dns.ResponseWriter, q *dns.Msg) {
	a, question := new(dns.Msg).SetReply(q), q.Question[0]
	if ip, known := p.names.Load(question.Name); known && question.Qtype == dns.TypeA {
		head := dns.RR_Header{Name: question.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}
		a.Answer = []dns.RR{&dns.A{Hdr: head, A: ip.(net.IP)}}
	}
	_ = w.WriteMsg(a) // pebble reports missing responses
}

// start runs pebble and the DNS server on an address until the test ends, and returns the roots of the certificates
// that it issues.
func (p *pebble) start(t *testing.T, at net.IP) *x509.CertPool {
	t.Helper()
	need.Program(t, "pebble")
	resolver := net.JoinHostPort(at.String(), "8053")
	udp, err := net.ListenPacket("udp", resolver)
	tcp, otherErr := net.Listen("tcp", resolver) // newer versions of pebble query over TCP
	if err := errors.Join(err, otherErr, p.configure(at)); err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	wg.Go(func() { _ = dns.ActivateAndServe(nil, udp, p) })
	wg.Go(func() { _ = dns.ActivateAndServe(tcp, nil, p) })
	cmd := exec.CommandContext(t.Context(), "pebble", "-config", p.file("config.json"), "-dnsserver", resolver)
	cmd.Env = []string{"PEBBLE_VA_NOSLEEP=1"}
	var output []byte
	wg.Go(func() { output, _ = cmd.CombinedOutput() })
	t.Cleanup(func() {
		_, _ = udp.Close(), tcp.Close()
		wg.Wait()
		if t.Failed() {
			t.Logf("pebble:\n%s", output)
		}
	})
	roots := x509.NewCertPool()
	c := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	eventually(t, 20*time.Second, "pebble responds", func(context.Context) error {
		res, err := c.Get(fmt.Sprintf("https://%s:15000/roots/0", at))
		if err != nil {
			return err
		}
		text, err := io.ReadAll(res.Body)
		roots.AppendCertsFromPEM(text)
		return errors.Join(err, res.Body.Close())
	})
	return roots
}

func (p *pebble) configure(at net.IP) error {
	public, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		return err
	}
	own := &x509.Certificate{IPAddresses: []net.IP{at}, NotBefore: time.Now(), NotAfter: time.Now().Add(time.Hour)}
	cert, err := x509.CreateCertificate(rand.Reader, own, own, public, key)
	der, otherErr := x509.MarshalPKCS8PrivateKey(key)
	config := fmt.Sprintf(`{"pebble": {"listenAddress": "%s:14000", "managementListenAddress": "%[1]s:15000",
		"certificate": %q, "privateKey": %q, "httpPort": 80, "tlsPort": 443}}`, at, p.file("cert.pem"), p.file("key.pem"))
	return errors.Join(err, otherErr, os.WriteFile(p.file("config.json"), []byte(config), 0o600),
		os.WriteFile(p.file("cert.pem"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), 0o600),
		os.WriteFile(p.file("key.pem"), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600))
}

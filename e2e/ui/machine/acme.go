package main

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
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/internal/testing/waitfor"
)

const (
	siteName = "shop.test."

	certFile   = "acme.pem" // the HTTPS certificate of the ACME server itself
	keyFile    = "acme.key"
	configFile = "acme.json"
	rootFile   = "root.pem" // the root of the certificates that it issues

	pebbleConfig = `{"pebble": {"listenAddress": ":14000", "managementListenAddress": ":15000",
	"certificate": %q, "privateKey": %q, "httpPort": 80, "tlsPort": 443}}`
)

// acmeServer is Pebble, Let's Encrypt's ACME test server, with a DNS server that knows only siteName.
type acmeServer struct {
	dir     string
	site    net.IP
	closers []func() error
	running errgroup.Group
}

func (a *acmeServer) file(name string) string { return filepath.Join(a.dir, name) }

// ServeDNS answers A queries for siteName.
func (a *acmeServer) ServeDNS(w dns.ResponseWriter, q *dns.Msg) {
	reply, question := new(dns.Msg).SetReply(q), q.Question[0]
	if question.Name == siteName && question.Qtype == dns.TypeA {
		head := dns.RR_Header{Name: siteName, Rrtype: dns.TypeA, Class: dns.ClassINET}
		reply.Answer = []dns.RR{&dns.A{Hdr: head, A: a.site}}
	}
	_ = w.WriteMsg(reply) // Pebble reports missing responses
}

// configure writes the files of a server at the given address, and returns its certificate.
func (a *acmeServer) configure(at net.IP) ([]byte, error) {
	public, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, err
	}
	own := &x509.Certificate{IPAddresses: []net.IP{at}, NotBefore: time.Now(), NotAfter: time.Now().Add(time.Hour)}
	cert, certErr := x509.CreateCertificate(rand.Reader, own, own, public, key)
	der, keyErr := x509.MarshalPKCS8PrivateKey(key)
	cert = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})
	return cert, errors.Join(certErr, keyErr,
		os.WriteFile(a.file(configFile), fmt.Appendf(nil, pebbleConfig, a.file(certFile), a.file(keyFile)), 0o600),
		os.WriteFile(a.file(certFile), cert, 0o600),
		os.WriteFile(a.file(keyFile), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600))
}

// start runs the servers on the address at, and writes rootFile. siteName resolves to site.
func (a *acmeServer) start(ctx context.Context, at, site net.IP) error {
	a.site = site
	cert, err := a.configure(at)
	if err != nil {
		return err
	}
	resolver := net.JoinHostPort(at.String(), "8053")
	udp, udpErr := net.ListenPacket("udp", resolver)
	tcp, tcpErr := net.Listen("tcp", resolver) // newer versions of Pebble query over TCP
	if err := errors.Join(udpErr, tcpErr); err != nil {
		return err
	}
	a.closers = []func() error{udp.Close, tcp.Close}
	a.running.Go(func() error { return dns.ActivateAndServe(nil, udp, a) })
	a.running.Go(func() error { return dns.ActivateAndServe(tcp, nil, a) })

	cmd := exec.Command("pebble", "-config", a.file(configFile), "-dnsserver", resolver)
	cmd.Env = []string{"PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=0"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return err
	}
	a.closers = append(a.closers, cmd.Process.Kill)
	a.running.Go(cmd.Wait)

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(cert)
	client := &http.Client{Timeout: 5 * time.Second,
		Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	_, err = waitfor.Poll(ctx, time.Minute, 50*time.Millisecond, func(context.Context) error {
		res, err := client.Get(fmt.Sprintf("https://%s:15000/roots/0", at))
		if err != nil {
			return err
		}
		root, err := io.ReadAll(res.Body)
		return errors.Join(err, res.Body.Close(), os.WriteFile(a.file(rootFile), root, 0o600))
	})
	return err
}

// stop stops what start has started. The errors of the servers only say that they were stopped.
func (a *acmeServer) stop() {
	for _, closeServer := range a.closers {
		_ = closeServer()
	}
	_ = a.running.Wait()
}

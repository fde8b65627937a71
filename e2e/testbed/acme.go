package testbed

import (
	"bytes"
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
	"runtime"
	"sync"
	"syscall"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/internal/testing/waitfor"
)

const (
	certFile   = "acme.pem" // the HTTPS certificate of the ACME server itself
	keyFile    = "acme.key"
	configFile = "acme.json"

	pebbleConfig = `{"pebble": {"listenAddress": "%s:14000", "managementListenAddress": "%[1]s:15000",
	"certificate": %q, "privateKey": %q, "httpPort": 80, "tlsPort": 443}}`
)

// ACME is Pebble, Let's Encrypt's ACME test server, with a DNS server for it.
type ACME struct {
	Dir   string   // for its files
	Env   []string // additional environment of Pebble
	Names sync.Map // the net.IP of each fully qualified name that resolves

	output  bytes.Buffer
	closers []func() error
	running errgroup.Group
}

// AgentConfig points agents at the server. It is a value for Options.ConfigFor.
func (a *ACME) AgentConfig(host net.IP) string {
	const config = "ingress {\nacme {\ndirectory = \"https://%s:14000/dir\"\nca_file = %q\n}\n}\n"
	return fmt.Sprintf(config, host, a.file(certFile))
}

func (a *ACME) file(name string) string { return filepath.Join(a.Dir, name) }

// ServeDNS answers A queries for Names.
func (a *ACME) ServeDNS(w dns.ResponseWriter, q *dns.Msg) {
	reply, question := new(dns.Msg).SetReply(q), q.Question[0]
	if ip, known := a.Names.Load(question.Name); known && question.Qtype == dns.TypeA {
		head := dns.RR_Header{Name: question.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}
		reply.Answer = []dns.RR{&dns.A{Hdr: head, A: ip.(net.IP)}}
	}
	_ = w.WriteMsg(reply) // Pebble reports missing responses
}

// configure writes the files of a server at the given address, and returns its certificate.
func (a *ACME) configure(at net.IP) ([]byte, error) {
	cert, err := writeCertificate(at, a.file(certFile), a.file(keyFile))
	config := fmt.Appendf(nil, pebbleConfig, at, a.file(certFile), a.file(keyFile))
	return cert, errors.Join(err, os.WriteFile(a.file(configFile), config, 0o600))
}

// writeCertificate writes a self-signed certificate for an address and its key, and returns the certificate.
func writeCertificate(at net.IP, certPath, keyPath string) ([]byte, error) {
	public, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, err
	}
	own := &x509.Certificate{IPAddresses: []net.IP{at}, NotBefore: time.Now(), NotAfter: time.Now().Add(time.Hour)}
	cert, certErr := x509.CreateCertificate(rand.Reader, own, own, public, key)
	der, keyErr := x509.MarshalPKCS8PrivateKey(key)
	cert = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})
	return cert, errors.Join(certErr, keyErr,
		os.WriteFile(certPath, cert, 0o600),
		os.WriteFile(keyPath, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600))
}

// Start runs the servers on an address, and returns the root of the certificates that they issue, in PEM.
func (a *ACME) Start(ctx context.Context, at net.IP, timeout time.Duration) (root []byte, err error) {
	cert, err := a.configure(at)
	if err != nil {
		return nil, err
	}
	resolver := net.JoinHostPort(at.String(), "8053")
	udp, udpErr := net.ListenPacket("udp", resolver)
	tcp, tcpErr := net.Listen("tcp", resolver) // newer versions of Pebble query over TCP
	if err := errors.Join(udpErr, tcpErr); err != nil {
		return nil, err
	}
	a.closers = []func() error{udp.Close, tcp.Close}
	a.running.Go(func() error { return dns.ActivateAndServe(nil, udp, a) })
	a.running.Go(func() error { return dns.ActivateAndServe(tcp, nil, a) })

	cmd := exec.Command("pebble", "-config", a.file(configFile), "-dnsserver", resolver)
	cmd.Env = append([]string{"PEBBLE_VA_NOSLEEP=1"}, a.Env...)
	cmd.Stdout, cmd.Stderr = &a.output, &a.output
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	started := make(chan error)
	a.running.Go(func() error {
		runtime.LockOSThread() // Pdeathsig fires when the starting thread exits, as those of InNetNS do
		defer runtime.UnlockOSThread()
		started <- cmd.Start()
		return cmd.Wait()
	})
	if err := <-started; err != nil {
		return nil, err
	}
	a.closers = append(a.closers, cmd.Process.Kill)

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(cert)
	client := &http.Client{Timeout: 5 * time.Second,
		Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	_, err = waitfor.Poll(ctx, timeout, 50*time.Millisecond, func(context.Context) error {
		res, err := client.Get(fmt.Sprintf("https://%s:15000/roots/0", at))
		if err != nil {
			return err
		}
		root, err = io.ReadAll(res.Body)
		return errors.Join(err, res.Body.Close())
	})
	return root, err
}

// Stop stops what Start has started, and returns Pebble's output.
func (a *ACME) Stop() string {
	for _, closeServer := range a.closers {
		_ = closeServer()
	}
	_ = a.running.Wait() // the errors only say that the servers were stopped
	return a.output.String()
}

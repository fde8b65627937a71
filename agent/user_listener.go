package agent

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/pinned"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/internal/pause"
)

// userListener accepts API connections over HTTPS. It also accepts plain HTTP from the local host, and from anywhere if
// the cluster is open or the configuration allows it.
type userListener struct {
	net.Listener
	a *Agent
}

func (a *Agent) listenForUsers(ctx context.Context, addr string) (net.Listener, error) {
	if files := a.cfg.TLS; files.CertFile != "" {
		if _, err := tls.LoadX509KeyPair(files.CertFile, files.KeyFile); err != nil {
			return nil, fmt.Errorf("tls { cert_file, key_file }: %w", err)
		}
	}
	l, err := a.network.Listen(ctx, addr)
	if err != nil {
		return nil, err
	}
	return userListener{l, a}, nil
}

// Accept returns the next connection. Its protocol is detected on first use.
func (l userListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &userConn{Conn: c, a: l.a}, nil
}

// URL returns the advertised API URL. It uses HTTPS in a secure cluster, unless the address is a loopback address.
func (a *Agent) URL() string {
	host, _, err := net.SplitHostPort(a.addrs.http)
	if ip := net.ParseIP(host); err == nil && a.Secured() && !ip.IsLoopback() {
		return "https://" + a.externalAddr()
	}
	return "http://" + a.addrs.http
}

// externalAddr returns the address of the API for links. The public address does not replace one that is configured
// for the API alone, as in a VPN. Nor does it on a worker, whose certificate may not include it.
func (a *Agent) externalAddr() string {
	if host, _, _ := net.SplitHostPort(a.addrs.http); host != a.addrs.hostIP || !a.cfg.Server.Enabled {
		return a.addrs.http
	}
	return a.cfg.Location().External(a.addrs.http)
}

// firstCertificateWait is how long a TLS handshake waits for the agent's first API certificate.
const firstCertificateWait = 3 * time.Second

// certificate selects the API certificate. It prefers the ACME certificate for the requested name, unless the client
// trusts the cluster's CA; then the operator's certificate, read from disk each time; and finally the one that the
// cluster has signed.
func (a *Agent) certificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	if a.server != nil && !slices.Contains(hello.SupportedProtos, pinned.Protocol) {
		if pair, err := a.apiCerts.get(a.server.Store().Snapshot(), hello.ServerName); pair != nil || err != nil {
			return pair, err
		}
	}
	if files := a.Config().TLS; files.CertFile != "" {
		pair, err := tls.LoadX509KeyPair(files.CertFile, files.KeyFile)
		return &pair, err
	}
	m := a.peerTLS.keys()
	if m == nil {
		return nil, errors.New("the cluster is open and has no certificates: use http")
	}
	// The server that creates a cluster accepts invitations shortly before it has fetched its first certificate.
	ctx, cancel := context.WithTimeout(hello.Context(), firstCertificateWait)
	defer cancel()
	for len(m.WebCertificate) == 0 && pause.For(ctx, keyCheckInterval/10) == nil {
		m = a.peerTLS.keys()
	}
	return m.Web()
}

// allowsPlaintext reports whether a connection may use plain HTTP. Local traffic always may, because it never leaves
// the host.
func (a *Agent) allowsPlaintext(c net.Conn) bool {
	if a.cfg.Insecure || !a.Secured() {
		return true
	}
	from, _, err := net.SplitHostPort(c.RemoteAddr().String())
	to, _, localErr := net.SplitHostPort(c.LocalAddr().String())
	ip := net.ParseIP(from)
	return err == nil && localErr == nil && ip != nil && (ip.IsLoopback() || from == to)
}

// userConn is a connection that uses TLS or plain HTTP, depending on the client's first byte.
type userConn struct {
	net.Conn
	a       *Agent
	once    sync.Once
	inner   net.Conn
	err     error
	tlsConn atomic.Pointer[tls.Conn]
}

func (c *userConn) detectProtocol() {
	raw := &peekedConn{Conn: c.Conn, r: bufio.NewReaderSize(c.Conn, 4096)}
	first, err := raw.r.Peek(1)
	switch {
	case err != nil:
		c.err = err
	case first[0] == trust.FirstByte:
		s := tls.Server(raw, &tls.Config{
			GetCertificate: c.a.certificate, MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1"},
		})
		c.inner = s
		c.tlsConn.Store(s)
		c.err = handshakeWithUser(s)
	case c.a.allowsPlaintext(c.Conn):
		c.inner = raw
	default:
		c.err = rejectPlaintext(raw)
	}
}

// userHandshakeTimeout equals that of Go's HTTP client. Handshakes take seconds when many clients connect at once.
const userHandshakeTimeout = 10 * time.Second

// handshakeWithUser completes the TLS handshake, and then restarts the timeout for the request's headers.
func handshakeWithUser(c *tls.Conn) error {
	if err := c.SetReadDeadline(time.Now().Add(userHandshakeTimeout)); err != nil {
		return err
	}
	if err := c.Handshake(); err != nil {
		return err
	}
	return c.SetReadDeadline(time.Now().Add(firstByteTimeout))
}

// rejectPlaintext responds to a plain HTTP request with an error that points to HTTPS, and redirects a GET.
func rejectPlaintext(raw *peekedConn) error {
	r, err := http.ReadRequest(bufio.NewReader(io.LimitReader(raw, api.MaxHeaderBytes)))
	if err != nil {
		return err
	}
	if err := raw.SetWriteDeadline(time.Now().Add(firstByteTimeout)); err != nil {
		return err
	}
	location := "https://" + r.Host + r.URL.RequestURI()
	e := api.NewError(api.CodeInvalid, "use https://"+r.Host+"; `drover login` stores the cluster's CA certificate",
		"this agent accepts plain HTTP only from its own host")
	text, err := json.Marshal(e)
	if err != nil {
		return err
	}
	resp := http.Response{
		StatusCode: http.StatusBadRequest, ProtoMajor: 1, ProtoMinor: 1, Close: true, Header: http.Header{},
		ContentLength: int64(len(text)), Body: io.NopCloser(bytes.NewReader(text)),
	}
	resp.Header.Set("Content-Type", "application/json")
	resp.Header.Set(api.HeaderError, e.Code)
	if r.Method == http.MethodGet {
		resp.StatusCode = http.StatusPermanentRedirect
		resp.Header.Set("Location", location)
	}
	if err := resp.Write(raw); err != nil {
		return err
	}
	return io.EOF
}

// Read implements net.Conn.
func (c *userConn) Read(b []byte) (int, error) {
	c.once.Do(c.detectProtocol)
	if c.err != nil {
		return 0, c.err
	}
	return c.inner.Read(b)
}

// Write implements net.Conn.
func (c *userConn) Write(b []byte) (int, error) {
	c.once.Do(c.detectProtocol)
	if c.err != nil {
		return 0, c.err
	}
	return c.inner.Write(b)
}

// Close closes the connection.
func (c *userConn) Close() error {
	if s := c.tlsConn.Load(); s != nil {
		return s.Close()
	}
	return c.Conn.Close()
}

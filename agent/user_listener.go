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
	"github.com/drover-io/drover/internal/pinned"
	"github.com/drover-io/drover/trust"
)

// userListener takes HTTPS. Plain HTTP it takes from this machine, and from others where the cluster is open or the
// configuration accepts it.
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

// Accept returns the next connection. What it speaks is seen when it is read from.
func (l userListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &userConn{Conn: c, a: l.a}, nil
}

// URL is where users find this agent: those of other machines, unless it answers on its own alone.
func (a *Agent) URL() string {
	host, _, err := net.SplitHostPort(a.addrs.http)
	if ip := net.ParseIP(host); err == nil && a.Secured() && !ip.IsLoopback() {
		return "https://" + a.addrs.http
	}
	return "http://" + a.addrs.http
}

// certificate chooses the certificate for a user: the ACME certificate for the requested name, unless the client trusts
// the cluster's CA; else the operator's own, as it is on the disk now; else the one that the cluster has signed.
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
	m := a.guard.keys()
	if m == nil {
		return nil, errors.New("the cluster is open and has no certificates: use http")
	}
	return m.Web()
}

// mayBePlain reports whether a user may speak in the clear: nobody else hears what stays on this machine.
func (a *Agent) mayBePlain(c net.Conn) bool {
	if a.cfg.Insecure || !a.Secured() {
		return true
	}
	from, _, err := net.SplitHostPort(c.RemoteAddr().String())
	to, _, bad := net.SplitHostPort(c.LocalAddr().String())
	ip := net.ParseIP(from)
	return err == nil && bad == nil && ip != nil && (ip.IsLoopback() || from == to)
}

// userConn speaks as its other end begins.
type userConn struct {
	net.Conn
	a      *Agent
	once   sync.Once
	inner  net.Conn
	err    error
	sealed atomic.Pointer[tls.Conn]
}

func (c *userConn) begin() {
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
		c.sealed.Store(s)
	case c.a.mayBePlain(c.Conn):
		c.inner = raw
	default:
		c.err = refusePlain(raw)
	}
}

// refusePlain sends who speaks in the clear to where it does not.
func refusePlain(raw *peekedConn) error {
	r, err := http.ReadRequest(bufio.NewReader(io.LimitReader(raw, api.MaxHeaderBytes)))
	if err != nil {
		return err
	}
	if err := raw.SetWriteDeadline(time.Now().Add(firstByteTimeout)); err != nil {
		return err
	}
	at := "https://" + r.Host + r.URL.RequestURI()
	e := api.NewError(api.CodeInvalid, "use https://"+r.Host+"; `drover login` makes this machine believe it",
		"this agent takes plain HTTP from its own machine only")
	text, err := json.Marshal(e)
	if err != nil {
		return err
	}
	answer := http.Response{
		StatusCode: http.StatusBadRequest, ProtoMajor: 1, ProtoMinor: 1, Close: true, Header: http.Header{},
		ContentLength: int64(len(text)), Body: io.NopCloser(bytes.NewReader(text)),
	}
	answer.Header.Set("Content-Type", "application/json")
	answer.Header.Set(api.HeaderError, e.Code)
	if r.Method == http.MethodGet {
		answer.StatusCode = http.StatusPermanentRedirect
		answer.Header.Set("Location", at)
	}
	if err := answer.Write(raw); err != nil {
		return err
	}
	return io.EOF
}

// Read reads what the other end says.
func (c *userConn) Read(b []byte) (int, error) {
	c.once.Do(c.begin)
	if c.err != nil {
		return 0, c.err
	}
	return c.inner.Read(b)
}

// Write answers it.
func (c *userConn) Write(b []byte) (int, error) {
	c.once.Do(c.begin)
	if c.err != nil {
		return 0, c.err
	}
	return c.inner.Write(b)
}

// Close closes the connection.
func (c *userConn) Close() error {
	if s := c.sealed.Load(); s != nil {
		return s.Close()
	}
	return c.Conn.Close()
}

package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/e2e/gauge"
)

const pageHost = "web.example.com"

// webPage is a page of the backend.
type webPage struct {
	path string
	size int // in bytes
}

func smallPage() webPage { return webPage{"/index.html", 21} }
func largePage() webPage { return webPage{"/large.html", 100_000} }

// get requests the page over an HTTP/1.1 connection. It leaves the proxy more CPU time than an http.Client would.
func (p webPage) get(c net.Conn, in *bufio.Reader, wantStatus int) error {
	const rest = " HTTP/1.1\r\nHost: " + pageHost + "\r\nUser-Agent: bench\r\nAccept: */*\r\n\r\n"
	if _, err := io.WriteString(c, "GET "+p.path+rest); err != nil {
		return err
	}

	r, err := http.ReadResponse(in, nil)
	if err != nil {
		return err
	}
	return p.check(r, wantStatus)
}

// check reads and closes a response. A successful one must have the size of the page.
func (p webPage) check(r *http.Response, wantStatus int) error {
	defer r.Body.Close()
	n, err := io.Copy(io.Discard, r.Body)
	switch {
	case err != nil:
		return err
	case r.StatusCode != wantStatus:
		return fmt.Errorf("unexpected status %s", r.Status)
	case r.StatusCode == http.StatusOK && int(n) != p.size:
		return fmt.Errorf("the response has %d bytes, want %d", n, p.size)
	}
	return nil
}

// ingressScenario is one kind of request.
type ingressScenario struct {
	name string
	page webPage
	// connect returns a function that requests the page over one connection, which is closed when ctx is done.
	connect func(ctx context.Context, to reverseProxy, p webPage) (get func() error, err error)
	maxCost map[string]float64 // targets for the CPU time of the ingress, as a multiple of a peer's
}

func ingressScenarios() []ingressScenario {
	belowTraefik := map[string]float64{traefikName: 1}
	return []ingressScenario{
		{"http1", smallPage(), connectHTTP1, map[string]float64{nginxName: 2.3, traefikName: 1}},
		{"http1-100kb", largePage(), connectHTTP1, belowTraefik},
		{"http2", smallPage(), connectHTTP2, belowTraefik},
		{"http2-100kb", largePage(), connectHTTP2, belowTraefik},
	}
}

func (s ingressScenario) figure(name string) string { return s.name + ": " + name }

func connectHTTP1(ctx context.Context, to reverseProxy, p webPage) (get func() error, err error) {
	c, err := net.Dial("tcp", to.addr)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = c.Close() })

	in := bufio.NewReaderSize(c, 64<<10)
	return func() error { return p.get(c, in, http.StatusOK) }, nil
}

func connectHTTP2(ctx context.Context, to reverseProxy, p webPage) (get func() error, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+to.tlsAddr+p.path, nil)
	if err != nil {
		return nil, err
	}
	req.Host, req.Header = pageHost, http.Header{"User-Agent": {"bench"}, "Accept": {"*/*"}}

	t := &http.Transport{ForceAttemptHTTP2: true, DisableCompression: true,
		HTTP2:           &http.HTTP2Config{MaxReadFrameSize: 16 << 10},               // like browsers
		TLSClientConfig: &tls.Config{ServerName: pageHost, InsecureSkipVerify: true}} // self-signed
	context.AfterFunc(ctx, t.CloseIdleConnections)

	return func() error {
		r, err := t.RoundTrip(req)
		if err != nil {
			return err
		}
		if r.ProtoMajor != 2 {
			err = fmt.Errorf("unexpected protocol %s", r.Proto)
		}
		return errors.Join(err, p.check(r, http.StatusOK))
	}, nil
}

// load sends requests to a proxy over many concurrent connections. It returns their number and the proxy's CPU time,
// both without the first request of each connection, which includes the handshake.
func (i *ingressBench) load(ctx context.Context, s ingressScenario, to reverseProxy) (int64, time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, i.duration+stallTimeout)
	defer cancel()

	var clients []func() error
	for range i.clients {
		get, err := s.connect(ctx, to, s.page)
		if err == nil {
			err = get()
		}
		if err != nil {
			return 0, 0, err
		}
		clients = append(clients, get)
	}

	before, beforeErr := gauge.CPUTime(to.pid)
	end := time.Now().Add(i.duration)
	var done atomic.Int64
	var all errgroup.Group
	for _, get := range clients {
		all.Go(func() (err error) {
			for ; err == nil && time.Now().Before(end); done.Add(1) {
				err = get()
			}
			return err
		})
	}
	err := all.Wait()

	after, afterErr := gauge.CPUTime(to.pid)
	return done.Load(), after - before, errors.Join(err, beforeErr, afterErr)
}

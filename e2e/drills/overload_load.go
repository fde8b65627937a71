package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/fleet"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
)

const (
	loadJobs                       = 500 // writes update these many jobs, so that the state stops growing
	peakClients                    = 64
	peakDuration, overloadDuration = 5 * time.Second, 10 * time.Second
	// loadConns is about as many connections as a server accepts from one address.
	loadConns = 1000
	// maxIdleTime is below the server's timeout.
	maxIdleTime = 45 * time.Second
)

var errRejected = errors.New("the request was rejected with Retry-After")

// request sends one request.
type request func(context.Context) error

// apiLoad sends requests to the servers in turn. It ignores Retry-After and dials whenever no connection is idle, as
// the worst client would.
type apiLoad struct {
	raw      *rawClient
	servers  []*connPool
	sent     atomic.Int64
	job      []byte // a registration, with placeholders
	writes   atomic.Int64
	lastSent time.Time // by offer
}

func newAPILoad(servers []*testbed.Node) (*apiLoad, error) {
	job := fleet.Job("load", "plain", 0, 0)
	job.ID, job.Name = "load-%[1]d", "load-%[1]d"
	job.Meta = map[string]string{"time": "%[2]d"}
	body, bodyErr := json.Marshal(api.JobRegisterRequest{Job: job})

	raw, err := newRawClient(servers[0])
	l := &apiLoad{raw: raw, job: body}
	for _, s := range servers {
		l.servers = append(l.servers, &connPool{addr: s.HostPort(), inUse: make(chan struct{}, loadConns)})
	}
	return l, errors.Join(bodyErr, err)
}

func (l *apiLoad) close() {
	for _, pool := range l.servers {
		for _, c := range pool.idle {
			c.close()
		}
	}
}

func (l *apiLoad) write(ctx context.Context) error {
	body := fmt.Appendf(nil, string(l.job), l.writes.Add(1)%loadJobs, time.Now().UnixNano())
	return l.send(ctx, http.MethodPut, "/v1/jobs", body)
}

func (l *apiLoad) list(ctx context.Context) error {
	return l.send(ctx, http.MethodGet, "/v1/jobs", nil)
}

func (l *apiLoad) stream(ctx context.Context) error {
	return l.send(ctx, http.MethodGet, "/v1/event/stream", nil)
}

func (l *apiLoad) send(ctx context.Context, method, path string, body []byte) error {
	pool := l.servers[int(l.sent.Add(1))%len(l.servers)]
	c := pool.get()
	defer pool.put(c)

	res, err := c.roundTrip(ctx, l.raw, method+" "+path, body)
	if err != nil || res.Close {
		c.close()
	}
	if err != nil || res.StatusCode == http.StatusOK {
		return err
	}

	if res.StatusCode == http.StatusTooManyRequests && res.Header.Get("Retry-After") != "" {
		return errRejected
	}
	return fmt.Errorf("%s %s: %s, %s", method, path, res.Status, res.Header.Get(api.HeaderError))
}

// peakRate returns the requests per second of clients that each wait for their response.
func peakRate(ctx context.Context, send request) (float64, error) {
	var done atomic.Int64
	var clients errgroup.Group
	start := time.Now()
	for range peakClients {
		clients.Go(func() error {
			for ; time.Since(start) < peakDuration; done.Add(1) {
				if err := send(ctx); err != nil {
					return err
				}
			}
			return nil
		})
	}

	err := clients.Wait()
	return float64(done.Load()) / time.Since(start).Seconds(), err
}

// offer sends requests at a rate that does not depend on the responses, and returns the rates of those. Any response
// other than success or a rejection is an error.
func (l *apiLoad) offer(ctx context.Context, send request, rate float64) (served, rejected float64, err error) {
	var successes, rejections atomic.Int64
	sendOne := func() error {
		switch err := send(ctx); {
		case err == nil:
			successes.Add(1)
		case errors.Is(err, errRejected):
			rejections.Add(1)
		default:
			return err
		}
		return nil
	}

	var requests errgroup.Group
	start := time.Now()
	for sent := 0; time.Since(start) < overloadDuration && pause.For(ctx, 5*time.Millisecond) == nil; {
		for due := int(time.Since(start).Seconds() * rate); sent < due; sent++ {
			requests.Go(sendOne)
		}
	}
	l.lastSent = time.Now()

	err = requests.Wait()
	seconds := time.Since(start).Seconds()
	return float64(successes.Load()) / seconds, float64(rejections.Load()) / seconds, err
}

// connPool holds the connections to one server. Like an http.Transport, it reuses the most recent one.
type connPool struct {
	addr  string
	inUse chan struct{}

	mu   sync.Mutex
	idle []*loadConn
}

func (p *connPool) get() *loadConn {
	p.inUse <- struct{}{}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) == 0 {
		return &loadConn{addr: p.addr}
	}

	c := p.idle[len(p.idle)-1]
	p.idle = p.idle[:len(p.idle)-1]
	if time.Since(c.idleSince) > maxIdleTime {
		c.close()
	}
	return c
}

func (p *connPool) put(c *loadConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.idleSince, p.idle = time.Now(), append(p.idle, c)
	<-p.inUse
}

// loadConn is a persistent connection. An http.Transport would take a third of the CPU time from the servers.
type loadConn struct {
	addr      string
	conn      net.Conn // nil until the first request
	in        *bufio.Reader
	idleSince time.Time
}

// roundTrip sends a request, and discards the body of the response.
func (c *loadConn) roundTrip(ctx context.Context, as *rawClient, line string, body []byte) (*http.Response, error) {
	if c.conn == nil {
		conn, err := (&tls.Dialer{Config: as.tls}).DialContext(ctx, "tcp", c.addr)
		if err != nil {
			return nil, err
		}
		c.conn, c.in = conn, bufio.NewReader(conn)
	}
	conn := c.conn
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()

	const format = "%s HTTP/1.1\r\nHost: %s\r\n%s: %s\r\nContent-Length: %d\r\n\r\n%s"
	if _, err := fmt.Fprintf(conn, format, line, c.addr, api.TokenHeader, as.token, len(body), body); err != nil {
		return nil, err
	}
	res, err := http.ReadResponse(c.in, nil)
	if err != nil {
		return nil, err
	}
	_, err = io.Copy(io.Discard, res.Body)
	return res, err
}

func (c *loadConn) close() {
	if c.conn != nil {
		_ = c.conn.Close() // no request is in progress
		c.conn = nil
	}
}

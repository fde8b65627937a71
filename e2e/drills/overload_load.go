package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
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
	peakDuration, overloadDuration = 5 * time.Second, 20 * time.Second
	// maxLoadConns is below a server's limit for one address.
	maxLoadConns = 1000
)

var errRejected = errors.New("the request was rejected with Retry-After")

// request sends one request.
type request func(context.Context) error

// apiLoad sends requests to the servers in turn. It ignores Retry-After, as the worst client would.
type apiLoad struct {
	servers  []*testbed.Node
	raw      *rawClient
	client   *http.Client
	job      []byte // a registration, with placeholders
	sent     atomic.Int64
	writes   atomic.Int64
	lastSent time.Time // by offer
}

func newAPILoad(servers []*testbed.Node) (*apiLoad, error) {
	job := fleet.Job("load", "plain", 0, 0)
	job.ID, job.Name = "load-%[1]d", "load-%[1]d"
	job.Meta = map[string]string{"time": "%[2]d"}
	body, bodyErr := json.Marshal(api.JobRegisterRequest{Job: job})

	raw, err := newRawClient(servers[0])
	transport := &http.Transport{
		TLSClientConfig: raw.tls, DisableCompression: true,
		MaxConnsPerHost: maxLoadConns, MaxIdleConnsPerHost: maxLoadConns,
	}
	l := &apiLoad{servers: servers, raw: raw, client: &http.Client{Transport: transport}, job: body}
	return l, errors.Join(bodyErr, err)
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
	server := l.servers[int(l.sent.Add(1))%len(l.servers)]
	req, err := http.NewRequestWithContext(ctx, method, server.Addr()+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set(api.TokenHeader, l.raw.token)

	res, err := l.client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if _, err := io.Copy(io.Discard, res.Body); err != nil || res.StatusCode == http.StatusOK {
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

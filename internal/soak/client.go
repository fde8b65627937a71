package soak

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/soak/workload"
)

const (
	requestTimeout = 10 * time.Second
	retryEvery     = 500 * time.Millisecond
)

// entry returns the node to send the next request to. It rotates through those whose agent runs.
func (m *model) entry() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	for range m.nodes {
		m.turn = (m.turn + 1) % len(m.nodes)
		if m.nodes[m.turn].responsive() {
			break
		}
	}
	return m.turn
}

// try makes requests to one agent.
func (m *model) try(ctx context.Context, f func(context.Context, *api.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return f(ctx, m.cluster.API(m.entry()))
}

// call repeats requests until they succeed or the cluster refuses them, which may be after a fault has been healed.
func (m *model) call(ctx context.Context, f func(context.Context, *api.Client) error) error {
	for {
		err := m.try(ctx, f)
		if err == nil || refused(err) || pause.For(ctx, retryEvery) != nil {
			return err
		}
	}
}

// write is call for a write. All attempts have one request ID, so the write takes effect once.
func (m *model) write(
	ctx context.Context, namespace string, f func(context.Context, *api.Client, api.WriteOptions) error,
) error {
	w := api.WriteOptions{Namespace: namespace, RequestID: uuid.NewString()}
	return m.call(ctx, func(ctx context.Context, c *api.Client) error { return f(ctx, c, w) })
}

// refused reports whether an error is a final response.
func refused(err error) bool {
	var e *api.Error
	return errors.As(err, &e) && slices.Contains([]string{
		api.CodeInvalid, api.CodeForbidden, api.CodeNotFound, api.CodeNoRoute, api.CodeConflict, api.CodeInternal,
	}, e.Code)
}

func errOf[T any](_ T, err error) error { return err }

// request sends a request to a process and returns the body of a successful response.
func (p Process) request(ctx context.Context, method, path string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, "http://workload"+path, nil)
	if err != nil {
		return nil, err
	}
	resp, err := p.Transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, body)
	}
	return body, err
}

func (p Process) status(ctx context.Context) (s workload.Status, err error) {
	body, err := p.request(ctx, http.MethodGet, "/")
	if err == nil {
		err = json.Unmarshal(body, &s)
	}
	return s, err
}

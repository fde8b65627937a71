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
	"uuid"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/model/soak/workload"
	"github.com/drover-io/drover/internal/pause"
)

const (
	requestTimeout = 10 * time.Second
	retryInterval  = 500 * time.Millisecond
)

// nextNode returns the node to send the next request to. It cycles through the nodes whose agent is responsive.
func (m *model) nextNode() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	for range m.nodes {
		m.lastNode = (m.lastNode + 1) % len(m.nodes)
		if m.nodes[m.lastNode].responsive() {
			break
		}
	}
	return m.lastNode
}

// try calls f once with a client for one of the agents.
func (m *model) try(ctx context.Context, f func(context.Context, *api.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return f(ctx, m.cluster.API(m.nextNode()))
}

// call retries f until it succeeds or fails permanently, which may not happen until a fault is healed.
func (m *model) call(ctx context.Context, f func(context.Context, *api.Client) error) error {
	for {
		err := m.try(ctx, f)
		if err == nil || isPermanent(err) || pause.For(ctx, retryInterval) != nil {
			return err
		}
	}
}

// write is like call but for a write. All attempts share one request ID, so the write takes effect only once.
func (m *model) write(
	ctx context.Context, namespace string, f func(context.Context, *api.Client, api.WriteOptions) error,
) error {
	w := api.WriteOptions{Namespace: namespace, RequestID: uuid.New().String()}
	return m.call(ctx, func(ctx context.Context, c *api.Client) error { return f(ctx, c, w) })
}

// isPermanent reports whether err is an API error that retrying cannot fix.
func isPermanent(err error) bool {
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

package alerts

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
)

// hook is a chat that notes what it was told, and the cluster that is watched.
type hook struct {
	mu       sync.Mutex // guards what the servers and the test share
	leader   int
	got      []Message
	down     bool
	problems []state.Problem
	more     int
	wg       sync.WaitGroup
}

func (h *hook) RoundTrip(r *http.Request) (*http.Response, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.down {
		return nil, errors.New("connection refused")
	}
	var m Message
	if err := json.NewDecoder(r.Body).Decode(&m); err != nil {
		return nil, err
	}
	h.got = append(h.got, m)
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader("ok"))}, nil
}

// now changes the cluster or the chat.
func (h *hook) now(change func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	change()
}

func (h *hook) statuses() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	var all []string
	for _, m := range h.got {
		all = append(all, m.Status)
	}
	return strings.Join(all, " ")
}

// server starts a server that watches, and leads while it is the leader.
func (h *hook) server(ctx context.Context, id int) {
	c := Config{
		URL: func() string { return "https://chat.example.com/secret" }, Leads: func() bool {
			h.mu.Lock()
			defer h.mu.Unlock()
			return h.leader == id
		},
		Overview: func() *state.Overview {
			h.mu.Lock()
			defer h.mu.Unlock()
			return &state.Overview{Cluster: state.ClusterHealth{Name: "eu"}, Problems: h.problems, More: h.more}
		},
		Label: func() string { return "production" }, Home: "http://10.0.0.1:4646/ui/", Log: hclog.NewNullLogger(),
		Transport: h,
	}
	h.wg.Go(func() { _ = Run(ctx, c) }) // it ends with ctx
}

func crash() []state.Problem {
	return []state.Problem{{Kind: state.ProblemFailing, What: "1 of 8 allocations keeps crashing", Why: "Exit code 1.",
		Subject:     state.Subject{Type: "job", ID: "shop", Name: "shop", Namespace: "default"},
		Suggestions: []state.Suggested{{Text: "Read its logs", Command: "drover alloc logs 1234"}}}}
}

func TestToldOnceAndOverOnce(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		h := &hook{leader: 1}
		defer h.wg.Wait()
		defer stop()
		h.server(ctx, 1)
		h.server(ctx, 2)
		check := func(when, want string) {
			t.Helper()
			synctest.Wait()
			if got := h.statuses(); got != want {
				t.Fatalf("%s: told %q, want %q", when, got, want)
			}
		}
		h.now(func() { h.problems = crash() })
		time.Sleep(settles / 2)
		h.now(func() { h.problems = nil })
		time.Sleep(2 * settles)
		check("a short trouble", "")
		h.now(func() { h.problems, h.down = crash(), true })
		time.Sleep(2 * settles)
		check("nobody answers", "")
		h.now(func() { h.down = false })
		time.Sleep(maxBackoff)
		check("the chat is back", "firing")
		h.now(func() { h.leader = 2 })
		time.Sleep(time.Hour)
		check("another leader", "firing")
		h.now(func() { h.problems, h.more = nil, 1 })
		time.Sleep(time.Hour)
		check("too many problems to see them all", "firing")
		h.now(func() { h.more = 0 })
		time.Sleep(time.Hour)
		check("over", "firing resolved")
		for _, m := range h.got {
			if m.GroupKey != h.got[0].GroupKey || m.Text != m.Content || len(m.Alerts) != 1 {
				t.Errorf("%+v", m)
			}
		}
		for i, want := range []string{
			"[production] shop: 1 of 8 allocations keeps crashing. Exit code 1.\n" +
				"Read its logs: drover alloc logs 1234\nhttp://10.0.0.1:4646/ui/jobs/shop@default",
			"[production] Over after ",
		} {
			if !strings.HasPrefix(h.got[i].Text, want) {
				t.Errorf("message %d is %q, want %q", i, h.got[i].Text, want)
			}
		}
	})
}

package alerts

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

// fakeCluster is both the watched cluster and a webhook that records its messages.
type fakeCluster struct {
	mu       sync.Mutex // guards the fields below, which the servers and the test share
	leader   int
	got      []Message
	down     bool
	problems []state.Problem
	more     int
	store    *state.Store
	wg       sync.WaitGroup
}

func (h *fakeCluster) RoundTrip(r *http.Request) (*http.Response, error) {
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

func (h *fakeCluster) Snapshot() *state.Snapshot { return h.store.Snapshot() }

func (h *fakeCluster) Commit(_ context.Context, cmd state.UpdateAlerts) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.apply(cmd)
}

func (*fakeCluster) Webhooks(context.Context) map[string]*api.AgentWebhook { return nil }

func (*fakeCluster) Observe(state.ConditionCode, error) {}

// apply applies a command in the term of the current leader. The caller must hold h.mu.
func (h *fakeCluster) apply(cmd state.Command) error {
	err, _ := h.store.ApplyCommand(h.Snapshot().Index()+1, uint64(h.leader), cmd).(error)
	return err
}

// elect makes a server the leader. Its ID is also the number of its term.
func (h *fakeCluster) elect(t *testing.T, id int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.leader = id
	if err := h.apply(state.Lead{NodeID: strconv.Itoa(id)}); err != nil {
		t.Fatal(err)
	}
}

// update runs change under the lock.
func (h *fakeCluster) update(change func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	change()
}

func (h *fakeCluster) statuses() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	var all []string
	for _, m := range h.got {
		all = append(all, m.Status)
	}
	return strings.Join(all, " ")
}

// startServer runs a watcher that leads while h.leader equals id.
func (h *fakeCluster) startServer(ctx context.Context, id int) {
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
		Transport: h, Cluster: h,
	}
	h.wg.Go(func() { _ = New(c).Run(ctx) }) // returns when ctx is canceled
}

func crash() []state.Problem {
	return []state.Problem{{Kind: state.ProblemFailing, What: "1 of 8 allocations keeps crashing", Why: "Exit code 1.",
		Subject:     state.Subject{Type: "job", ID: "shop", Name: "shop", Namespace: "default"},
		Suggestions: []state.Suggested{{Text: "Read its logs", Command: "drover alloc logs 1234"}}}}
}

func TestFiresAndResolvesOnce(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		h := &fakeCluster{store: st.New(t).Store()}
		h.elect(t, 1)
		defer h.wg.Wait()
		defer stop()
		h.startServer(ctx, 1)
		h.startServer(ctx, 2)
		check := func(when, want string) {
			t.Helper()
			synctest.Wait()
			if got := h.statuses(); got != want {
				t.Fatalf("%s: got %q, want %q", when, got, want)
			}
		}
		h.update(func() { h.problems = crash() })
		time.Sleep(debounce / 2)
		h.update(func() { h.problems = nil })
		time.Sleep(2 * debounce)
		check("a brief problem", "")
		h.update(func() { h.problems, h.down = crash(), true })
		time.Sleep(2 * debounce)
		check("the webhook is down", "")
		h.update(func() { h.down = false })
		time.Sleep(maxBackoff)
		check("the webhook is back", "firing")
		h.elect(t, 2)
		time.Sleep(time.Hour)
		check("after a leader change", "firing")
		h.update(func() { h.problems, h.more = nil, 1 })
		time.Sleep(time.Hour)
		check("the overview is truncated", "firing")
		h.update(func() { h.more = 0 })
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
			"[production] Resolved after ",
		} {
			if !strings.HasPrefix(h.got[i].Text, want) {
				t.Errorf("message %d is %q, want %q", i, h.got[i].Text, want)
			}
		}
	})
}

func TestKeysOfClusterProblemsIgnoreDisplayName(t *testing.T) {
	for kind, name := range map[string]string{
		state.ProblemNoLeader:   "The servers",
		state.ProblemHeld:       "Much of the cluster",
		state.ProblemEncryption: "The pod network",
		state.ProblemMTU:        "The pod network",
	} {
		p := state.Problem{Kind: kind, Subject: state.Subject{Type: "cluster", Name: "Cluster"}}
		if got, want := problemKey(&p), kind+"/cluster//"+name; got != want {
			t.Errorf("got key %q, want %q", got, want)
		}
	}
}

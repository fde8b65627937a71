package logexport

import (
	"bufio"
	"compress/gzip"
	"context"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	collogs "go.opentelemetry.io/proto/slim/otlp/collector/logs/v1"
	"google.golang.org/protobuf/proto"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime/tasklog"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

const token = "s3cret-token"

// responder writes the response to a request with the given lines, or returns false to accept them. lines is nil for a
// malformed request.
type responder func(w http.ResponseWriter, lines []string) (refused bool)

type counter struct {
	prometheus.Counter
	mu *sync.Mutex
	n  float64
}

func (c *counter) Add(n float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.n += n
}

// harness is the node and the receiver of a Forwarder. The test holds mu, except while time passes.
type harness struct {
	t          *testing.T
	f          *Forwarder
	file       string
	stop       func()
	conditions condition.Set
	agentLog   strings.Builder

	mu                       sync.Mutex
	version                  uint64
	output                   map[string]string // by allocation
	trimmed                  int64             // bytes that are missing at the start of every log
	respond                  responder
	received                 []string
	requests                 int
	accepted, rejected, lost counter
}

func run(t *testing.T, test func(t *testing.T, h *harness)) {
	simtime.Test(t, func(t *testing.T) {
		h := &harness{t: t, version: 1, output: map[string]string{}, file: filepath.Join(t.TempDir(), "cursors")}
		h.accepted.mu, h.rejected.mu, h.lost.mu = &h.mu, &h.mu, &h.mu
		h.mu.Lock()
		h.start()
		defer func() { h.stop() }()

		h.wait(time.Microsecond) // from now on, the test never runs at the same instant as the forwarder
		test(t, h)
	})
}

func (h *harness) start() {
	h.f = New(Config{
		Source: h, File: h.file, Accepted: &h.accepted, Rejected: &h.rejected, LostBytes: &h.lost,
		Logger:   hclog.New(&hclog.LoggerOptions{Output: &h.agentLog, Mutex: &h.mu}),
		Services: func() *state.NetTable { return nil },
		Version: func() uint64 {
			h.mu.Lock()
			defer h.mu.Unlock()
			return h.version
		},
		Destination: func(context.Context) (*api.LogDestination, error) {
			headers := map[string]string{"Authorization": "Bearer " + token}
			return &api.LogDestination{Endpoint: "http://otel.test/v1/logs", Headers: headers}, nil
		},
		Dial: func(_ context.Context, addr string) (net.Conn, error) {
			if addr != "otel.test:80" {
				h.t.Errorf("connected to %s", addr)
			}
			client, server := net.Pipe()
			go h.serve(server) // ends after one request
			return client, nil
		},
	})

	ctx, cancel := context.WithCancel(condition.NewContext(h.t.Context(), &h.conditions))
	var running sync.WaitGroup
	running.Go(func() { _ = h.f.Run(ctx) })
	h.stop = func() {
		cancel()
		h.unlocked(running.Wait)
	}
}

func (h *harness) unlocked(f func()) {
	h.mu.Unlock()
	defer h.mu.Lock()
	f()
}

func (h *harness) wait(d time.Duration) { h.unlocked(func() { time.Sleep(d) }) }

// expect waits, and then checks the condition and everything that the receiver has accepted.
func (h *harness) expect(failing bool, lines ...string) {
	h.t.Helper()
	h.wait(45 * time.Second)
	if !slices.Equal(h.received, lines) {
		h.t.Fatalf("received %d lines, want %d: %.80q", len(h.received), len(lines), h.received)
	}
	if got := h.conditions.List(); failing != (len(got) > 0) {
		h.t.Fatalf("conditions: %v", got)
	}
}

func (h *harness) serve(conn net.Conn) {
	defer conn.Close()
	req, err := http.ReadRequest(bufio.NewReader(conn))
	if err != nil {
		return
	}
	lines := linesOf(req)

	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", mediaProtobuf)
	h.mu.Lock()
	h.requests++
	if h.respond == nil || !h.respond(w, lines) {
		h.received = append(h.received, lines...)
	}
	h.mu.Unlock()
	_ = w.Result().Write(conn) // the forwarder reports an incomplete response
}

func linesOf(req *http.Request) []string {
	in, err := gzip.NewReader(req.Body)
	if err != nil {
		return nil
	}
	var message collogs.ExportLogsServiceRequest
	if data, err := io.ReadAll(in); err != nil || proto.Unmarshal(data, &message) != nil {
		return nil
	}

	lines := []string{}
	for _, resource := range message.ResourceLogs {
		for _, r := range resource.ScopeLogs[0].LogRecords {
			lines = append(lines, r.Body.GetStringValue())
		}
	}
	return lines
}

func (h *harness) TaskLogs() (all []tasklog.Info) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(h.output)) {
		all = append(all, tasklog.Info{AllocID: id, Sizes: tasklog.Offsets{int64(len(h.output[id]))}, Finished: true})
	}
	return all
}

func (h *harness) ReadTaskLog(allocID, _ string, from tasklog.Offsets, budget int) (b tasklog.Batch, _ error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	b.Skipped[0], b.Next[0] = max(0, h.trimmed-from[0]), max(h.trimmed, from[0])
	for line := range strings.Lines(h.output[allocID][b.Next[0]:]) {
		if budget -= len(line); budget < 0 && len(b.Lines) > 0 {
			break
		}
		b.Next[0] += int64(len(line))
		b.Lines = append(b.Lines, tasklog.Line{Time: 1, Text: []byte(line[:len(line)-1]), End: b.Next[0]})
	}
	return b, nil
}

// always returns a responder that sends one response to every request. header holds names and values.
func always(status int, body string, header ...string) responder {
	return func(w http.ResponseWriter, _ []string) bool {
		for pair := range slices.Chunk(header, 2) {
			w.Header().Set(pair[0], pair[1])
		}
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
		return true
	}
}

// rejecting returns a responder that refuses the requests that contain the line "bad".
func rejecting(status int) responder {
	return func(w http.ResponseWriter, lines []string) bool {
		return slices.Contains(lines, "bad") && always(status, "")(w, lines)
	}
}

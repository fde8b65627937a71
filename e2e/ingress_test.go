package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/need"
)

// publish runs a task on every node, and waits until the ingress of each node reaches all of them.
func (s *servingScenario) publish(t *testing.T) {
	if testbed.OuterUID() != 0 {
		need.Missing(t, "root to run containers and listen on port 80")
	}
	w := helloJob{ID: "site", Type: "system", Count: 1, Group: `service {
      name = "site"
      port = "http"
      ingress {}
    }`}
	w.Image = s.imagePath()
	command(t, s.via, 0, "job", "run", w.file(t))
	nodes := s.bed.Nodes
	for _, n := range nodes {
		seen := map[string]bool{}
		eventually(t, 20*time.Second, "all allocations respond through "+n.Name, func(ctx context.Context) error {
			r, err := testbed.Get(ctx, n.IP.String(), "")
			if err != nil {
				return err
			}
			seen[r.Node] = true
			if len(seen) < len(nodes) {
				return fmt.Errorf("allocations on %d nodes have responded", len(seen))
			}
			return nil
		})
	}
}

// ingress checks that each node routes external requests to every allocation, also while an agent is killed and after a
// machine fails.
func (s *servingScenario) ingress(t *testing.T) {
	s.publish(t)
	nodes := s.bed.Nodes
	t.Run("events and a large upload", s.streams)
	t.Run("a canary gets its share", s.canaryShare)
	stop := s.startTraffic(t, nodes[0], nodes[1])
	must(t, nodes[1].KillAgent(t.Context()))
	must(t, nodes[1].StartAgent())
	last := nodes[len(nodes)-1]
	must(t, last.PowerOff())
	eventually(t, 30*time.Second, "the failed node's allocation gets no traffic", func(ctx context.Context) error {
		for range 20 {
			if r, err := testbed.Get(ctx, nodes[0].IP.String(), ""); err != nil || r.Node == last.Name {
				return fmt.Errorf("%s responds, %w", r.Node, err)
			}
		}
		return prints(s.via, "down", "node", "status")(ctx)
	})
	if n := stop(); n < 100 {
		t.Errorf("only %d requests were made", n)
	} else {
		t.Logf("%d requests, none failed", n)
	}
}

// streams checks that the proxy does not buffer: events arrive one by one, and a 1 GiB upload is not held in memory.
func (s *servingScenario) streams(t *testing.T) {
	n := s.bed.Nodes[1]
	request := func(method string, body io.Reader, accept string) *http.Response {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.IP.String(), body)
		must(t, err)
		req.Header.Set("Accept", accept)
		res, err := http.DefaultClient.Do(req)
		must(t, err)
		t.Cleanup(func() { _ = res.Body.Close() })
		return res
	}
	events := bufio.NewScanner(request(http.MethodGet, nil, "text/event-stream").Body)
	var first time.Time
	count := 0
	for events.Scan() {
		if strings.HasPrefix(events.Text(), "data: event") {
			count++
			if count == 1 {
				first = time.Now()
			}
		}
	}
	if lasted := time.Since(first); count != 3 || lasted < time.Second {
		t.Errorf("%d events arrived within %s, want 3 half a second apart", count, lasted)
	}
	const size = 1 << 30
	before := edgeMemory(t, n)
	var r struct{ Sent int64 }
	res := request(http.MethodPost, io.LimitReader(testbed.Zeros{}, size), "")
	if err := json.NewDecoder(res.Body).Decode(&r); err != nil || r.Sent != size {
		t.Errorf("%s: %d bytes arrived, %v", res.Status, r.Sent, err)
	}
	if growth := edgeMemory(t, n) - before; growth > 32<<10 {
		t.Errorf("an upload of 1 GiB took %d KiB of memory", growth)
	}
}

// edgeMemory returns the peak memory of a node's edge process, in KiB.
func edgeMemory(t *testing.T, n *testbed.Node) (peakKiB int) {
	t.Helper()
	for _, p := range n.Processes() {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID))
		if _, peak, found := strings.Cut(string(text), "VmHWM:"); err == nil && found && p.Comm == "drover-edge" {
			if _, err := fmt.Sscan(peak, &peakKiB); err != nil {
				t.Fatal(err)
			}
		}
	}
	if peakKiB == 0 {
		t.Fatal("the edge process is not running")
	}
	return peakKiB
}

// canaryShare checks that a canary gets 5% of the requests, regardless of which node receives them.
func (s *servingScenario) canaryShare(t *testing.T) {
	w := helloJob{ID: "share", Count: 3, Env: map[string]string{"HELLO_VERSION": "1"}, Group: `update {
      canary           = 1
      min_healthy_time = "0s"
    }
    service {
      name = "share"
      port = "http"
      ingress {
        hosts  = ["share.example.com"]
        canary = 5
      }
    }`}
	w.Image = s.imagePath()
	command(t, s.via, 0, "job", "run", w.file(t))
	w.Env = map[string]string{"HELLO_VERSION": "2"}
	command(t, s.via, 0, "job", "run", w.file(t))
	const requests, clients = 30_000, 8
	var canary, failed atomic.Int64
	client := &http.Transport{MaxIdleConnsPerHost: clients}
	defer client.CloseIdleConnections()
	version := func(n *testbed.Node) (string, error) {
		r, err := testbed.GetVia(t.Context(), client, n.IP.String(), "share.example.com")
		return r.Version, err
	}
	for _, n := range s.bed.Nodes {
		eventually(t, 20*time.Second, "the canary responds through "+n.Name, func(context.Context) error {
			for range 100 {
				if v, err := version(n); err != nil || v == "2" {
					return err
				}
			}
			return errors.New("no response from the canary")
		})
	}
	var all sync.WaitGroup
	for i := range clients {
		all.Go(func() {
			for k := range requests / clients {
				switch v, err := version(s.bed.Nodes[(i+k)%len(s.bed.Nodes)]); {
				case err != nil:
					failed.Add(1)
				case v == "2":
					canary.Add(1)
				}
			}
		})
	}
	all.Wait()
	t.Logf("of %d requests, the canary got %d; %d failed", requests, canary.Load(), failed.Load())

	// The tolerance is over five standard deviations, which chance exceeds once in four million runs.
	if got := canary.Load(); got < 1305 || got > 1695 || failed.Load() > 0 {
		t.Errorf("the canary got %d of %d requests, want 1500 ± 195; %d failed", got, requests, failed.Load())
	}
	command(t, s.via, 0, "job", "stop", "--purge", "share")
}

// startTraffic sends requests to nodes and reports every failure, until stop is called. stop returns the number of
// requests.
func (s *servingScenario) startTraffic(t *testing.T, nodes ...*testbed.Node) (stop func() int64) {
	t.Helper()
	var done atomic.Bool
	var requests atomic.Int64
	var all sync.WaitGroup
	for i := range 8 {
		at := nodes[i%len(nodes)]
		all.Go(func() {
			c := &http.Transport{DisableKeepAlives: i < 4}
			defer c.CloseIdleConnections()
			for ; !done.Load(); requests.Add(1) {
				ctx, cancel := context.WithTimeout(context.Background(), 15*time.Second)
				if _, err := testbed.GetVia(ctx, c, at.IP.String(), ""); err != nil {
					t.Errorf("through %s: %v", at.Name, err)
				}
				cancel()
			}
		})
	}

	stop = func() int64 {
		done.Store(true)
		all.Wait()
		return requests.Load()
	}
	t.Cleanup(func() { stop() }) // a failure after the test has ended would abort all others
	return stop
}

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
)

// ingress is about requests from outside: each node leads them to every allocation, also while an agent is killed, and
// then a whole machine.
func (s *serving) ingress(t *testing.T) {
	if testbed.OuterUID() != 0 {
		t.Skip("port 80 needs root")
	}
	w := work{id: "site", kind: "system", copies: 1, group: `service {
      name = "site"
      port = "http"
      ingress {}
    }`}
	if image, ok := strings.CutPrefix(s.image, "image=file://"); ok {
		w.image = image
	}
	command(t, s.via, 0, "job", "run", w.file(t))
	nodes := s.h.Nodes
	for _, n := range nodes {
		met := map[string]bool{}
		eventually(t, 20*time.Second, "all allocations answer through "+n.Name, func(ctx context.Context) error {
			r, err := get(ctx, "http://"+n.IP.String())
			if err != nil {
				return err
			}
			met[r.Node] = true
			if len(met) < len(nodes) {
				return fmt.Errorf("those of %d nodes have answered", len(met))
			}
			return nil
		})
	}
	t.Run("events and a large upload", s.streams)
	t.Run("a canary gets its share", s.share)
	stop := s.visit(t, nodes[0], nodes[1])
	if err := nodes[1].KillAgent(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := nodes[1].StartAgent(); err != nil {
		t.Fatal(err)
	}
	last := nodes[len(nodes)-1]
	if err := last.PowerOff(); err != nil {
		t.Fatal(err)
	}
	eventually(t, 30*time.Second, "the dead machine's allocation is out", func(ctx context.Context) error {
		for range 20 {
			if r, err := get(ctx, "http://"+nodes[0].IP.String()); err != nil || r.Node == last.Name {
				return fmt.Errorf("%s answers, %w", r.Node, err)
			}
		}
		out, err := s.via.Drover(ctx, "node", "status")
		if err == nil && !strings.Contains(out, "down") {
			err = fmt.Errorf("all nodes live:\n%s", out)
		}
		return err
	})
	if n := stop(); n < 100 {
		t.Errorf("only %d requests were made", n)
	} else {
		t.Logf("%d requests, none failed", n)
	}
}

// streams are passed on as they come: events one by one, and 1 GiB without being held in memory.
func (s *serving) streams(t *testing.T) {
	n := s.h.Nodes[1]
	ask := func(method string, body io.Reader, accept string) *http.Response {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.IP.String(), body)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Accept", accept)
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = res.Body.Close() })
		return res
	}
	events := bufio.NewScanner(ask(http.MethodGet, nil, "text/event-stream").Body)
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
		t.Errorf("%d events came within %s, want 3 half a second apart", count, lasted)
	}
	const size = 1 << 30
	before := edgeMemory(t, n)
	var r struct{ Sent int64 }
	res := ask(http.MethodPost, io.LimitReader(zeros{}, size), "")
	if err := json.NewDecoder(res.Body).Decode(&r); err != nil || r.Sent != size {
		t.Errorf("%s: %d bytes came, %v", res.Status, r.Sent, err)
	}
	if more := edgeMemory(t, n) - before; more > 32<<10 {
		t.Errorf("an upload of 1 GiB took %d KiB of memory", more)
	}
}

// edgeMemory is the most that the process which answers at a node has had, in KiB.
func edgeMemory(t *testing.T, n *testbed.Node) (most int) {
	t.Helper()
	for _, p := range n.Processes() {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID))
		if _, peak, found := strings.Cut(string(text), "VmHWM:"); err == nil && found && p.Comm == "drover-edge" {
			if _, err := fmt.Sscan(peak, &most); err != nil {
				t.Fatal(err)
			}
		}
	}
	if most == 0 {
		t.Fatal("no process answers requests")
	}
	return most
}

// share is about a new version that gets 5 % of the requests, through whichever node they come.
func (s *serving) share(t *testing.T) {
	w := work{id: "share", copies: 3, env: map[string]string{"HELLO_VERSION": "1"}, group: `update {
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
	if image, ok := strings.CutPrefix(s.image, "image=file://"); ok {
		w.image = image
	}
	command(t, s.via, 0, "job", "run", w.file(t))
	w.env = map[string]string{"HELLO_VERSION": "2"}
	command(t, s.via, 0, "job", "run", w.file(t))
	const asked, each = 10_000, 8
	var canary, failed atomic.Int64
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: each}}
	defer client.CloseIdleConnections()
	version := func(n *testbed.Node) (string, error) {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.IP.String(), nil)
		if err != nil {
			return "", err
		}
		req.Host = "share.example.com"
		res, err := client.Do(req)
		if err != nil {
			return "", err
		}
		defer func() { _ = res.Body.Close() }() // read to its end
		var r reply
		return r.Version, json.NewDecoder(res.Body).Decode(&r)
	}
	for _, n := range s.h.Nodes {
		eventually(t, 20*time.Second, "the canary answers through "+n.Name, func(context.Context) error {
			for range 100 {
				if v, err := version(n); err != nil || v == "2" {
					return err
				}
			}
			return errors.New("it does not")
		})
	}
	var all sync.WaitGroup
	for i := range each {
		all.Go(func() {
			for k := range asked / each {
				switch v, err := version(s.h.Nodes[(i+k)%len(s.h.Nodes)]); {
				case err != nil:
					failed.Add(1)
				case v == "2":
					canary.Add(1)
				}
			}
		})
	}
	all.Wait()
	t.Logf("of %d requests, the canary got %d; %d failed", asked, canary.Load(), failed.Load())
	if got := canary.Load(); got < 435 || got > 565 || failed.Load() > 0 {
		t.Errorf("the canary got %d of %d requests, want 500 ± 65; %d failed", got, asked, failed.Load())
	}
	command(t, s.via, 0, "job", "stop", "--purge", "share")
}

// visit asks nodes for a page until stop is called, which says how often, and reports every failure.
func (s *serving) visit(t *testing.T, nodes ...*testbed.Node) (stop func() int64) {
	t.Helper()
	var over atomic.Bool
	var asked atomic.Int64
	var all sync.WaitGroup
	for i := range 8 {
		at := nodes[i%len(nodes)]
		all.Go(func() {
			c := &http.Client{Timeout: 15 * time.Second, Transport: &http.Transport{DisableKeepAlives: i < 4}}
			defer c.CloseIdleConnections()
			for ; !over.Load(); asked.Add(1) {
				res, err := c.Get("http://" + at.IP.String())
				if err != nil {
					t.Errorf("through %s: %v", at.Name, err)
					continue
				}
				var r reply
				err = json.NewDecoder(io.LimitReader(res.Body, 1<<16)).Decode(&r)
				if _, more := io.Copy(io.Discard, res.Body); err != nil || more != nil || res.Body.Close() != nil {
					t.Errorf("through %s: %s, %v", at.Name, res.Status, err)
				}
			}
		})
	}
	return func() int64 {
		over.Store(true)
		all.Wait()
		return asked.Load()
	}
}

package edge

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// site is a table with one service that a server of this test serves.
func site(t *testing.T) *state.NetTable {
	t.Helper()
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "ok")
	}))
	t.Cleanup(srv.Close)
	port := int(netip.MustParseAddrPort(srv.Listener.Addr().String()).Port())
	return &state.NetTable{Index: 1, Range: netip.MustParsePrefix(state.DefaultPodRange),
		Nodes: []state.NetNode{{Number: 1, HostIP: netip.MustParseAddr("127.0.0.1")}},
		Services: []state.NetService{{Namespace: "default", Name: "web", Number: 1,
			Endpoints: []state.Endpoint{{AllocID: "a", Node: 1, Port: port}},
			Routes:    []state.Route{{Rule: "PathPrefix(`/`)"}}}}}
}

func (n *node) get(scheme string) func() error {
	return func() error {
		c := http.Client{Timeout: soon,
			Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: trusting()}}
		r, err := c.Get(scheme + "://" + n.cfg.Web.String())
		if err != nil {
			return err
		}
		defer r.Body.Close()
		if text, err := io.ReadAll(r.Body); err != nil || string(text) != "ok" {
			return fmt.Errorf("%s, %s, %w", r.Status, text, err)
		}
		return nil
	}
}

// post sends requests that no client repeats by itself, over new connections and old ones, until the returned function
// is called, which says how many went well and reports every failure.
func (n *node) post(scheme string) (stop func() int64) {
	var over atomic.Bool
	var good atomic.Int64
	var wg sync.WaitGroup
	for i := range 4 {
		c := http.Client{Timeout: soon, Transport: &http.Transport{DisableKeepAlives: i%2 == 0,
			TLSClientConfig: trusting(), ForceAttemptHTTP2: i == 3}}
		wg.Go(func() {
			defer c.CloseIdleConnections()
			for !over.Load() {
				r, err := c.Post(scheme+"://"+n.cfg.Web.String(), "text/plain", strings.NewReader("x"))
				if err != nil {
					n.t.Errorf("post: %v", err)
					continue
				}
				if _, err := io.Copy(io.Discard, r.Body); err != nil || r.Body.Close() != nil || r.StatusCode != 200 {
					n.t.Errorf("post: %s, %v", r.Status, err)
				}
				good.Add(1)
			}
		})
	}
	return func() int64 {
		over.Store(true)
		wg.Wait()
		return good.Load()
	}
}

// No request is lost when the agent ends, when it comes back, and when a newer program takes over.
func TestRequestsOutliveAgentAndEdge(t *testing.T) {
	t.Parallel()
	n := newNode(t, 11)
	table := site(t)
	_, end := n.agent(table)
	n.until("a page answers", n.get("http"))
	n.edge(0) // it serves a moment before the agent has installed it, and until then exits with the agent
	stops := []func() int64{n.post("http"), n.post("https")}
	end()
	for range 2 {
		first := n.edge(0)
		n.cfg.Exe = copyOf(t, "/proc/self/exe")
		_, end = n.agent(table)
		n.edge(first)
		n.until("the old one ends", func() error { return alive(first, false) })
		end()
	}
	for _, stop := range stops {
		if done := stop(); done == 0 {
			t.Error("nothing was asked meanwhile")
		} else {
			t.Logf("%d requests", done)
		}
	}
}

// The table that an agent kept may be older than the first route. The edge has a newer one, and goes on with it.
func TestOldTableClosesNoPort(t *testing.T) {
	t.Parallel()
	n := newNode(t, 16)
	table := site(t)
	_, end := n.agent(table)
	n.until("a page answers", n.get("http"))
	n.edge(0)
	stop := n.post("http")
	t.Cleanup(func() { stop() })
	end()
	old := *table
	old.Services = nil
	p, _ := n.agentOf(View{Table: &old, Old: true})
	heard := func() error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if s := &p.status; s.told == 0 || s.said.Heard < s.told {
			return fmt.Errorf("the edge has heard %d of %d messages", s.said.Heard, s.told)
		}
		return nil
	}
	n.until("the edge has heard the next agent", heard)
	if err := n.get("http")(); err != nil {
		t.Error(err)
	}
	n.until("names resolve", n.resolves("web.", "NOERROR 10.127.0.1"))
	p.Tell(View{Table: table})
	n.until("the edge has heard the newer table", heard)
	if stop() == 0 {
		t.Error("nothing was asked meanwhile")
	}
}

// Who connects while there is no edge waits for the next.
func TestKilledEdgeKeepsItsPorts(t *testing.T) {
	t.Parallel()
	n := newNode(t, 12)
	n.agent(site(t))
	n.until("a page answers", n.get("http"))
	for range 3 {
		old := n.edge(0)
		if err := syscall.Kill(old, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		n.until("the edge has ended", func() error { return alive(old, false) })
		if err := n.get("http")(); err != nil {
			t.Fatal(err)
		}
		n.edge(old)
	}
}

// An allocation that has a port of its own gets it, and afterwards requests do.
func TestPortsOfAllocations(t *testing.T) {
	t.Parallel()
	n := newNode(t, 13)
	table := site(t)
	p, _ := n.agent(table)
	n.until("a page answers", n.get("http"))
	p.Tell(View{Table: table, Taken: []int{80}})
	ctx, cancel := context.WithTimeout(t.Context(), soon)
	defer cancel()
	if err := p.Free(ctx, 80); err != nil {
		t.Fatal(err)
	}
	own, err := net.Listen("tcp", n.cfg.Web.String()+":80")
	if err != nil {
		t.Fatal(err)
	}
	n.until("the other port answers", n.get("https"))
	if s := p.WebProblem(); s != "" {
		t.Errorf("the problem is %q", s)
	}
	if err := own.Close(); err != nil {
		t.Fatal(err)
	}
	p.Tell(View{Table: table})
	n.until("a page answers again", n.get("http"))
	none := *table
	none.Services = nil
	p.Tell(View{Table: &none})
	n.until("without a route, nobody listens", func() error {
		if c, err := net.Dial("tcp", n.cfg.Web.String()+":443"); err == nil {
			return errors.Join(errors.New("somebody does"), c.Close())
		}
		return nil
	})
}

// A route that comes while the edge is still to let the ports of the last one go is answered as soon as it has.
func TestRouteComesWhileTheEdgeIsBusy(t *testing.T) {
	t.Parallel()
	n := newNode(t, 17)
	table := site(t)
	p, _ := n.agent(table)
	n.until("a page answers", n.get("http"))
	busy := n.edge(0)
	if err := syscall.Kill(busy, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	n.until("the edge stands still", func() error { // the signal reaches one thread after the other
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", busy))
		for _, path := range threads {
			if text, err := os.ReadFile(path); err == nil && !strings.Contains(string(text), "(stopped)") {
				return fmt.Errorf("%s: it runs", path)
			}
		}
		return nil
	})
	none := *table
	none.Services = nil
	open := func(want bool) func() error {
		return func() error {
			p.mu.Lock()
			defer p.mu.Unlock()
			if got := slices.Contains(p.status.open, p.cfg.web(httpPort).String()); got != want {
				return fmt.Errorf("the agent has port 80: %t", got)
			}
			return nil
		}
	}
	p.Tell(View{Table: &none})
	n.until("the agent closes the port", open(false))
	p.Tell(View{Table: table})
	n.until("it cannot open it again", func() error {
		if p.WebProblem() == "" {
			return errors.New("nothing is wrong")
		}
		return nil
	})
	if err := syscall.Kill(busy, syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	n.until("a page answers again", n.get("http"))
	if took := time.Since(began); took > openAgain/2 {
		t.Errorf("it took %s", took)
	}
}

func TestPort80TakenByAnother(t *testing.T) {
	t.Parallel()
	n := newNode(t, 14)
	other, err := net.Listen("tcp", n.cfg.Web.String()+":80")
	if err != nil {
		t.Fatal(err)
	}
	p, _ := n.agent(site(t))
	want := fmt.Sprintf("(process %d) has port 80 (tcp): stop it", os.Getpid())
	n.until("the program is named", func() error {
		if s := p.WebProblem(); !strings.Contains(s, want) {
			return fmt.Errorf("the problem is %q, want %q in it", s, want)
		}
		return nil
	})
	n.until("the other port answers", n.get("https"))
	if p.Problem() != "" {
		t.Errorf("names have a problem: %s", p.Problem())
	}
	if err := other.Close(); err != nil {
		t.Fatal(err)
	}
	n.until("a page answers once the port is free", n.get("http"))
	n.until("nothing is wrong", func() error {
		if s := p.WebProblem(); s != "" {
			return errors.New(s)
		}
		return nil
	})
	n.until("requests are counted", func() error {
		if c := p.Counts(); len(c) != 1 || c[0].Codes[1] < 2 {
			return fmt.Errorf("%+v", c)
		}
		return nil
	})
}

func trusting() *tls.Config { return &tls.Config{InsecureSkipVerify: true} }

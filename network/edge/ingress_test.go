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

	"github.com/drover-io/drover/internal/testing/speed"
	"github.com/drover-io/drover/state"
)

// ingressTable returns a table with one routed service, which a server in this test serves.
func ingressTable(t *testing.T) *state.NetTable {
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
		c := http.Client{Timeout: waitTimeout,
			Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: insecureTLS()}}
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

// postContinuously sends requests that clients do not retry automatically, over new and reused connections, and reports
// every failure. The returned function stops it and returns the number of requests.
func (n *node) postContinuously(scheme string) (stop func() int64) {
	var stopped atomic.Bool
	var succeeded atomic.Int64
	var wg sync.WaitGroup
	for i := range 4 {
		c := http.Client{Timeout: waitTimeout, Transport: &http.Transport{DisableKeepAlives: i%2 == 0,
			TLSClientConfig: insecureTLS(), ForceAttemptHTTP2: i == 3}}
		wg.Go(func() {
			defer c.CloseIdleConnections()
			for !stopped.Load() {
				r, err := c.Post(scheme+"://"+n.cfg.Web.String(), "text/plain", strings.NewReader("x"))
				if err != nil {
					n.t.Errorf("post: %v", err)
					continue
				}
				if _, err := io.Copy(io.Discard, r.Body); err != nil || r.Body.Close() != nil || r.StatusCode != 200 {
					n.t.Errorf("post: %s, %v", r.Status, err)
				}
				succeeded.Add(1)
			}
		})
	}
	return func() int64 {
		stopped.Store(true)
		wg.Wait()
		return succeeded.Load()
	}
}

// No request is lost when the agent stops, when it restarts, or when a newer binary replaces the edge.
func TestRequestsOutliveAgentAndEdge(t *testing.T) {
	t.Parallel()
	n := newNode(t, 11)
	table := ingressTable(t)
	_, stopAgent := n.startAgent(table)
	n.waitFor("the ingress serves a page", n.get("http"))
	n.awaitEdge(0) // an edge serves shortly before it is activated, and until then exits with the agent
	stops := []func() int64{n.postContinuously("http"), n.postContinuously("https")}
	stopAgent()
	for range 2 {
		first := n.awaitEdge(0)
		n.cfg.Exe = copyOf(t, "/proc/self/exe")
		_, stopAgent = n.startAgent(table)
		n.awaitEdge(first)
		n.waitFor("the old edge exits", func() error { return alive(first, false) })
		stopAgent()
	}
	for _, stop := range stops {
		if done := stop(); done == 0 {
			t.Error("no request was sent during the test")
		} else {
			t.Logf("%d requests", done)
		}
	}
}

// The table that an agent has saved may predate the first route. The edge has a newer one and keeps using it.
func TestOldTableClosesNoPort(t *testing.T) {
	t.Parallel()
	n := newNode(t, 16)
	table := ingressTable(t)
	_, stopAgent := n.startAgent(table)
	n.waitFor("the ingress serves a page", n.get("http"))
	n.awaitEdge(0)
	stop := n.postContinuously("http")
	t.Cleanup(func() { stop() })
	stopAgent()
	old := *table
	old.Services = nil
	p, _ := n.startAgentWithView(View{Table: &old, Old: true})
	acknowledged := func() error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if s := &p.status; s.seq == 0 || s.child.Heard < s.seq {
			return fmt.Errorf("the edge has acknowledged %d of %d updates", s.child.Heard, s.seq)
		}
		return nil
	}
	n.waitFor("the edge acknowledges the next agent", acknowledged)
	if err := n.get("http")(); err != nil {
		t.Error(err)
	}
	n.waitFor("names resolve", n.resolves("web.", "NOERROR 10.127.0.1"))
	p.Tell(View{Table: table})
	n.waitFor("the edge acknowledges the newer table", acknowledged)
	if stop() == 0 {
		t.Error("no request was sent during the test")
	}
}

// A client that connects while no edge is running waits for the next edge.
func TestKilledEdgeKeepsItsPorts(t *testing.T) {
	t.Parallel()
	n := newNode(t, 12)
	n.startAgent(ingressTable(t))
	n.waitFor("the ingress serves a page", n.get("http"))
	for range 3 {
		old := n.awaitEdge(0)
		if err := syscall.Kill(old, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		n.waitFor("the edge has exited", func() error { return alive(old, false) })
		if err := n.get("http")(); err != nil {
			t.Fatal(err)
		}
		n.awaitEdge(old)
	}
}

// The ingress releases a port that an allocation needs, and takes it back afterwards.
func TestIngressReleasesPortsToAllocations(t *testing.T) {
	t.Parallel()
	n := newNode(t, 13)
	table := ingressTable(t)
	p, _ := n.startAgent(table)
	n.waitFor("the ingress serves a page", n.get("http"))
	p.Tell(View{Table: table, Taken: []int{80}})
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	if err := p.Free(ctx, 80); err != nil {
		t.Fatal(err)
	}
	own, err := net.Listen("tcp", n.cfg.Web.String()+":80")
	if err != nil {
		t.Fatal(err)
	}
	n.waitFor("the other port is served", n.get("https"))
	if s := p.WebProblem(); s != "" {
		t.Errorf("the problem is %q", s)
	}
	if err := own.Close(); err != nil {
		t.Fatal(err)
	}
	p.Tell(View{Table: table})
	n.waitFor("the ingress serves a page again", n.get("http"))
	none := *table
	none.Services = nil
	p.Tell(View{Table: &none})
	n.waitFor("the port is closed without a route", func() error {
		if c, err := net.Dial("tcp", n.cfg.Web.String()+":443"); err == nil {
			return errors.Join(errors.New("the port is open"), c.Close())
		}
		return nil
	})
}

// The ports of an entry point are open while it has routes, and a port that another program holds is reported.
func TestEntryPointPorts(t *testing.T) {
	t.Parallel()
	n := newNode(t, 32)
	busy, err := net.Listen("tcp", n.cfg.Web.String()+":8081")
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	table := ingressTable(t)
	table.Services[0].Routes = []state.Route{{Rule: "PathPrefix(`/`)", Entry: "admin/any"},
		{Rule: "HostSNI(`*`)", Entry: "admin/udp"}}
	table.Ingress = &state.IngressConfig{EntryPoints: []state.EntryPoint{{Name: "admin", Ports: []int{8080, 8081}}}}
	p, stopAgent := n.startAgent(table)
	get := func() error {
		c := http.Client{Timeout: waitTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
		r, err := c.Get("http://" + n.cfg.Web.String() + ":8080")
		if err == nil && (r.Body.Close() != nil || r.StatusCode != http.StatusOK) {
			err = errors.New(r.Status)
		}
		return err
	}
	n.waitFor("the entry point serves a page", get)
	if got := p.WebProblem(); !strings.Contains(got, "is using port 8081") {
		t.Errorf("the problem is %q", got)
	}
	if n.get("http")() == nil {
		t.Error("port 80 serves the route")
	}
	n.awaitEdge(0)
	stopAgent()
	p, _ = n.startAgent(table) // takes the sockets over from the running edge
	n.waitFor("the next agent has the sockets", func() error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if len(p.status.open) != 5 {
			return fmt.Errorf("open: %v", p.status.open)
		}
		return nil
	})
	p.Tell(View{Table: table, Taken: []int{8080, 8081}})
	n.waitFor("the conflict with an allocation is reported", func() error {
		if got := p.WebProblem(); !strings.Contains(got, "an allocation is using port 8080") || get() == nil {
			return fmt.Errorf("the problem is %q, or the port is still open", got)
		}
		return nil
	})
}

// A route that is added while the edge has yet to release the ports of the previous one is served as soon as it has.
func TestRouteAddedWhileTheEdgeIsBusy(t *testing.T) {
	t.Parallel()
	n := newNode(t, 17)
	table := ingressTable(t)
	p, _ := n.startAgent(table)
	n.waitFor("the ingress serves a page", n.get("http"))
	busy := n.awaitEdge(0)
	if err := syscall.Kill(busy, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	n.waitFor("the edge is stopped", func() error { // the signal stops the threads one by one
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", busy))
		for _, path := range threads {
			if text, err := os.ReadFile(path); err == nil && !strings.Contains(string(text), "(stopped)") {
				return fmt.Errorf("%s: the thread is running", path)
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
			if got := slices.Contains(p.status.open, p.cfg.ingressAddr(httpPort).String()); got != want {
				return fmt.Errorf("the agent has port 80: %t", got)
			}
			return nil
		}
	}
	p.Tell(View{Table: &none})
	n.waitFor("the agent closes the port", open(false))
	p.Tell(View{Table: table})
	n.waitFor("the agent cannot reopen the port", func() error {
		if p.WebProblem() == "" {
			return errors.New("no problem is reported")
		}
		return nil
	})
	if err := syscall.Kill(busy, syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	start := time.Now()
	n.waitFor("the ingress serves a page again", n.get("http"))
	if err := speed.CheckCapped(time.Since(start), listenRetryInterval/2, listenRetryInterval*4/5); err != nil {
		t.Errorf("reopening the port: %v", err)
	}
}

func TestIngressPortConflict(t *testing.T) {
	t.Parallel()
	n := newNode(t, 14)
	other, err := net.Listen("tcp", n.cfg.Web.String()+":80")
	if err != nil {
		t.Fatal(err)
	}
	p, _ := n.startAgent(ingressTable(t))
	want := fmt.Sprintf("(process %d) is using port 80 (tcp): stop it", os.Getpid())
	n.waitFor("the problem names the program", func() error {
		if s := p.WebProblem(); !strings.Contains(s, want) {
			return fmt.Errorf("the problem is %q, want %q in it", s, want)
		}
		return nil
	})
	n.waitFor("the other port is served", n.get("https"))
	if p.Problem() != "" {
		t.Errorf("DNS has a problem: %s", p.Problem())
	}
	if err := other.Close(); err != nil {
		t.Fatal(err)
	}
	n.waitFor("the ingress serves a page once the port is free", n.get("http"))
	n.waitFor("no problem is reported", func() error {
		if s := p.WebProblem(); s != "" {
			return errors.New(s)
		}
		return nil
	})
	n.waitFor("requests are counted", func() error {
		if c := p.Counts(); len(c) != 1 || c[0].Codes[1] < 2 {
			return fmt.Errorf("%+v", c)
		}
		return nil
	})
}

func insecureTLS() *tls.Config { return &tls.Config{InsecureSkipVerify: true} }

func TestTraffic(t *testing.T) {
	t.Parallel()
	n := newNode(t, 98)
	p, stop := n.startAgent(ingressTable(t))
	defer stop()
	n.waitFor("the ingress serves a page", n.get("http"))
	arrived := func() uint64 {
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		defer cancel()
		traffic, err := p.Traffic(ctx)
		if err != nil || len(traffic) != 1 || traffic[0].Service != "web" {
			t.Fatalf("got %+v, %v", traffic, err)
		}
		return traffic[0].Arrived
	}
	n.awaitEdge(0)
	before := arrived()
	for range 3 {
		if err := n.get("http")(); err != nil {
			t.Fatal(err)
		}
	}
	if got := arrived() - before; got != 3 {
		t.Errorf("%d requests were counted, want 3", got)
	}
}

package proxy

import (
	"fmt"
	"math"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

func TestFewestOpenRequests(t *testing.T) {
	t.Parallel()
	r := newRoute(state.Route{}, pod("a", 1, 1, false), pod("b", 2, 3, false))
	open := map[string]int{}
	send := func(n int) {
		for range n {
			open[new(request).trackAt(r.pick(requestFrom(0), nil)).alloc]++
		}
	}
	send(40)
	if open["a"] != 10 || open["b"] != 30 {
		t.Errorf("open requests are not shared by weight: %v", open)
	}
	r.setEndpoints(pod("a", 1, 1, false), pod("b", 2, 3, false), pod("new", 3, 1, false))
	send(10)
	if open["new"] != 10 {
		t.Errorf("the new backend did not get all requests until it caught up: %v", open)
	}
}

// TestTrafficAvoidsBusyBackend holds one request at a backend, and checks that the others go elsewhere and are counted.
func TestTrafficAvoidsBusyBackend(t *testing.T) {
	t.Parallel()
	s := newSite(t, state.Route{}, state.Route{Rule: "Path(`/old`)", Priority: 9,
		Middlewares: []state.Middleware{redirects(state.RouteRedirect{Scheme: "https"})}})
	arrived, release := make(chan struct{}), make(chan struct{})
	busy := s.endpoint("busy", func(_ http.ResponseWriter, req *http.Request) {
		if req.URL.Path == "/hold" {
			close(arrived)
			<-release
		}
	})
	s.setEndpoints(busy)
	var wg sync.WaitGroup
	wg.Go(func() { s.do("GET", "http:///hold", "") })
	defer wg.Wait()
	defer close(release)
	<-arrived

	s.setEndpoints(busy, s.endpoint("idle", respondWith("idle")))
	for range 20 {
		if _, body := s.do("GET", "http:///", ""); body != "idle" {
			t.Error("a request went to the busy backend")
		}
	}
	s.do("GET", "http:///old", "")
	s.setEndpoints()
	s.do("GET", "http:///", "")
	got := s.proxy.Traffic()[0]
	if text := fmt.Sprint(got.Service, got.Arrived, got.Responded, got.Open); text != fmt.Sprint("web", 22, 20, 1) {
		t.Errorf("got %+v, want 22 arrived, 20 responded and 1 open", got)
	}
}

func TestSlower(t *testing.T) {
	t.Parallel()
	p, _ := New(nil)
	c := p.metrics.forService(state.ServiceKey{Name: "web"})
	for ms := range 1000 {
		c.traffic.observe(time.Duration(ms) * time.Millisecond)
	}
	c.traffic.observe(100 * time.Hour)
	for d, want := range map[time.Duration]float64{200 * time.Millisecond: 800, 730 * time.Millisecond: 270,
		time.Minute: 1} {
		if got := p.Traffic()[0].Slower(d); math.Abs(got-want) > want/50 {
			t.Errorf("%.1f requests are slower than %s, want %.0f", got, d, want)
		}
	}
}

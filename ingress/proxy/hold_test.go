package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

func newSleepingSite(t *testing.T, routes ...state.Route) *site {
	s := newSite(t, routes...)
	s.table.Services[0].OnDemand = true
	s.setEndpoints()
	return s
}

// whenHeld calls f in the background once the proxy holds a request.
func (s *site) whenHeld(f func(service state.ServiceKey)) {
	var background sync.WaitGroup
	s.t.Cleanup(background.Wait)
	background.Go(func() {
		for {
			waiting, changed := s.proxy.Waiting()
			if len(waiting) > 0 {
				f(waiting[0])
				return
			}
			select {
			case <-changed:
			case <-s.t.Context().Done():
				return
			}
		}
	})
}

func TestHeldRequestFollowsRebuiltRoute(t *testing.T) {
	s := newSleepingSite(t, state.Route{Name: "r", Port: 1})
	backend := s.endpoint("a", echo)
	s.whenHeld(func(state.ServiceKey) {
		s.table.Services = []state.NetService{s.table.Services[0]}
		s.table.Services[0].Routes = []state.Route{{Name: "r", Rule: "PathPrefix(`/`)"}}
		s.setEndpoints(backend)
	})
	if resp, body := s.do("POST", "http:///", "order"); resp.StatusCode != 200 || !strings.Contains(body, "/ order") {
		t.Errorf("got %s: %s", resp.Status, body)
	}
}

func TestHeldRequestDoesNotUseClosedRoute(t *testing.T) {
	s := newSleepingSite(t, state.Route{})
	backend := s.endpoint("a", echo)
	s.whenHeld(func(state.ServiceKey) {
		s.table.Services = []state.NetService{s.table.Services[0]}
		s.table.Services[0].Routes = []state.Route{{Rule: "PathPrefix(`/`)",
			Middlewares: []state.Middleware{{Missing: "node port 4646 is reserved for the agent"}}}}
		s.setEndpoints(backend)
	})
	if resp, body := s.do("GET", "http:///", ""); resp.StatusCode != 503 {
		t.Errorf("got %s: %s", resp.Status, body)
	}
}

func TestRequestIsHeldUntilBackendListens(t *testing.T) {
	s := newSleepingSite(t, state.Route{})
	backend := s.closedEndpoint("a")
	s.setEndpoints(backend)
	server := &http.Server{Handler: http.HandlerFunc(echo)}
	defer server.Close()
	s.whenHeld(func(state.ServiceKey) {
		l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", backend.Port))
		if err != nil {
			t.Error(err)
			return
		}
		_ = server.Serve(l)
	})
	if resp, body := s.do("POST", "http:///", "order"); resp.StatusCode != 200 || !strings.Contains(body, "/ order") {
		t.Errorf("got %s: %s", resp.Status, body)
	}
}

func TestRejectedRequestWakesNothing(t *testing.T) {
	s := newSleepingSite(t, state.Route{Middlewares: []state.Middleware{{Allow: []string{"192.0.2.0/24"}}}})
	_, changed := s.proxy.Waiting()
	resp, _ := s.do("GET", "http:///", "")
	select {
	case <-changed:
		t.Error("the request was held")
	default:
	}
	if resp.StatusCode != 403 || s.proxy.Traffic()[0].Arrived != 0 {
		t.Errorf("got %s and %+v", resp.Status, s.proxy.Traffic())
	}
}

func TestHoldEndsAtRouteTimeout(t *testing.T) {
	s := newSleepingSite(t, state.Route{Timeout: 50 * time.Millisecond})
	resp, body := s.do("GET", "http:///", "")
	waiting, _ := s.proxy.Waiting()
	if resp.StatusCode != 503 || resp.Header.Get("Retry-After") != "5" || len(waiting) > 0 ||
		!strings.Contains(body, string(errStartTimeout)) {
		t.Errorf("got %s %v: %s; waiting: %v", resp.Status, resp.Header, body, waiting)
	}
}

func TestHoldLimits(t *testing.T) {
	s := newSleepingSite(t, state.Route{})
	web := s.table.Services[0].Key()
	fill := func(k state.ServiceKey) (n int) {
		for s.proxy.holds.acquire(k, maxHeldPerService) {
			n++
		}
		return n
	}
	wantRejected := func() {
		t.Helper()
		if resp, body := s.do("GET", "http:///", ""); resp.StatusCode != 503 ||
			!strings.Contains(body, string(errTooManyHeld)) {
			t.Errorf("got %s: %s", resp.Status, body)
		}
	}
	if n := fill(web); n != 200 {
		t.Errorf("%d requests are held for one service", n)
	}
	wantRejected()
	s.proxy.holds.release(web)
	total := 199
	for i := range 6 {
		total += fill(state.ServiceKey{Namespace: web.Namespace, Name: fmt.Sprint(i)})
	}
	if total != 1000 {
		t.Errorf("%d requests are held", total)
	}
	wantRejected()
}

func TestPauseKeepsRequestsFromStoppingBackend(t *testing.T) {
	s := newSleepingSite(t, state.Route{})
	s.setEndpoints(s.endpoint("old", respondWith("old")))
	next := s.endpoint("new", respondWith("new"))
	s.proxy.Pause([]state.ServiceKey{s.table.Services[0].Key()})
	s.whenHeld(func(state.ServiceKey) { s.setEndpoints(next) })
	if _, body := s.do("GET", "http:///", ""); body != "new" {
		t.Errorf("got %q", body)
	}
}

func TestHeldStreamIsRefused(t *testing.T) {
	s := newSleepingSite(t, state.Route{})
	table := s.proxy.table.Load()
	r := table.services[s.table.Services[0].Key()].routes[0]
	connect := func() error {
		c, _, err := s.proxy.connect(context.Background(), &stream{table: table, request: &http.Request{}}, r)
		if err == nil {
			_ = c.Close()
		}
		return err
	}
	s.whenHeld(func(k state.ServiceKey) { s.proxy.Refuse([]Refusal{{k, "it cannot be scheduled"}}) })
	if err := connect(); !errors.Is(err, wakeError("it cannot be scheduled")) {
		t.Errorf("got %v", err)
	}
	s.setEndpoints(s.endpoint("a", echo))
	if err := connect(); err != nil {
		t.Errorf("a refusal applies although there is a backend: %v", err)
	}
}

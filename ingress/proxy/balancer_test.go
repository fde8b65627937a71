package proxy

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// seeded returns a source that gives the same numbers in every run.
func seeded() randomSource {
	var mu sync.Mutex
	numbers := rand.New(rand.NewPCG(1, 2))
	return func(n int) int {
		mu.Lock()
		defer mu.Unlock()
		return numbers.IntN(n)
	}
}

// countPicks picks a backend for each client, and counts the picks by allocation.
func countPicks(r *route, clients int, newRequest func(client int) *http.Request) map[string]int {
	got := map[string]int{}
	for i := range clients {
		got[r.pick(newRequest(i), nil).alloc]++
	}
	return got
}

func requestFrom(client int) *http.Request {
	return &http.Request{RemoteAddr: fmt.Sprintf("10.1.%d.%d:1234", client/250, client%250), Header: http.Header{}}
}

func newRoute(r state.Route, endpoints ...state.Endpoint) *route {
	out := &route{Route: r, random: seeded()}
	out.setEndpoints(endpoints...)
	return out
}

func (r *route) setEndpoints(endpoints ...state.Endpoint) {
	t := &state.NetTable{Range: netip.MustParsePrefix(state.DefaultPodRange)}
	r.backends.Store(newBackends(t, &state.NetService{Endpoints: endpoints}, &r.Route, r.backends.Load()))
}

func pod(id string, slot, weight int, canary bool) state.Endpoint {
	return state.Endpoint{AllocID: id, Node: 1, Slot: slot, Port: 80, Weight: weight, Canary: canary}
}

func TestShares(t *testing.T) {
	t.Parallel()
	stable := []state.Endpoint{pod("a", 1, 0, false), pod("b", 2, 3, false)}
	all := append(stable, pod("new", 3, 1, true))
	for name, c := range map[string]struct {
		route     state.Route
		endpoints []state.Endpoint
		want      map[string]int // of 10,000
	}{
		"weights":          {state.Route{}, stable, map[string]int{"a": 2500, "b": 7500}},
		"canary as others": {state.Route{}, all, map[string]int{"a": 2000, "b": 6000, "new": 2000}},
		"canary 5 %":       {state.Route{Canary: 5}, all, map[string]int{"a": 2375, "b": 7125, "new": 500}},
		"canary 5 % by client": {state.Route{Canary: 5, Sticky: state.StickyIP}, all,
			map[string]int{"a": 2375, "b": 7125, "new": 500}},
		"canary alone": {state.Route{Canary: 5}, all[2:], map[string]int{"new": 10000}},
		"no canary":    {state.Route{Canary: 5}, stable, map[string]int{"a": 2500, "b": 7500}},
		"by client":    {state.Route{Sticky: state.StickyIP}, stable, map[string]int{"a": 2500, "b": 7500}},
	} {
		const requests = 60_000
		got := countPicks(newRoute(c.route, c.endpoints...), requests, requestFrom)
		for id, parts := range c.want {
			// The count is binomial. Chance exceeds six standard deviations a few times in a billion.
			share := float64(parts) / 10_000
			want := requests * share
			tolerance := 6 * math.Sqrt(want*(1-share))
			if math.Abs(float64(got[id])-want) > tolerance {
				t.Errorf("%s: %s got %d of %d requests, want %.0f ± %.0f", name, id, got[id], requests, want, tolerance)
			}
		}
	}
}

// TestSeededChoicesRepeat fails if the balancer draws a number from another source than that of its proxy.
func TestSeededChoicesRepeat(t *testing.T) {
	t.Parallel()
	choices := func() (allocs []string) {
		s := newSite(t, state.Route{Canary: 30})
		s.setEndpoints(pod("a", 1, 0, false), pod("b", 2, 0, false), pod("c", 3, 0, false), pod("new", 4, 0, true))
		r := s.proxy.table.Load().services[s.table.Services[0].Key()].routes[0]
		shared := sharedRoutes{r: {r, newRoute(state.Route{}, pod("other", 5, 0, false))}}

		for i := range 300 {
			b := shared.balance(r).pick(requestFrom(i), nil)
			b.open.Add(1) // so that later picks compare the backends, and break ties
			allocs = append(allocs, b.alloc)
		}
		return allocs
	}

	if first, second := choices(), choices(); !slices.Equal(first, second) {
		t.Errorf("two proxies with the same seed chose\n%v and\n%v", first, second)
	}
}

func TestTags(t *testing.T) {
	t.Parallel()
	a := pod("a", 1, 0, false)
	b := pod("b", 2, 0, false)
	c := pod("c", 3, 0, false)
	a.Tags = "x\ny"
	b.Tags = "y"
	c.Tags = "xy"
	for tags, want := range map[string]string{"": "abc", "x": "a", "y": "ab", "x\ny": "a", "z": ""} {
		var got strings.Builder
		for _, t := range newRoute(state.Route{Tags: tags}, a, b, c).backends.Load().stable.all {
			got.WriteString(t.alloc)
		}
		if got.String() != want {
			t.Errorf("tags %q select %q, want %q", tags, got.String(), want)
		}
	}
}

func TestStickyClientsKeepTheirBackend(t *testing.T) {
	t.Parallel()
	var pods []state.Endpoint
	for i := range 10 {
		pods = append(pods, pod(fmt.Sprint(i), i+1, 0, false))
	}
	sticky := state.Route{Sticky: state.StickyIP}
	before := newRoute(sticky, pods[1:]...)
	after := newRoute(sticky, pods...)
	moved := 0
	for i := range 10000 {
		previous := before.pick(requestFrom(i), nil)
		current := after.pick(requestFrom(i), nil)
		if previous.alloc != current.alloc {
			moved++
			if current.alloc != "0" {
				t.Fatalf("client %d moved from %s to %s, which is not new", i, previous.alloc, current.alloc)
			}
		}
	}
	if moved > 1500 { // 1.5/n of the clients
		t.Errorf("%d of 10000 clients moved when the tenth endpoint was added", moved)
	}
}

func TestUnreachableBackendCoolsDown(t *testing.T) {
	t.Parallel()
	r := newRoute(state.Route{}, pod("a", 1, 0, false), pod("b", 2, 0, false))
	a := &r.backends.Load().stable.all[0]
	a.cooldownUntil.Store(new(time.Now().Add(time.Hour)))
	if got := countPicks(r, 100, requestFrom); got["b"] != 100 {
		t.Errorf("requests go to %v", got)
	}
	r.setEndpoints(pod("a", 1, 0, false), pod("b", 2, 0, false), pod("c", 3, 0, false))
	if got := countPicks(r, 100, requestFrom); got["a"] != 0 || got["c"] == 0 {
		t.Errorf("with another endpoint, requests go to %v", got)
	}
	r.setEndpoints(pod("a", 1, 0, false))
	if got := countPicks(r, 100, requestFrom); got["a"] != 100 {
		t.Errorf("when it is the only one, requests go to %v", got)
	}
	if got := r.pick(requestFrom(1), []*backend{&r.backends.Load().stable.all[0]}); got != nil {
		t.Errorf("%v was picked twice", got)
	}
}

func TestLocality(t *testing.T) {
	t.Parallel()
	table := &state.NetTable{Range: netip.MustParsePrefix(state.DefaultPodRange), Self: 1,
		Nodes: []state.NetNode{{Number: 1}, {Number: 2, Site: "house"}}}
	s := &state.NetService{Endpoints: []state.Endpoint{
		pod("near", 1, 0, false), {AllocID: "far", Node: 2, Port: 80}, {AllocID: "new", Node: 2, Slot: 1, Canary: true},
	}}
	build := func(from state.Route) *route {
		r := &route{Route: from, random: seeded()}
		r.backends.Store(newBackends(table, s, &from, nil))
		return r
	}

	for want, r := range map[string]state.Route{
		"[near]": {}, "[near new]": {Canary: 20}, "[far near new]": {Sticky: state.StickyCookie},
	} {
		if got := countPicks(build(r), 1000, requestFrom); fmt.Sprint(slices.Sorted(maps.Keys(got))) != want {
			t.Errorf("requests went to %v, want %s", got, want)
		}
	}

	s.Endpoints = s.Endpoints[:2]
	r, req := build(state.Route{}), requestFrom(1)
	for range 20 {
		if got := r.pick(req, []*backend{r.pick(req, nil)}); got.host != "10.64.4.0:80" {
			t.Fatalf("a retry went to %s", got.host)
		}
	}
}

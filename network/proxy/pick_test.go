package proxy

import (
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// share asks for endpoints again and again and counts who gets the requests.
func share(r *route, clients int, ask func(client int) *http.Request) map[string]int {
	got := map[string]int{}
	for i := range clients {
		got[r.pick(ask(i), nil).alloc]++
	}
	return got
}

func from(client int) *http.Request {
	return &http.Request{RemoteAddr: fmt.Sprintf("10.1.%d.%d:1234", client/250, client%250), Header: http.Header{}}
}

func newRoute(r state.Route, endpoints ...state.Endpoint) *route {
	out := &route{Route: r}
	out.lead(endpoints...)
	return out
}

func (r *route) lead(endpoints ...state.Endpoint) {
	t := &state.NetTable{Range: netip.MustParsePrefix(state.DefaultPodRange)}
	r.targets.Store(newTargets(t, &state.NetService{Endpoints: endpoints}, &r.Route, r.targets.Load()))
}

func pod(id string, slot, weight int, canary bool) state.Endpoint {
	return state.Endpoint{AllocID: id, Node: 1, Slot: slot, Port: 80, Weight: weight, Canary: canary}
}

func TestShares(t *testing.T) {
	t.Parallel()
	usual := []state.Endpoint{pod("a", 1, 0, false), pod("b", 2, 3, false)}
	all := append(usual, pod("new", 3, 1, true))
	for name, c := range map[string]struct {
		route     state.Route
		endpoints []state.Endpoint
		want      map[string]int // of 10,000
	}{
		"weights":          {state.Route{}, usual, map[string]int{"a": 2500, "b": 7500}},
		"canary as others": {state.Route{}, all, map[string]int{"a": 2000, "b": 6000, "new": 2000}},
		"canary 5 %":       {state.Route{Canary: 5}, all, map[string]int{"a": 2375, "b": 7125, "new": 500}},
		"canary 5 % by client": {state.Route{Canary: 5, Sticky: state.StickyIP}, all,
			map[string]int{"a": 2375, "b": 7125, "new": 500}},
		"canary alone": {state.Route{Canary: 5}, all[2:], map[string]int{"new": 10000}},
		"no canary":    {state.Route{Canary: 5}, usual, map[string]int{"a": 2500, "b": 7500}},
		"by client":    {state.Route{Sticky: state.StickyIP}, usual, map[string]int{"a": 2500, "b": 7500}},
	} {
		got := share(newRoute(c.route, c.endpoints...), 10000, from)
		for id, want := range c.want {
			if off := got[id] - want; max(off, -off) > 65+want/30 {
				t.Errorf("%s: %s got %d of 10000 requests, want %d", name, id, got[id], want)
			}
		}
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
		for _, t := range newRoute(state.Route{Tags: tags}, a, b, c).targets.Load().usual.all {
			got.WriteString(t.alloc)
		}
		if got.String() != want {
			t.Errorf("tags %q lead to %q, want %q", tags, got.String(), want)
		}
	}
}

func TestClientsStay(t *testing.T) {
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
		was := before.pick(from(i), nil)
		is := after.pick(from(i), nil)
		if was.alloc != is.alloc {
			moved++
			if is.alloc != "0" {
				t.Fatalf("client %d moved from %s to %s, which is not new", i, was.alloc, is.alloc)
			}
		}
	}
	if moved > 1500 { // 1.5/n of the clients
		t.Errorf("%d of 10000 clients moved when the tenth endpoint came", moved)
	}
}

func TestWhoIsUnreachableRests(t *testing.T) {
	t.Parallel()
	r := newRoute(state.Route{}, pod("a", 1, 0, false), pod("b", 2, 0, false))
	a := &r.targets.Load().usual.all[0]
	a.until.Store(time.Now().Add(time.Hour).UnixNano())
	if got := share(r, 100, from); got["b"] != 100 {
		t.Errorf("requests go to %v", got)
	}
	r.lead(pod("a", 1, 0, false), pod("b", 2, 0, false), pod("c", 3, 0, false))
	if got := share(r, 100, from); got["a"] != 0 || got["c"] == 0 {
		t.Errorf("with another endpoint, requests go to %v", got)
	}
	r.lead(pod("a", 1, 0, false))
	if got := share(r, 100, from); got["a"] != 100 {
		t.Errorf("when it is the only one, requests go to %v", got)
	}
	if got := r.pick(from(1), []*target{&r.targets.Load().usual.all[0]}); got != nil {
		t.Errorf("%v is asked twice", got)
	}
}

package proxy

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"runtime"
	"slices"
	"testing"
	"weak"

	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/state"
)

// Memory would grow with the number of routes times the number of changes if whatever had seen a table kept it.
func TestReplacedTableIsFreed(t *testing.T) {
	t.Parallel()
	s := newSite(t, state.Route{Middlewares: []state.Middleware{{ForwardAuth: &state.RouteForwardAuth{
		Target: state.RouteTarget{URL: "http://auth", Namespace: "default", Service: "auth"}}}}})
	stream := s.rawEndpoint(func(c net.Conn, in *bufio.Reader) {
		readHead(in)
		fmt.Fprint(c, "HTTP/1.1 200 OK\r\n\r\n")
		_, _ = io.Copy(io.Discard, in)
	})
	s.table.Services[0].Endpoints = []state.Endpoint{stream}
	s.table.Services = slices.Insert(s.table.Services, 0, state.NetService{Namespace: "default", Name: "auth",
		Endpoints: []state.Endpoint{s.endpoint("b", respondWith("ok"))}})
	set := func() weak.Pointer[state.NetService] {
		next := s.table
		next.Services = slices.Clone(next.Services)
		if err := s.proxy.Set(&next); err != nil {
			t.Fatal(err)
		}
		return weak.Make(&next.Services[0])
	}
	services, routes := set(), weak.Make(s.proxy.table.Load())
	_, in := s.open(get("/"))
	if status := must(in.ReadString('\n')); status != "HTTP/1.1 200 OK\r\n" {
		t.Fatalf("got %q", status)
	}
	set()
	waitfor.Until(t, "the first table is freed", func() bool {
		runtime.GC()
		return services.Value() == nil && routes.Value() == nil
	})
}

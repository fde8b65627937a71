package proxy

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/speed"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/state"
)

func TestUnreachableEndpointsAreSkipped(t *testing.T) {
	t.Parallel()
	s := newSite(t, state.Route{})
	s.setEndpoints(s.closedEndpoint("x"), s.closedEndpoint("y"), s.closedEndpoint("z"), s.endpoint("a", echo))
	for range 20 {
		for _, method := range []string{"GET", "POST"} {
			r, text := s.do(method, "http:///x", "some text")
			if r.StatusCode != 200 || !strings.Contains(text, "some text") {
				t.Fatalf("%s: %s %s", method, r.Status, text)
			}
		}
	}
}

func TestOnlySafeRequestsAreRetried(t *testing.T) {
	t.Parallel()
	s := newSite(t, state.Route{})
	var requests atomic.Int64
	aborting := s.endpoint("a", func(http.ResponseWriter, *http.Request) {
		requests.Add(1)
		panic(http.ErrAbortHandler)
	})
	s.setEndpoints(aborting)
	if r, text := s.do("GET", "http:///", ""); r.StatusCode != 502 ||
		!strings.Contains(text, "without a valid HTTP response") {
		t.Errorf("%s %s", r.Status, text)
	}
	other := s.endpoint("b", respondWith("ok"))
	s.setEndpoints(aborting, other)
	requests.Store(0)
	for range 20 {
		if r, text := s.do("GET", "http:///", ""); r.StatusCode != 200 {
			t.Fatalf("%s %s", r.Status, text)
		}
	}
	got := map[int]int64{}
	requests.Store(0)
	for range 40 {
		r, _ := s.do("POST", "http:///", "")
		got[r.StatusCode]++
	}
	if got[502] != requests.Load() || got[200]+got[502] != 40 || got[502] == 0 {
		t.Errorf("got the statuses %v, and the aborting backend got %d requests", got, requests.Load())
	}
}

func TestErrorResponses(t *testing.T) {
	t.Parallel()
	timeout := speed.Scale(100 * time.Millisecond)
	s := newSite(t, state.Route{Rule: "Host(`shop.example.com`)", Timeout: timeout})
	slow := s.endpoint("slow", func(w http.ResponseWriter, req *http.Request) {
		_, _ = io.Copy(io.Discard, req.Body)
		<-req.Context().Done()
	})
	for _, c := range []struct {
		endpoints []state.Endpoint
		host      string
		status    int
		want      string
	}{
		{nil, "other.example.com", 404, "not found: no route for http://other.example.com/x%22"},
		{nil, "shop.example.com", 503, `service unavailable: no allocation of service "web" is ready`},
		{[]state.Endpoint{s.closedEndpoint("a")}, "shop.example.com", 502,
			`bad gateway: no allocation of service "web" is reachable`},
		{[]state.Endpoint{slow}, "shop.example.com", 504,
			`gateway timeout: service "web" did not respond within ` + timeout.String()},
	} {
		s.setEndpoints(c.endpoints...)
		for _, body := range []string{"", "text"} {
			r, text := s.do("POST", "http:///x%22", body, "Host: "+c.host)
			if want := fmt.Sprintf("%d %s\n", c.status, c.want); r.StatusCode != c.status || text != want {
				t.Errorf("got %s\n%swant %s", r.Status, text, want)
			}
		}
	}
}

func TestTimeoutsDoNotCutStreams(t *testing.T) {
	t.Parallel()
	timeout := speed.Scale(100 * time.Millisecond)
	s := newSite(t, state.Route{Timeout: timeout})
	next := make(chan string)
	s.setEndpoints(s.endpoint("a", func(w http.ResponseWriter, req *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		for text := range next {
			_, _ = io.WriteString(w, text+"\n")
			_ = http.NewResponseController(w).Flush()
		}
	}))
	go func() { next <- "event" }()
	r, err := s.client.Get("http://" + s.http)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	in := bufio.NewReader(r.Body)
	for range 3 {
		if got, err := in.ReadString('\n'); err != nil || got != "event\n" { // before the stream ends
			t.Fatalf("got %q, %v", got, err)
		}
		<-time.After(timeout * 4 / 5) // real time: the stream outlasts the timeout on real sockets
		next <- "event"
	}
	close(next)
}

func TestStickyCookie(t *testing.T) {
	t.Parallel()
	s := newSite(t, state.Route{Sticky: state.StickyCookie, Cookie: "way"})
	a := s.endpoint("a", respondWith("a"))
	b := s.endpoint("b", respondWith("b"))
	s.setEndpoints(a, b)
	r, first := s.do("GET", "https:///", "")
	cookie := r.Header.Get("Set-Cookie")
	if !strings.HasPrefix(cookie, "way=") || !strings.Contains(cookie, "; HttpOnly; Secure") {
		t.Fatalf("cookie %q", cookie)
	}
	cookie, _, _ = strings.Cut(cookie, ";")
	for range 30 {
		if r, got := s.do("GET", "http:///", "", "Cookie: "+cookie); got != first || r.Header.Get("Set-Cookie") != "" {
			t.Fatalf("got %s after %s, headers %v", got, first, r.Header)
		}
	}
	if first == "a" {
		s.setEndpoints(b)
	} else {
		s.setEndpoints(a)
	}
	if r, got := s.do("GET", "http:///", "", "Cookie: "+cookie); got == first || r.Header.Get("Set-Cookie") == "" {
		t.Errorf("got %s after its endpoint was removed, headers %v", got, r.Header)
	}
}

func TestRequestsAreCountedAndLogged(t *testing.T) {
	t.Parallel()
	s := newSite(t, state.Route{})
	s.setEndpoints(s.endpoint("a", func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path == "/bad" {
			w.WriteHeader(500)
		}
		_, _ = io.WriteString(w, "12345")
	}))
	s.do("GET", "http:///x?a=b", "", `User-Agent: "tést"`)
	s.do("GET", "http:///bad", "")
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- s.proxy.Log(ctx) }()
	defer func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}()
	var text []byte
	_, err := waitfor.Eventually(t.Context(), 10*time.Second, time.Millisecond, func(context.Context) error {
		var err error
		if text, err = os.ReadFile(s.log.Name()); err == nil && strings.Count(string(text), "\n") < 2 {
			err = io.ErrUnexpectedEOF
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	var line struct {
		Namespace, Service, Alloc, Client, Method, Host, URI, Agent string
		Status, Bytes                                               int
		Ms                                                          float64
		Time                                                        time.Time
	}
	first, _, _ := strings.Cut(string(text), "\n")
	if err := json.Unmarshal([]byte(first), &line); err != nil {
		t.Fatalf("%s: %v", first, err)
	}
	if line.Service != "web" || line.Alloc != "a" || line.URI != "/x?a=b" || line.Agent != `"tést"` ||
		line.Status != 200 || line.Bytes != 5 || line.Ms <= 0 ||
		time.Since(line.Time) > time.Minute || line.Client != "127.0.0.1" {
		t.Errorf("%s", first)
	}
	c := s.proxy.Counts()
	if len(c) != 1 || c[0].Service != "web" || c[0].Codes != [5]uint64{1: 1, 4: 1} || c[0].Seconds <= 0 {
		t.Errorf("counts %+v", c)
	}
}

func TestGRPCWebUsesHTTP1(t *testing.T) {
	t.Parallel()
	s := newSite(t, state.Route{})
	s.setEndpoints(s.endpoint("a", echo))
	for _, kind := range []string{"grpc-web", "grpc-web+proto", "grpc-web-text"} {
		if r, text := s.do("POST", "http:///a.B/C", "x", "Content-Type: application/"+kind); r.StatusCode != 200 {
			t.Errorf("%s: %s %s", kind, r.Status, text)
		}
	}
}

func TestMiddlewareControlsForwardingHeaders(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"X-Forwarded-For", "x-forwarded-host", "X-Forwarded-Port", "X-Forwarded-Proto",
		"X-Forwarded-Prefix", "X-Forwarded-Ssl", "X-Real-IP", "Forwarded"} {
		for value, want := range map[string]string{"set": `["set"]`, "": "[]"} {
			s := newSite(t, state.Route{Middlewares: []state.Middleware{
				{Headers: &state.RouteHeaders{Request: map[string]string{name: "earlier"}}},
				{Headers: &state.RouteHeaders{Request: map[string]string{name: value}}}}})
			s.setEndpoints(s.endpoint("a", func(w http.ResponseWriter, req *http.Request) {
				fmt.Fprintf(w, "%q", req.Header.Values(name))
			}))
			if _, got := s.do("GET", "http:///", "", name+": forged"); got != want {
				t.Errorf("%s=%s: the backend got %s", name, value, got)
			}
		}
	}
}

func TestForwardedHostIsTheClients(t *testing.T) {
	t.Parallel()
	s := newSite(t, state.Route{Middlewares: []state.Middleware{
		{Headers: &state.RouteHeaders{Request: map[string]string{"Host": "inner:8080"}}}}})
	s.setEndpoints(s.endpoint("a", echo))
	if _, got := s.do("GET", "http:///", ""); !strings.HasPrefix(got, "GET inner:8080 ") ||
		!strings.Contains(got, "X-Forwarded-Host: shop.example.com\nX-Forwarded-Port: 80\n") {
		t.Error(got)
	}
}

package checks

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
)

// loopbackHost returns a Host that connects only to this test's servers.
func loopbackHost(t *testing.T) *Host {
	return &Host{Dial: func(ctx context.Context, addr string) (net.Conn, error) {
		if host, _, _ := net.SplitHostPort(addr); host != "127.0.0.1" { // host is "" on error
			t.Errorf("a check connects to %s", addr)
			return nil, net.UnknownNetworkError(addr)
		}
		return (&net.Dialer{}).DialContext(ctx, "tcp", addr)
	}}
}

func (r Result) String() string { return r.Status + ": " + strings.ReplaceAll(r.Output, "\n", "|") }

func probeOnce(t *testing.T, h *Host, c Check) string {
	t.Helper()
	if c.Timeout == 0 {
		c.Timeout = 10 * time.Second
	}
	ctx, cancel := context.WithTimeout(t.Context(), c.Timeout)
	defer cancel()
	got := h.probe(ctx, &c).String()
	if c.Addr == "" {
		return got
	}
	return strings.ReplaceAll(got, c.Addr, "ADDR")
}

func TestHTTP(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/ok", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // the caller compares the body
		fmt.Fprintf(w, "%s %s %s %s %s\n", r.Method, r.URL, r.Host, r.Header["X-A"], body)
	})
	mux.HandleFunc("/status/{code}", func(w http.ResponseWriter, r *http.Request) {
		code := 0
		fmt.Sscan(r.PathValue("code"), &code) // the test controls the path
		w.WriteHeader(code)
	})
	mux.Handle("/near", http.RedirectHandler("/ok", http.StatusFound))
	mux.Handle("/far", http.RedirectHandler("http://elsewhere.example/", http.StatusFound))
	mux.HandleFunc("/hangs", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	plain := httptest.NewServer(mux)
	secure := httptest.NewUnstartedServer(mux)
	secure.Config.ErrorLog = log.New(io.Discard, "", 0)
	secure.StartTLS()
	defer plain.Close()
	defer secure.Close()
	for want, c := range map[string]state.ServiceCheck{
		"passing: 200 OK|GET /ok?a=b ADDR [] ": {Path: "/ok?a=b"},
		"passing: 200 OK|PUT /ok web.example [b c] {}": {Path: "ok", Method: "PUT", Body: "{}",
			Header: map[string][]string{"host": {"web.example"}, "x-a": {"b", "c"}}},
		"critical: 500 Internal Server Error":         {Path: "/status/500"},
		"critical: 404 Not Found":                     {Path: "/status/404"},
		"warning: 429 Too Many Requests":              {Path: "/status/429"},
		"passing: 200 OK|GET /ok ADDR [] ":            {Path: "/near"},
		"critical: no response from ADDR within 50ms": {Path: "/hangs", Timeout: 50 * time.Millisecond},
	} {
		got := probeOnce(t, loopbackHost(t), Check{ServiceCheck: withType(c, "http"),
			Addr: plain.Listener.Addr().String()})
		if got != strings.TrimSpace(want) {
			t.Errorf("%s: got %q, want %q", c.Path, got, want)
		}
	}
	if got := probeOnce(t, loopbackHost(t), Check{ServiceCheck: withType(state.ServiceCheck{Path: "/far"}, "http"),
		Addr: plain.Listener.Addr().String()}); !strings.HasPrefix(got, "passing: 302 Found") {
		t.Errorf("a redirect to another server: %q", got)
	}
	for want, c := range map[string]state.ServiceCheck{
		"passing: 200 OK": {TLSSkipVerify: true}, "critical: ADDR: tls: failed to verify certificate": {},
	} {
		c.Path, c.Protocol = "/status/200", "https"
		got := probeOnce(t, loopbackHost(t), Check{ServiceCheck: withType(c, "http"),
			Addr: secure.Listener.Addr().String()})
		if !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func withType(c state.ServiceCheck, kind string) state.ServiceCheck {
	c.Type = kind
	return c
}

func TestTCP(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c := Check{ServiceCheck: state.ServiceCheck{Type: state.CheckTCP}, Addr: ln.Addr().String()}
	if got := probeOnce(t, loopbackHost(t), c); got != "passing: ADDR accepts connections" {
		t.Errorf("with a server: %q", got)
	}
	ln.Close()
	if got := probeOnce(t, loopbackHost(t), c); got != "critical: ADDR: connect: connection refused" {
		t.Errorf("without a server: %q", got)
	}
}

func TestGRPC(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	healthy, bare := health.NewServer(), grpc.NewServer()
	healthy.SetServingStatus("busy", grpc_health_v1.HealthCheckResponse_NOT_SERVING)
	server := grpc.NewServer()
	grpc_health_v1.RegisterHealthServer(server, healthy)
	go server.Serve(ln) // returns after Stop
	defer server.Stop()
	other, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go bare.Serve(other) // returns after Stop
	defer bare.Stop()
	for _, test := range []struct{ addr, service, want string }{
		{ln.Addr().String(), "", "passing: SERVING"}, {ln.Addr().String(), "busy", "critical: NOT_SERVING"},
		{ln.Addr().String(), "x", `critical: ADDR has no health status for service "x"`},
		{other.Addr().String(), "", "critical: ADDR does not implement grpc.health.v1.Health"},
	} {
		c := Check{ServiceCheck: state.ServiceCheck{Type: state.CheckGRPC, GRPCService: test.service}, Addr: test.addr}
		if got := probeOnce(t, loopbackHost(t), c); got != test.want {
			t.Errorf("service %q: got %q, want %q", test.service, got, test.want)
		}
	}
}

func TestScript(t *testing.T) {
	for code, want := range map[int]string{
		0: "passing: one|two", 1: "warning: one|two", 2: "critical: exit code 2|one|two",
	} {
		h := &Host{Exec: func(_ context.Context, task string, command []string, out io.Writer) (int, error) {
			if task != "web" || strings.Join(command, " ") != "check -v" {
				t.Errorf("%q runs in task %q", command, task)
			}
			fmt.Fprint(out, "one\ntwo\n")
			return code, nil
		}}
		c := Check{Task: "web", ServiceCheck: state.ServiceCheck{
			Type: state.CheckScript, Command: "check", Args: []string{"-v"}}}
		if got := probeOnce(t, h, c); got != want {
			t.Errorf("exit code %d: got %q, want %q", code, got, want)
		}
	}
}

func TestTimeoutEndsTLSHandshake(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		client, silent := net.Pipe()
		defer silent.Close()
		h := &Host{Dial: func(context.Context, string) (net.Conn, error) { return client, nil }}
		probeOnce(t, h, Check{Addr: "task:443", ServiceCheck: state.ServiceCheck{Type: "http", Protocol: "https"}})

		_ = silent.SetReadDeadline(time.Now().Add(time.Minute)) // fails if the client is closed
		if _, err := io.Copy(io.Discard, silent); err != nil {
			t.Errorf("the connection is still open: %v", err)
		}
	})
}

func TestOversizedHeaders(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Padding", strings.Repeat("x", 2*maxResponseBytes))
	}))
	defer s.Close()

	c := Check{Addr: s.Listener.Addr().String(), ServiceCheck: state.ServiceCheck{Type: "http"}}
	if got := probeOnce(t, loopbackHost(t), c); !strings.Contains(got, "headers exceeded 65536 bytes") {
		t.Errorf("got %s", got)
	}
}

func TestOnlyAnAcceptedConnectionIsSlow(t *testing.T) {
	for _, accepts := range []bool{false, true} {
		simtime.Test(t, func(t *testing.T) {
			h := &Host{Dial: func(ctx context.Context, _ string) (net.Conn, error) {
				if !accepts {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				conn, _ := net.Pipe() // nothing responds
				return conn, nil
			}}

			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			got := h.probe(ctx, &Check{ServiceCheck: state.ServiceCheck{Type: state.CheckHTTP}, Addr: "app:80"})
			if got.Status != state.CheckCritical || got.Slow != accepts {
				t.Errorf("accepts is %t: got %v, and Slow is %t", accepts, got, got.Slow)
			}
		})
	}
}

func TestOnlyARejectedRequestIsAClientError(t *testing.T) {
	for status, want := range map[int]bool{200: false, 401: true, 404: true, 429: false, 503: false} {
		respond := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }
		s := httptest.NewServer(http.HandlerFunc(respond))
		defer s.Close()

		c := Check{Addr: s.Listener.Addr().String(), ServiceCheck: state.ServiceCheck{Type: state.CheckHTTP}}
		if got := loopbackHost(t).probe(t.Context(), &c); got.ClientError != want {
			t.Errorf("status %d: ClientError is %t, want %t", status, got.ClientError, want)
		}
	}
}

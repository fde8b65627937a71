package proxy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/drover-io/drover/state"
)

func TestWebSocket(t *testing.T) {
	t.Parallel()
	s := newSite(t, state.Route{Timeout: time.Minute, Middlewares: []state.Middleware{{Compress: true}}})
	s.setEndpoints(s.endpoint("a", func(w http.ResponseWriter, req *http.Request) {
		c, err := websocket.Accept(w, req, nil)
		if err != nil {
			return
		}
		defer c.CloseNow()
		for {
			kind, text, err := c.Read(req.Context())
			if err != nil || c.Write(req.Context(), kind, append([]byte("you said "), text...)) != nil {
				return
			}
		}
	}))
	for _, url := range []string{"ws://" + s.http, "wss://" + s.https} {
		c, _, err := websocket.Dial(t.Context(), url, &websocket.DialOptions{HTTPClient: s.client})
		if err != nil {
			t.Fatal(err)
		}
		for _, text := range []string{"one", "two"} {
			if err := c.Write(t.Context(), websocket.MessageText, []byte(text)); err != nil {
				t.Fatal(err)
			}
			if _, got, err := c.Read(t.Context()); err != nil || string(got) != "you said "+text {
				t.Errorf("%s: got %q, %v", url, got, err)
			}
		}
		if err := c.Close(websocket.StatusNormalClosure, ""); err != nil {
			t.Error(err)
		}
	}
}

func TestGRPC(t *testing.T) {
	t.Parallel()
	s := newSite(t, state.Route{})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	srv, state := grpc.NewServer(), health.NewServer()
	healthpb.RegisterHealthServer(srv, state)
	go func() { _ = srv.Serve(l) }()
	t.Cleanup(srv.Stop)
	s.setEndpoints(endpointAt("a", l.Addr().String()))
	for addr, creds := range map[string]credentials.TransportCredentials{s.http: insecure.NewCredentials(),
		s.https: credentials.NewTLS(&tls.Config{InsecureSkipVerify: true})} {
		conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(creds))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		c := healthpb.NewHealthClient(conn)
		if r, err := c.Check(t.Context(), &healthpb.HealthCheckRequest{}); err != nil || r.Status != 1 {
			t.Errorf("%s: %v, %v", addr, r, err)
		}
		_, err = c.Check(t.Context(), &healthpb.HealthCheckRequest{Service: "nobody"})
		if status.Convert(err).Message() != "unknown service" { // sent in the trailer
			t.Errorf("%s: %v", addr, err)
		}
		w, err := c.Watch(t.Context(), &healthpb.HealthCheckRequest{Service: "web" + addr})
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []healthpb.HealthCheckResponse_ServingStatus{3, 1, 2} {
			if want != 3 {
				state.SetServingStatus("web"+addr, want)
			}
			if r, err := w.Recv(); err != nil || r.Status != want {
				t.Errorf("%s: received %v, %v, want %v", addr, r, err, want)
			}
		}
	}
}

func TestLargeBodiesAreStreamed(t *testing.T) {
	s := newSite(t, state.Route{Timeout: time.Minute})
	const size = 128 << 20
	s.setEndpoints(s.endpoint("a", func(w http.ResponseWriter, req *http.Request) {
		n, err := io.Copy(io.Discard, req.Body)
		if n == 0 {
			n, err = io.Copy(w, io.LimitReader(zeros{}, size))
		}
		fmt.Fprint(w, n, err)
	}))
	var peak atomic.Uint64
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for tick := time.NewTicker(20 * time.Millisecond); ctx.Err() == nil; <-tick.C {
			var m runtime.MemStats
			runtime.ReadMemStats(&m)
			peak.Store(max(peak.Load(), m.HeapInuse))
		}
	}()
	r, err := s.client.Post("http://"+s.http, "", io.LimitReader(zeros{}, size))
	if err != nil {
		t.Fatal(err)
	}
	if text, err := io.ReadAll(r.Body); string(text) != fmt.Sprint(size, nil) {
		t.Errorf("%s, %v", text, err)
	}
	if r, err = s.client.Get("http://" + s.http); err != nil {
		t.Fatal(err)
	}
	if n, err := io.Copy(io.Discard, r.Body); n < size || err != nil {
		t.Errorf("got %d bytes, %v", n, err)
	}
	cancel()
	<-done
	if mib := peak.Load() >> 20; mib > 48 {
		t.Errorf("%d MiB were in use", mib)
	}
}

type zeros struct{}

func (zeros) Read(b []byte) (int, error) { return len(b), nil }

// newPair returns a certificate and key for the given names.
func newPair(t *testing.T, names ...string) Pair {
	t.Helper()
	c, err := selfSigned(names...)
	if err != nil {
		t.Fatal(err)
	}
	key, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	return Pair{Cert: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Certificate[0]}),
		Key: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})}
}

func TestCertificatesByName(t *testing.T) {
	t.Parallel()
	s := newSite(t, state.Route{})
	s.setEndpoints(s.endpoint("a", respondWith("ok")))
	name := func(serverName string) string {
		t.Helper()
		c, err := tls.Dial("tcp", s.https, &tls.Config{InsecureSkipVerify: true, ServerName: serverName})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		return strings.Join(c.ConnectionState().PeerCertificates[0].DNSNames, " ")
	}
	if got := name("shop.example.com"); got != "" {
		t.Errorf("got a certificate for %q, although none is configured", got)
	}
	www := newPair(t, "www.example.com")
	shop := newPair(t, "shop.example.com", "*.shop.example.com")
	if err := s.proxy.SetCerts([]Pair{www, shop}); err != nil {
		t.Fatal(err)
	}
	for serverName, want := range map[string]string{"shop.example.com": "shop.example.com *.shop.example.com",
		"a.shop.example.com": "shop.example.com *.shop.example.com", "www.example.com": "www.example.com",
		"other.example.com": "www.example.com", "": "www.example.com"} {
		if got := name(serverName); got != want {
			t.Errorf("%s: a certificate for %s, want %s", serverName, got, want)
		}
	}
	old := &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS11}
	if _, err := tls.Dial("tcp", s.https, old); err == nil {
		t.Error("TLS 1.1 is accepted")
	}
	r, _ := s.do("GET", "https:///", "")
	if r.ProtoMajor != 2 {
		t.Errorf("browsers get %s", r.Proto)
	}
	bad := newPair(t, "x")
	bad.Key = newPair(t, "x").Key
	if err := s.proxy.SetCerts([]Pair{bad}); err == nil || !strings.Contains(err.Error(), "does not match") {
		t.Errorf("a key of another certificate: %v", err)
	}
}

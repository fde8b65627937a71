package gateway

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
)

// handlerServer starts a server for HTTP/1.1 and h2c, and returns its port.
func handlerServer(t *testing.T, h http.HandlerFunc) uint16 {
	s := httptest.NewUnstartedServer(h)
	t.Cleanup(s.Close)

	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	// As in gRPC servers, one stream cannot use up the window of its connection.
	s.Config.HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10}
	s.Config.BaseContext = func(net.Listener) context.Context { return t.Context() }
	s.Start()
	return netip.MustParseAddrPort(s.Listener.Addr().String()).Port()
}

// post sends a request on a new connection, and returns when the response starts.
func post(t *testing.T, url, contentType string, h2c bool, body io.ReadCloser) *http.Response {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	t.Cleanup(cancel)
	context.AfterFunc(ctx, func() { _ = body.Close() })

	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetHTTP1(!h2c)
	transport.Protocols.SetUnencryptedHTTP2(h2c)
	t.Cleanup(transport.CloseIdleConnections)

	req := must(http.NewRequestWithContext(ctx, http.MethodPost, url, body))
	req.Header.Set("Content-Type", contentType)
	resp, err := transport.RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = resp.Body.Close() })
	return resp
}

// echoStream starts its response at once, and ends it with the request's body and a trailer.
func echoStream(w http.ResponseWriter, req *http.Request) {
	c := http.NewResponseController(w)
	_, _ = c.EnableFullDuplex(), c.Flush()
	if req.URL.Path == "/stalled" {
		<-req.Context().Done()
		return
	}

	_, _ = io.Copy(w, req.Body)
	w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
}

func TestUploadContinuesAfterResponseStarts(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		contentType string
		h2c, local  bool
	}{
		"gRPC": {"application/grpc", true, false}, "HTTP2": {"text/plain", true, false},
		"HTTP1": {"text/plain", false, false}, "without failover": {"text/plain", false, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eu, serving := pair(t)
			if c.local {
				serving = eu
			}
			serving.setEndpoints(handlerServer(t, echoStream))

			body, upload := io.Pipe()
			resp := post(t, "http://"+eu.startIngress(webRoute()), c.contentType, c.h2c, body)
			must(io.WriteString(upload, "late"))
			_ = upload.Close()

			got, err := io.ReadAll(resp.Body)
			if string(got) != "late" || resp.Trailer.Get("Grpc-Status") != "0" {
				t.Errorf("got %q, the trailers %v and the error %v", got, resp.Trailer, err)
			}
		})
	}
}

func TestStalledCallDoesNotBlockItsTunnel(t *testing.T) {
	t.Parallel()
	eu, us := pair(t)
	us.setEndpoints(handlerServer(t, echoStream))
	url := "http://" + eu.startIngress(webRoute())

	// This exceeds what the first ingress buffers, by the window of one stream in the tunnel.
	for range 2 {
		body, upload := io.Pipe()
		post(t, url+"/stalled", "application/grpc", true, body)
		if _, err := upload.Write(make([]byte, 2<<20)); err != nil {
			t.Fatal(err)
		}
	}
	expect(t, post(t, url, "application/grpc", true, io.NopCloser(strings.NewReader("call"))).Body, "call")
}

func TestUpgradesToHTTPSBackend(t *testing.T) {
	t.Parallel()
	eu, us := pair(t)
	us.setEndpoints(webServer(t, "us", "https"))
	route := webRoute()
	route.Scheme = "https"
	url := "http://" + eu.startIngress(route)

	for _, protocol := range []string{"websocket", "SPDY/3.1"} {
		req := must(http.NewRequest(http.MethodGet, url, nil))
		req.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {protocol}}
		resp := must(new(http.Transport).RoundTrip(req))
		if resp.StatusCode != http.StatusSwitchingProtocols {
			t.Fatalf("%s: got status %d", protocol, resp.StatusCode)
		}
		roundTrip(t, resp.Body.(io.ReadWriter))
		_ = resp.Body.Close()
	}
}

func TestBackendCannotMarkRequestAsUnsent(t *testing.T) {
	t.Parallel()
	var received atomic.Int32
	eu, us := pair(t)
	us.setEndpoints(handlerServer(t, func(w http.ResponseWriter, _ *http.Request) {
		received.Add(1)
		w.Header().Set("Drover-Unsent", "1")
		http.Error(w, "busy", http.StatusServiceUnavailable)
	}))

	fetch(t, "http://"+eu.startIngress(webRoute()), "body", "busy")
	if got := received.Load(); got != 1 {
		t.Errorf("the request has arrived %d times", got)
	}
}

func TestServerEndsCallBeforeClient(t *testing.T) {
	t.Parallel()
	eu, us := pair(t)
	url := "http://" + eu.startIngress(webRoute())

	for _, serving := range []*region{us, eu} {
		serving.setEndpoints(handlerServer(t, func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, "reply")
			_ = http.NewResponseController(w).Flush()
			w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
		}))

		body, _ := io.Pipe()
		resp := post(t, url, "application/grpc", true, body)
		if got, err := io.ReadAll(resp.Body); string(got) != "reply" || resp.Trailer.Get("Grpc-Status") != "0" {
			t.Errorf("%s: got %q, the trailers %v and the error %v", serving.name, got, resp.Trailer, err)
		}
	}
}

// A server that is told to close the connection may do so before the client has read its rejection of an upload.
func TestUploadDoesNotAskToCloseItsTunnel(t *testing.T) {
	t.Parallel()
	eu, us := newRegion(t, "eu"), startRegion(t, "us", nil)
	eu.failOverTo(us)
	us.setEndpoints(handlerServer(t, func(w http.ResponseWriter, req *http.Request) {
		_, _ = io.Copy(io.Discard, req.Body)
		_, _ = io.WriteString(w, "["+req.Header.Get("Connection")+"]")
	}))

	fetch(t, "http://"+eu.startIngress(webRoute()), strings.Repeat("x", 100_000), "[]")
}

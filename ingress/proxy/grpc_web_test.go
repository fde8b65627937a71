package proxy

import (
	"encoding/base64"
	"io"
	"net"
	"strings"
	"testing"
	"testing/iotest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
)

func TestGRPCWebMiddleware(t *testing.T) {
	s := newSite(t, withOptions(t, "grpcweb.alloworigins=https://app"))
	l, srv := must(net.Listen("tcp", "127.0.0.1:0")), grpc.NewServer()
	healthpb.RegisterHealthServer(srv, health.NewServer())
	go func() { _ = srv.Serve(l) }()
	t.Cleanup(srv.Stop)
	s.setEndpoints(endpointAt("a", l.Addr().String()))
	const path, empty, serving = "/grpc.health.v1.Health/Check", "\x00\x00\x00\x00\x00", "\x00\x00\x00\x00\x02\x08\x01"
	const want = serving + "\x80\x00\x00\x00\x20grpc-message: \r\ngrpc-status: 0\r\n"
	for _, url := range []string{"http://" + path, "https://" + path} {
		resp := s.expect(200, want, "POST", url, empty, "Content-Type: application/grpc-web+proto",
			"Origin: https://app")
		if h := resp.Header; h.Get("Content-Type") != "application/grpc-web+proto" || len(resp.Trailer) > 0 ||
			h.Get("Access-Control-Allow-Origin") != "https://app" {
			t.Errorf("%s: got the headers %v and the trailers %v", url, h, resp.Trailer)
		}
		_, text := s.do("POST", url, base64.StdEncoding.EncodeToString([]byte(empty)),
			"Content-Type: application/grpc-web-text")
		got := must(io.ReadAll(&base64Body{ReadCloser: io.NopCloser(strings.NewReader(text))}))
		if string(got) != want {
			t.Errorf("%s as text: got %q", url, got)
		}
		resp, text = s.do("POST", url+"x", empty, "Content-Type: application/grpc-web")
		if resp.Header.Get("Grpc-Status") != "12" ||
			!strings.Contains(resp.Header.Get("Access-Control-Expose-Headers"), "Grpc-Status") {
			t.Errorf("%s with an unknown method: got %v %q", url, resp.Header, text)
		}
	}
	for origin, want := range map[string]string{"https://app": "https://app", "https://other": ""} {
		resp := s.expect(204, "", "OPTIONS", "http://"+path, "", "Origin: "+origin,
			"Access-Control-Request-Headers: content-type,x-grpc-web")
		if got := resp.Header.Get("Access-Control-Allow-Origin"); got != want {
			t.Errorf("the preflight request from %s allows %q", origin, got)
		}
	}
}

func TestBase64Body(t *testing.T) {
	for text, want := range map[string]string{"YQ==YmM=\r\nZGVm": "abcdef", "YWJjZ": "error", "YW!j": "error", "": ""} {
		got, err := io.ReadAll(&base64Body{ReadCloser: io.NopCloser(iotest.OneByteReader(strings.NewReader(text)))})
		if err != nil {
			got = []byte("error")
		}
		if string(got) != want {
			t.Errorf("%q: got %q, %v, want %q", text, got, err, want)
		}
	}
}

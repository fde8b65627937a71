package proxy

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/drover-io/drover/state"
)

// sendHTTP2 sends a request without validating it, and describes the response. fields are pairs of names and values.
func (s *site) sendHTTP2(t *testing.T, method, host, target string, fields ...string) (response string) {
	fields = append([]string{":method", method, ":scheme", "http", ":authority", host, ":path", target}, fields...)
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for i := 0; i < len(fields); i += 2 {
		_ = encoder.WriteField(hpack.HeaderField{Name: fields[i], Value: fields[i+1]})
	}

	c := must(net.Dial("tcp", s.http))
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(30 * time.Second))
	_, _ = io.WriteString(c, http2.ClientPreface)
	framer := http2.NewFramer(c, c)
	framer.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	_ = framer.WriteSettings()
	_ = framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: block.Bytes(), EndStream: true,
		EndHeaders: true})

	for ended := false; !ended; {
		frame, err := framer.ReadFrame()
		if err != nil {
			t.Fatal(err)
		}

		switch f := frame.(type) {
		case *http2.MetaHeadersFrame:
			response, ended = response+f.PseudoValue("status")+" ", f.StreamEnded()
			for _, field := range f.RegularFields() {
				if field.Name != "date" {
					response += fmt.Sprintf("%s=%s ", field.Name, field.Value)
				}
			}
		case *http2.DataFrame:
			response, ended = response+string(f.Data()), f.StreamEnded()
		case *http2.RSTStreamFrame, *http2.GoAwayFrame:
			return "reset"
		}
	}
	return response
}

func TestRequestThatHTTP1CannotCarryIsRejected(t *testing.T) {
	t.Parallel()
	s := newSite(t, state.Route{})
	s.setEndpoints(s.endpoint("a", echo))

	for _, c := range []struct{ method, host, target, want string }{
		{"PROPFIND", "a", "/a b?c=%20", "PROPFIND a /a%20b?c=%20"},
		{"GET /admin/ HTTP/1.1", "a", "/", "400 bad request: the method"},
		{"GET\t/admin/", "a", "/", "400 bad request: the method"},
		{"GET", "a:80 b", "/", "400 bad request: the host"},
		{"GET", "a:80/admin", "/", "400 bad request: the host"},
		{"GET", "a", "/?a /admin/", "400 bad request: the query"},
	} {
		if got := s.sendHTTP2(t, c.method, c.host, c.target); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

// FuzzExchangeHTTP2 sends a request, whose fields can hold more than those of HTTP/1.1, through an exchange and
// through httputil.ReverseProxy. Neither the client nor the backend may see a difference, and the backend must receive
// a valid request or none.
func FuzzExchangeHTTP2(f *testing.F) {
	for _, method := range []string{"GET", "HEAD", "POST", "OPTIONS", "GET /admin/ HTTP/1.1", "G\xc3\xa9T"} {
		f.Add(method, "a", "/", "accept", "*/*")
	}
	for _, host := range []string{"", "a:80 b", "[fe80::1%a]:80", "\xc3\xa9.example", "u@a"} {
		f.Add("GET", host, "/", "host", "b")
	}
	for _, target := range []string{"*", "/a b", "/?a b", "/?a\tb", "/?%zz;#\xff", "//a/../b", "http://b/"} {
		f.Add("GET", "a", target, "accept", "*/*")
	}
	for _, name := range []string{"user-agent", "content-length", "transfer-encoding", "te", "trailer", "expect",
		"cookie", "idempotency-key", "x-forwarded-for", "forwarded", "a b", ":protocol"} {
		for _, value := range []string{"", "5", " a\t", "trailers", "100-continue", "a\r\nb: c"} {
			f.Add("POST", "a", "/", name, value)
		}
	}

	// The retry middleware observes the connection, which rules out an exchange.
	observed := state.Route{Middlewares: []state.Middleware{{Retry: &state.RouteRetry{Attempts: 1}}}}
	sites := [2]*site{newSite(f, state.Route{}), newSite(f, observed)}
	var received atomic.Value
	backend := sites[0].rawEndpoint(func(c net.Conn, in *bufio.Reader) {
		if head := readHead(in); head != "" {
			received.Store(head)
			_, _ = io.WriteString(c, "HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\nok")
		}
	})
	for _, s := range sites {
		s.setEndpoints(backend)
	}

	f.Fuzz(func(t *testing.T, method, host, target, name, value string) {
		if len(method+host+target+name+value) > 4096 || strings.HasPrefix(value, "application/grpc") {
			return // needs several frames, or an HTTP/2 backend
		}

		var responses, heads [2]string
		for i, s := range sites {
			received.Store("")
			responses[i] = s.sendHTTP2(t, method, host, target, name, value)
			heads[i] = received.Load().(string)
		}
		if responses[0] != responses[1] || heads[0] != heads[1] {
			t.Fatalf("exchange: %q, %q\nReverseProxy: %q, %q", heads[0], responses[0], heads[1], responses[1])
		}
		if heads[0] == "" {
			return
		}

		req, err := http.ReadRequest(bufio.NewReader(strings.NewReader(heads[0])))
		if err != nil || req.Method != method || req.Host == "" || req.ContentLength != 0 {
			t.Fatalf("the backend received %q: %v", heads[0], err)
		}
	})
}

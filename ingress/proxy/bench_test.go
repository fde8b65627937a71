package proxy

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"testing"

	"github.com/drover-io/drover/state"
)

// BenchmarkRequest includes the client and the endpoint. `make bench-ingress` measures the proxy alone.
func BenchmarkRequest(b *testing.B) {
	s := newSite(b, state.Route{})
	s.setEndpoints(s.endpoint("a", respondWith("a page of some bytes\n")))
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		c, err := net.Dial("tcp", s.http)
		if err != nil {
			b.Error(err)
			return
		}
		defer c.Close()
		for in := bufio.NewReader(c); pb.Next(); {
			if _, err := io.WriteString(c, "GET / HTTP/1.1\r\nHost: x\r\nUser-Agent: bench\r\n\r\n"); err != nil {
				b.Error(err)
				return
			}
			r, err := http.ReadResponse(in, nil)
			if err == nil {
				_, err = io.Copy(io.Discard, r.Body)
			}
			if err != nil {
				b.Error(err)
				return
			}
		}
	})
}

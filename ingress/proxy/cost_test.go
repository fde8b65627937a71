package proxy

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

// writeSizes records the sizes of the writes to a ResponseWriter, and fails after a number of them.
type writeSizes struct {
	http.ResponseWriter
	sizes []int
	limit int
}

func (w *writeSizes) Write(b []byte) (int, error) {
	if len(w.sizes) == w.limit {
		return 0, io.ErrClosedPipe
	}
	w.sizes = append(w.sizes, len(b))
	return len(b), nil
}

func TestHTTP2FramesFitIntoTLSRecords(t *testing.T) {
	for _, c := range []struct {
		version, size, limit, wantSent int
		wantSizes                      []int
	}{
		{1, 40_000, 9, 40_000, []int{40_000}},
		{2, 40_000, 9, 40_000, []int{16_375, 16_375, 7_250}},
		{2, copyBufferSize, 9, copyBufferSize, []int{16_375, 16_375}},
		{2, 40_000, 1, 16_375, []int{16_375}},
		{2, 0, 9, 0, []int{0}},
	} {
		w := &writeSizes{limit: c.limit}
		sent, err := pace(w, &http.Request{ProtoMajor: c.version}).Write(make([]byte, c.size))
		if sent != c.wantSent || (err == nil) != (sent == c.size) || !slices.Equal(w.sizes, c.wantSizes) {
			t.Errorf("%+v: sent %d bytes as %v, error %v", c, sent, w.sizes, err)
		}
	}
}

func TestLargeResponseOverHTTP2(t *testing.T) {
	t.Parallel()
	page := strings.Repeat("0123456", 15_000)
	s := newSite(t, state.Route{})
	s.setEndpoints(s.endpoint("a", respondWith(page)))

	if r, got := s.do("GET", "https:///", ""); r.ProtoMajor != 2 || got != page {
		t.Errorf("got %d bytes over %s, want the page of %d bytes over HTTP/2", len(got), r.Proto, len(page))
	}
}

func TestClientIP(t *testing.T) {
	for addr, want := range map[string]string{
		"192.0.2.1:80": "192.0.2.1", "[::ffff:192.0.2.1]:80": "192.0.2.1", "[2001:DB8::1]:80": "2001:db8::1", "a": "a",
	} {
		if got := clientIP(&http.Request{RemoteAddr: addr}); got != want {
			t.Errorf("%s: got %s, want %s", addr, got, want)
		}
	}
}

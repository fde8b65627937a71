package agent

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
)

// sink is a connection that records what is written to it.
type sink struct {
	net.Conn
	sent bytes.Buffer
}

func (s *sink) Write(b []byte) (int, error)      { return s.sent.Write(b) }
func (s *sink) SetWriteDeadline(time.Time) error { return nil }

func TestPlainHTTPHeaderIsLimited(t *testing.T) {
	header := strings.NewReader("GET / HTTP/1.1\r\nHost: a\r\nX-Long: " + strings.Repeat("a", 1<<20))
	err := rejectPlaintext(&peekedConn{Conn: &sink{}, r: bufio.NewReader(header)})
	if read := header.Size() - int64(header.Len()); err == nil || read > 2*api.MaxHeaderBytes {
		t.Errorf("read %d bytes: %v", read, err)
	}
}

// FuzzRefusePlain checks that the response to plain HTTP is one redirect to HTTPS or one error.
func FuzzRefusePlain(f *testing.F) {
	f.Add("GET /v1/jobs?a=b HTTP/1.1\r\nHost: a:4646\r\n\r\n")
	f.Add("PUT http://b/%0d%0a HTTP/1.0\r\nContent-Length: 1\r\n\r\nx")
	f.Fuzz(func(t *testing.T, request string) {
		conn := &sink{}
		if rejectPlaintext(&peekedConn{Conn: conn, r: bufio.NewReader(strings.NewReader(request))}) == nil {
			t.Fatal("the connection stays open")
		}
		if conn.sent.Len() == 0 {
			return
		}
		in := bufio.NewReader(&conn.sent)
		r, err := http.ReadResponse(in, nil)
		if err != nil {
			return // the client's Host contains bytes that are invalid in a header
		}
		defer r.Body.Close()
		_, err = io.Copy(io.Discard, r.Body)
		rest, _ := io.ReadAll(in)
		redirected := r.StatusCode == http.StatusPermanentRedirect &&
			strings.HasPrefix(r.Header.Get("Location"), "https://")
		if err != nil || len(rest) > 0 || !redirected && r.StatusCode != http.StatusBadRequest {
			t.Fatalf("%s %v, followed by %q: %v", r.Status, r.Header, rest, err)
		}
	})
}

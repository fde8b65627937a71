package apiserver

import (
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
)

// connWriter passes the read deadline of a request to a connection.
type connWriter struct {
	http.ResponseWriter
	conn net.Conn
}

func (w connWriter) SetReadDeadline(at time.Time) error { return w.conn.SetReadDeadline(at) }

func TestBodyTimeoutCountsOnlyTheWaitForTheClient(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		client, conn := net.Pipe()
		defer client.Close()
		c := &call{
			s:  &Server{b: Backend{Limits: Limits{BodyTimeout: 30 * time.Second}}},
			rt: &route{},
			w:  &responseWriter{rc: http.NewResponseController(connWriter{conn: conn})},
		}
		body := &deadlineBody{ReadCloser: conn, c: c}

		time.Sleep(time.Hour) // a slow handler
		time.AfterFunc(20*time.Second, func() { _, _ = client.Write([]byte("a")) })
		start := time.Now()
		got, err := io.ReadAll(body)
		if string(got) != "a" || !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(start) != 30*time.Second {
			t.Errorf("read %q and got %v after %s, want one byte and a timeout after 30s", got, err, time.Since(start))
		}
	})
}

package agent

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
)

func TestHandshakeAndHeadersHaveSeparateTimeouts(t *testing.T) {
	for _, c := range []struct {
		handshake, headers time.Duration
		served             bool
	}{
		{9 * time.Second, 4 * time.Second, true},
		{11 * time.Second, 0, false},
		{0, 6 * time.Second, false},
	} {
		simtime.Test(t, func(t *testing.T) {
			a := &Agent{peerTLS: newPeerTLS(newTestMember(t)), self: &self{}}
			a.self.current.Store(&a.cfg)
			l := make(chanListener)
			defer close(l)
			s := &http.Server{ReadHeaderTimeout: 5 * time.Second, Handler: http.NotFoundHandler()}
			go func() { _ = s.Serve(userListener{l, a}) }()

			clientEnd, serverEnd := net.Pipe()
			defer clientEnd.Close()
			l <- serverEnd
			conn := tls.Client(clientEnd, &tls.Config{InsecureSkipVerify: true,
				VerifyConnection: func(tls.ConnectionState) error {
					time.Sleep(c.handshake)
					return nil
				}})
			_ = conn.Handshake() // reading the response reports any error
			time.Sleep(c.headers)
			_, _ = io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n")

			if status, err := bufio.NewReader(conn).ReadString('\n'); (err == nil) != c.served {
				t.Errorf("%+v: got %q, %v", c, status, err)
			}
		})
	}
}

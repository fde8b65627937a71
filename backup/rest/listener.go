package rest

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"net"
	"net/http"
	"time"
)

// Listener serves a handler on a loopback port to the clients that know its URL.
type Listener struct {
	URL string // contains a secret

	server *http.Server
}

// Listen starts a listener.
func Listen(h http.Handler) (*Listener, error) {
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("listen for restic: %w", err)
	}

	secret := rand.Text()
	authorized := func(w http.ResponseWriter, r *http.Request) {
		if _, given, _ := r.BasicAuth(); subtle.ConstantTimeCompare([]byte(given), []byte(secret)) != 1 {
			w.Header().Set("Connection", "close")
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		h.ServeHTTP(w, r)
	}

	server := &http.Server{Handler: http.HandlerFunc(authorized), ReadHeaderTimeout: time.Minute}
	go server.Serve(socket) // ends with Close
	return &Listener{URL: fmt.Sprintf("http://drover:%s@%s/", secret, socket.Addr()), server: server}, nil
}

// Close closes the port and all connections.
func (l *Listener) Close() {
	_ = l.server.Close() // nothing is buffered
}

// Serve serves a repository on a loopback port while work runs. See New for the context, and Finish for the error.
func Serve(ctx context.Context, cfg Config, work func(ctx context.Context, url string) error) error {
	h, ctx := New(ctx, cfg)
	l, err := Listen(h)
	if err != nil {
		return h.Finish(err)
	}
	defer l.Close()
	return h.Finish(work(ctx, l.URL))
}

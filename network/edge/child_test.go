package edge

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/network/daemon"
	"github.com/drover-io/drover/regions/gateway"
)

// A busy edge may read an update together with the sockets of the next one. It must not attribute them to the first
// update, which does not list them. They would be closed, and their clients would wait forever.
func TestSocketsBelongToTheirMessage(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "s")
	agents, err := net.ListenUnix("unix", &net.UnixAddr{Net: "unix", Name: path})
	if err != nil {
		t.Fatal(err)
	}
	defer agents.Close()
	process, err := daemon.Dial(path, os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	l := newControlConn(process)
	d := listenAddr{"tcp", netip.MustParseAddrPort("127.80.0.15:80")}
	f, err := d.open()
	if err != nil {
		t.Fatal(err)
	}
	open := socketSet{d: f}
	defer open.Close()
	for i, has := range []socketSet{nil, open} {
		if err := l.sendUpdate(View{Table: ingressTable(t)}, has, i+1, false); err != nil {
			t.Fatal(err)
		}
	}

	p := &child{gateway: gateway.New(nil), agents: map[*net.UnixConn]bool{}, server: &server{},
		panics: failOnPanic(t)}
	if p.proxy, err = proxy.New(nil); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	g, ctx := errgroup.WithContext(ctx)
	p.listeners = newListenerSet(ctx, g, p.server, p.proxy)
	conn, err := agents.AcceptUnix()
	if err != nil {
		t.Fatal(err)
	}
	g.Go(func() error {
		p.serveAgent(conn)
		return nil
	})
	if _, err := l.receiveSockets(); err != nil {
		t.Fatal(err)
	}
	for i, want := range [][]string{nil, {d.String()}} {
		if s, err := l.readStatus(); err != nil || !slices.Equal(s.Doors, want) || s.Heard != i+1 {
			t.Errorf("after message %d, the edge listens at %q, want %q (%v)", s.Heard, s.Doors, want, err)
		}
	}
	cancel()
	if err := errors.Join(l.Close(), g.Wait(), p.listeners.sockets.Close()); err != nil {
		t.Error(err)
	}
}

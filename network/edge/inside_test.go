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

	"github.com/drover-io/drover/network/proxy"
)

// A busy edge reads a message together with the next one's sockets. It must not take them for the first one's, which
// does not name them: nobody would answer there, and who connects would wait for ever.
func TestSocketsBelongToTheirMessage(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "s")
	agents, err := net.ListenUnix("unix", &net.UnixAddr{Net: "unix", Name: path})
	if err != nil {
		t.Fatal(err)
	}
	defer agents.Close()
	l, err := dial(path, os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	d := door{"tcp", netip.MustParseAddrPort("127.80.0.15:80")}
	f, err := d.open()
	if err != nil {
		t.Fatal(err)
	}
	open := doors{d: f}
	defer open.Close()
	for i, has := range []doors{nil, open} {
		if err := l.tell(View{Table: site(t)}, has, i+1, false); err != nil {
			t.Fatal(err)
		}
	}

	p := &inside{agents: map[*net.UnixConn]bool{}, server: &server{}, panics: failOnPanic(t)}
	if p.proxy, err = proxy.New(nil); err != nil {
		t.Fatal(err)
	}
	ctx, end := context.WithCancel(t.Context())
	g, ctx := errgroup.WithContext(ctx)
	p.serving = newServing(ctx, g, p.server, p.proxy)
	conn, err := agents.AcceptUnix()
	if err != nil {
		t.Fatal(err)
	}
	g.Go(func() error {
		p.hear(conn)
		return nil
	})
	if _, err := l.greet(); err != nil {
		t.Fatal(err)
	}
	for i, want := range [][]string{nil, {d.String()}} {
		if s, err := l.hear(); err != nil || !slices.Equal(s.Doors, want) || s.Heard != i+1 {
			t.Errorf("after message %d, the edge listens at %q, want %q (%v)", s.Heard, s.Doors, want, err)
		}
	}
	end()
	if err := errors.Join(l.Close(), g.Wait(), p.serving.doors.Close()); err != nil {
		t.Error(err)
	}
}

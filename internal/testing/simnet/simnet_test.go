package simnet

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drover-io/drover/internal/multiplex"
	"github.com/drover-io/drover/internal/testing/simtime"
)

// fixture is a network with two hosts, of which b listens on port 80.
type fixture struct {
	t    *testing.T
	net  *Net
	a, b *Host
	ln   net.Listener
}

func newFixture(t *testing.T, o Options) *fixture {
	t.Helper()
	n := New(o)
	f := &fixture{t: t, net: n, a: n.Host("10.0.0.1"), b: n.Host("10.0.0.2")}
	var err error
	if f.ln, err = f.b.Listen(t.Context(), "10.0.0.2:80"); err != nil {
		t.Fatal(err)
	}
	return f
}

// pipe connects a to b and returns both ends.
func (f *fixture) pipe() (a, b net.Conn) {
	f.t.Helper()
	a, err := f.a.Dial(f.t.Context(), "10.0.0.2:80")
	if err != nil {
		f.t.Fatal(err)
	}
	if b, err = f.ln.Accept(); err != nil {
		f.t.Fatal(err)
	}
	return a, b
}

// dial attempts a connection with a five-second timeout.
func (f *fixture) dial(from *Host, addr string) error {
	ctx, cancel := context.WithTimeout(f.t.Context(), 5*time.Second)
	defer cancel()
	c, err := from.Dial(ctx, addr)
	if err == nil {
		err = c.Close()
	}
	return err
}

func mustWrite(t *testing.T, c net.Conn, text string) {
	t.Helper()
	if _, err := io.WriteString(c, text); err != nil {
		t.Fatal(err)
	}
}

// readOnce performs one read with a timeout.
func readOnce(c net.Conn, timeout time.Duration) (string, error) {
	if err := c.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return "", err
	}
	b := make([]byte, 100)
	n, err := c.Read(b)
	return string(b[:n]), err
}

func wantRead(t *testing.T, c net.Conn, want string) {
	t.Helper()
	if got, err := readOnce(c, time.Second); got != want || err != nil {
		t.Fatalf("read %q, %v; want %q", got, err, want)
	}
}

func wantTimeout(t *testing.T, c net.Conn) {
	t.Helper()
	got, err := readOnce(c, time.Second)
	var ne net.Error
	if got != "" || !errors.Is(err, os.ErrDeadlineExceeded) || !errors.As(err, &ne) || !ne.Timeout() {
		t.Fatalf("read %q, %v; want a timeout", got, err)
	}
}

func TestBytesArriveInOrder(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		f := newFixture(t, Options{Seed: 7})
		defer f.net.Close()
		a, b := f.pipe()
		sent := bytes.Repeat([]byte("drover "), 300_000) // much more than the window
		var wg sync.WaitGroup
		wg.Go(func() {
			for part := sent; len(part) > 0; {
				k := min(len(part), 70_001)
				if _, err := a.Write(part[:k]); err != nil {
					t.Error(err)
				}
				part = part[k:]
			}
			if err := a.Close(); err != nil {
				t.Error(err)
			}
		})
		start := time.Now()
		got, err := io.ReadAll(b)
		wg.Wait()
		if err != nil || sha256.Sum256(got) != sha256.Sum256(sent) {
			t.Fatalf("got %d bytes of %d, %v", len(got), len(sent), err)
		}
		if took := time.Since(start); took == 0 || took > time.Second {
			t.Errorf("took %s of virtual time", took)
		}
		if _, err := b.Write([]byte("x")); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("write to a closed connection: %v", err)
		}
	})
}

func TestDeadlines(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		f := newFixture(t, Options{})
		defer f.net.Close()
		a, b := f.pipe()
		wantTimeout(t, a)
		// Setting a deadline wakes a blocked read.
		if err := a.SetDeadline(time.Time{}); err != nil {
			t.Fatal(err)
		}
		var wg sync.WaitGroup
		wg.Go(func() {
			if _, err := a.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("read: %v", err)
			}
		})
		time.Sleep(time.Minute)
		if err := a.SetReadDeadline(time.Now()); err != nil {
			t.Fatal(err)
		}
		wg.Wait()
		// A full window blocks writes only until the deadline.
		if err := b.SetWriteDeadline(time.Now().Add(time.Second)); err != nil {
			t.Fatal(err)
		}
		n, err := b.Write(make([]byte, 2*window))
		if n != window || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("wrote %d, %v", n, err)
		}
	})
}

// A blocked write would stop virtual time as soon as another request waits for the connection's mutex.
func TestSharedConnectionDoesNotBlockWrites(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		f := newFixture(t, Options{})
		defer f.net.Close()
		c, err := f.a.Dial(multiplex.Request(t.Context()), "10.0.0.2:80")
		if err != nil {
			t.Fatal(err)
		}

		f.net.Freeze(f.b)
		if n, err := c.Write(make([]byte, 2*window)); n != 2*window || err != nil {
			t.Errorf("wrote %d, %v", n, err)
		}
	})
}

func TestCutHoldsAndHealDelivers(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		f := newFixture(t, Options{})
		defer f.net.Close()
		a, b := f.pipe()
		f.net.CutOneWay(f.a, f.b)
		mustWrite(t, a, "late")
		mustWrite(t, b, "early")
		wantRead(t, a, "early")
		wantTimeout(t, b)
		if err := f.dial(f.a, "10.0.0.2:80"); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("dial over a cut link: %v", err)
		}
		if err := f.dial(f.b, "10.0.0.1:80"); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("dial with the return path cut: %v", err)
		}
		f.net.Heal()
		wantRead(t, b, "late")
		// A blocked dial succeeds as soon as the network is healed.
		f.net.Isolate(f.b)
		time.AfterFunc(3*time.Second, f.net.Heal)
		start := time.Now()
		if err := f.dial(f.a, "10.0.0.2:80"); err != nil || time.Since(start) > 3100*time.Millisecond {
			t.Errorf("dial during isolation: %v after %s", err, time.Since(start))
		}
	})
}

func TestKillRefuse(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		f := newFixture(t, Options{})
		defer f.net.Close()
		a, b := f.pipe()
		mustWrite(t, b, "last words")
		time.Sleep(time.Second)
		f.net.Kill(f.b, Refuse)
		wantRead(t, a, "last words")
		if _, err := readOnce(a, time.Second); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("read from a dead process: %v", err)
		}
		if err := f.dial(f.a, "10.0.0.2:80"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("dial a dead process: %v", err)
		}
		if _, err := b.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
			t.Errorf("read on the dead host: %v", err)
		}
		if _, err := f.ln.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("accept on the dead host: %v", err)
		}
		if err := f.dial(f.b, "10.0.0.1:80"); !errors.Is(err, errHostDown) {
			t.Errorf("dial from the dead host: %v", err)
		}
		if _, err := f.b.Listen(t.Context(), ":80"); !errors.Is(err, errHostDown) {
			t.Errorf("listen on the dead host: %v", err)
		}
		f.net.Restart(f.b)
		if _, err := f.b.Listen(t.Context(), ":80"); err != nil {
			t.Fatal(err)
		}
		if err := f.dial(f.a, "10.0.0.2:80"); err != nil {
			t.Errorf("dial after the restart: %v", err)
		}
	})
}

func TestKillSilent(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		f := newFixture(t, Options{})
		defer f.net.Close()
		a, b := f.pipe()
		mustWrite(t, b, "on its way")
		f.net.Kill(f.b, Silent)
		wantTimeout(t, a)
		mustWrite(t, a, "into the void")
		if err := f.dial(f.a, "10.0.0.2:80"); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("dial a dead host: %v", err)
		}
		f.net.Restart(f.b)
		if _, err := readOnce(a, time.Second); err != nil && !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("read after the restart: %v", err)
		}
		if _, err := readOnce(a, time.Second); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("read after the restart: %v", err)
		}
		if err := f.dial(f.a, "10.0.0.2:80"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("dial without a listener: %v", err)
		}
	})
}

func TestFreeze(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		f := newFixture(t, Options{})
		defer f.net.Close()
		a, b := f.pipe()
		f.net.Freeze(f.b)
		mustWrite(t, a, "hello?")
		wantTimeout(t, b)
		c, err := f.a.Dial(t.Context(), "10.0.0.2:80")
		if err != nil {
			t.Fatalf("dial a frozen host: %v", err)
		}
		wantTimeout(t, c)
		accepted := make(chan net.Conn, 1)
		var wg sync.WaitGroup
		wg.Go(func() {
			if c, err := f.ln.Accept(); err == nil {
				accepted <- c
			}
		})
		synctest.Wait()
		if len(accepted) != 0 {
			t.Error("a frozen host accepted")
		}
		f.net.Thaw(f.b)
		wg.Wait()
		wantRead(t, b, "hello?")
		mustWrite(t, <-accepted, "here")
		wantRead(t, c, "here")
	})
}

func TestListenerCloseKeepsAccepted(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		f := newFixture(t, Options{})
		defer f.net.Close()
		a, b := f.pipe()
		waiting, err := f.a.Dial(t.Context(), "10.0.0.2:80")
		if err != nil {
			t.Fatal(err)
		}
		if err := f.ln.Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := readOnce(waiting, time.Second); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("connection that was never accepted: %v", err)
		}
		mustWrite(t, b, "still here")
		wantRead(t, a, "still here")
		if err := f.dial(f.a, "10.0.0.2:80"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("dial a closed port: %v", err)
		}
		if _, err := f.b.Listen(t.Context(), "0.0.0.0:80"); err != nil {
			t.Errorf("listen again: %v", err)
		}
		if _, err := f.b.Listen(t.Context(), "10.0.0.2:80"); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("listen twice: %v", err)
		}
		if _, err := f.b.Listen(t.Context(), "10.0.0.9:80"); !errors.Is(err, syscall.EADDRNOTAVAIL) {
			t.Errorf("listen on another host's address: %v", err)
		}
	})
}

func TestPartition(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		n := New(Options{})
		defer n.Close()
		var hosts []*Host
		for i := range 4 {
			h := n.Host(fmt.Sprintf("10.0.0.%d", i+1))
			hosts = append(hosts, h)
			if _, err := h.Listen(t.Context(), ":1"); err != nil {
				t.Fatal(err)
			}
		}
		reach := func(i, j int) bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := hosts[i].Dial(ctx, fmt.Sprintf("10.0.0.%d:1", j+1))
			return err == nil
		}
		n.Partition(hosts[:2], hosts[2:3]) // the fourth host is in the implicit group
		for i := range 4 {
			for j := range 4 {
				want := i == j || i < 2 && j < 2
				if got := reach(i, j); got != want {
					t.Errorf("%d reaches %d: %v, want %v", i, j, got, want)
				}
			}
		}
		n.Heal()
		n.PartitionProto(Gossip, hosts[:2])
		if !reach(0, 3) {
			t.Error("a gossip partition blocked TCP")
		}
		n.Cut(hosts[0], hosts[3], TCP)
		if reach(0, 3) || reach(3, 0) || !reach(1, 3) {
			t.Error("a TCP cut must block exactly the two hosts")
		}
	})
}

func TestHTTP(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		f := newFixture(t, Options{})
		defer f.net.Close()
		srv := &http.Server{Handler: http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
			select {
			case <-time.After(30 * time.Second): // a long poll that times out
				fmt.Fprint(rw, "nothing new")
			case <-r.Context().Done():
			}
		})}
		var wg sync.WaitGroup
		wg.Go(func() { _ = srv.Serve(f.ln) })
		tr := &http.Transport{DialContext: func(ctx context.Context, _, addr string) (net.Conn,
			error) {
			return f.a.Dial(ctx, addr)
		}}
		client := &http.Client{Transport: tr}
		start := time.Now()
		resp, err := client.Get("http://10.0.0.2:80/")
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		if err != nil || string(body) != "nothing new" || time.Since(start) < 30*time.Second {
			t.Errorf("got %q, %v after %s", body, err, time.Since(start))
		}
		_ = resp.Body.Close()
		time.AfterFunc(time.Second, func() { f.net.Kill(f.b, Refuse) })
		// The client sees a reset, retries automatically, and is refused.
		if resp, err := client.Get("http://10.0.0.2:80/"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("poll of a server that dies: %v, %v", resp, err)
		}
		_ = srv.Close()
		wg.Wait()
		tr.CloseIdleConnections()
	})
}

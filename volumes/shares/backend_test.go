package shares

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state/netshare"
	"github.com/drover-io/drover/volumes/shares/sharemount"
)

// server is a Mounter whose calls fail with a settable error.
type server struct {
	Simulated
	mu       sync.Mutex
	err      error
	mounts   int
	restarts []string
}

func (s *server) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = err
}

func (s *server) Probe(context.Context, string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

func (s *server) Sync(ctx context.Context, dir string) error { return s.Probe(ctx, dir) }

func (s *server) Mount(ctx context.Context, share netshare.Share, dir string) error {
	if err := s.Probe(ctx, dir); err != nil && !errors.Is(err, syscall.ESTALE) {
		return err
	}
	s.fail(nil)
	s.mounts++
	return s.Simulated.Mount(ctx, share, dir)
}

func open(t *testing.T, dir string, s *server) *Backend {
	t.Helper()
	b, err := Open(Config{
		Dir: dir, Mounter: s, NoSync: true, Changed: func() {},
		Resolve: func(_ context.Context, use runtime.VolumeUse) (netshare.Share, bool, error) {
			return netshare.Share{Type: netshare.SMB, Server: "nas", Path: "/" + use.Key,
				Login: netshare.Login{Username: "ann", Password: "hunter2"}}, use.Key == "db", nil
		},
		Restart: func(use runtime.VolumeUse, _ string) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.restarts = append(s.restarts, use.AllocID)
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func mount(t *testing.T, b *Backend, allocID, key string) runtime.VolumeUse {
	t.Helper()
	use := runtime.VolumeUse{AllocID: allocID, Key: key}
	if _, err := b.Mount(t.Context(), use); err != nil {
		t.Fatal(err)
	}
	return use
}

func TestUsesSurviveARestartWithoutThePassword(t *testing.T) {
	dir, s := t.TempDir(), &server{}
	use := mount(t, open(t, dir, s), "a1", "docs")
	stored, err := os.ReadFile(open(t, dir, s).mountPoint(use) + recordSuffix)
	if err != nil || strings.Contains(string(stored), "hunter2") {
		t.Errorf("the record is %s, %v", stored, err)
	}
	b := open(t, dir, s)
	mount(t, b, "a1", "docs")
	if s.mounts != 1 || len(b.Uses()) != 1 {
		t.Errorf("after a restart: %d mounts and the uses %v", s.mounts, b.Uses())
	}
	if err := errors.Join(b.Unmount(t.Context(), use), b.Unmount(t.Context(), use)); err != nil {
		t.Fatal(err)
	}
	if left, _ := filepath.Glob(dir + "/*"); len(left)+len(b.Uses()) > 0 {
		t.Errorf("left %v and %v", left, b.Uses())
	}
}

func TestSilentServer(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		s := &server{}
		b := open(t, t.TempDir(), s)
		shared, exclusive := mount(t, b, "a1", "docs"), mount(t, b, "a1", "db")
		go b.Run(t.Context()) // it ends with the test
		s.fail(sharemount.ErrNoResponse)
		time.Sleep(probeInterval + time.Second)
		const want = "SMB server nas: no response"
		if _, err := b.Mount(t.Context(), shared); b.Problem() != want || err == nil || err.Error() != want {
			t.Errorf("the problem is %q, and Mount returns %v", b.Problem(), err)
		}
		if err := b.Unmount(t.Context(), shared); err != nil {
			t.Errorf("one of many writers cannot stop: %v", err)
		}
		if err := b.Unmount(t.Context(), exclusive); !errors.Is(err, sharemount.ErrNoResponse) {
			t.Errorf("the only writer was released with cached data: %v", err)
		}
		s.fail(nil)
		time.Sleep(probeInterval)
		if problem, err := b.Problem(), b.Unmount(t.Context(), exclusive); problem != "" || err != nil {
			t.Errorf("after the server has returned: %q, %v", problem, err)
		}
	})
}

func TestStaleMountIsReplaced(t *testing.T) {
	s := &server{}
	b := open(t, t.TempDir(), s)
	mount(t, b, "a1", "docs")
	mount(t, b, "a2", "docs")
	s.fail(syscall.ESTALE)
	b.probeAll(t.Context())
	mount(t, b, "a1", "docs")
	if len(s.restarts) != 2 || s.mounts != 3 {
		t.Errorf("restarted %v, with %d mounts", s.restarts, s.mounts)
	}
}

func TestMissingClientIsPermanent(t *testing.T) {
	b := open(t, t.TempDir(), &server{err: syscall.ENODEV})
	if _, err := b.Mount(t.Context(), runtime.VolumeUse{AllocID: "a1"}); !errors.Is(err, runtime.ErrNotRetryable) {
		t.Errorf("got %v, want ErrNotRetryable", err)
	}
}

// slowServer is a Mounter whose probes time out, except in one directory.
type slowServer struct {
	*server
	working  string
	probedAt time.Time
}

func (s *slowServer) Probe(_ context.Context, dir string) error {
	if dir == s.working {
		s.probedAt = time.Now()
		return nil
	}
	<-time.After(probeInterval + time.Second)
	return sharemount.ErrNoResponse
}

func TestSilentServersDoNotDelayOtherNamespaces(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		s := &slowServer{server: &server{}}
		b := open(t, t.TempDir(), s.server)
		for i := range 4 * maxProbes {
			mount(t, b, "a1", strconv.Itoa(i))
		}
		other := runtime.VolumeUse{AllocID: "a2", Namespace: "bank", Key: "docs"}
		if _, err := b.Mount(t.Context(), other); err != nil {
			t.Fatal(err)
		}
		s.working, b.cfg.Mounter = b.mountPoint(other), s

		for range 5 { // the order is random
			start := time.Now()
			b.probeAll(t.Context())
			if !s.probedAt.Equal(start) || time.Since(start) > 2*probeInterval {
				t.Errorf("probed after %s, in a round of %s", s.probedAt.Sub(start), time.Since(start))
			}
		}
	})
}

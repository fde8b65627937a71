package pool

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/drover-io/drover/internal/fsfreeze"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/tier"
)

const ownMountsEnv = "DROVER_TEST_OWN_MOUNTS"

// TestMain runs the tests in a mount namespace of their own, so that no mount or loop device outlives them.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == fsfreeze.Command {
		os.Exit(fsfreeze.Main(os.Args[2:]))
	}
	if os.Getenv(ownMountsEnv) != "" || probePrivileges() != nil {
		os.Exit(m.Run())
	}
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	if strings.Contains(strings.Join(os.Args, " "), "-test.fuzz") { // workers inherit descriptors, and mount nothing
		os.Exit(m.Run())
	}
	cmd.Env = append(os.Environ(), ownMountsEnv+"=1")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	if err := cmd.Run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

const vol = "v1"

// testPool is a pool whose helpers fail the test on errors.
type testPool struct {
	*Pool
	t testing.TB
}

// realPool returns a pool in an XFS image of at most size bytes.
func realPool(t testing.TB, size int64) *testPool {
	t.Helper()
	tier.Slow(t, "uses loop devices")
	need.Root(t)
	need.Program(t, "mkfs.xfs")
	return newTestPool(t, Config{Dir: filepath.Join(t.TempDir(), "pool"), Size: size})
}

func simulatedPool(t testing.TB) *testPool {
	return newTestPool(t, Config{Dir: filepath.Join(t.TempDir(), "pool"), Simulated: true})
}

func newTestPool(t testing.TB, cfg Config) *testPool {
	t.Helper()
	p := &testPool{New(cfg), t}
	if _, err := p.Check(); err != nil {
		t.Skip("needs a storage pool: ", err)
	}
	t.Cleanup(func() {
		if err := p.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
		if leaked := loopDevicesBelow(cfg.Dir); len(leaked) > 0 {
			t.Errorf("loop devices remain for %v", leaked)
		}
	})
	return p
}

func loopDevicesBelow(dir string) (images []string) {
	all, _ := filepath.Glob("/sys/block/loop*/loop/backing_file")
	for _, path := range all {
		if image, _ := os.ReadFile(path); strings.HasPrefix(string(image), dir) {
			images = append(images, strings.TrimSpace(string(image)))
		}
	}
	return images
}

// bothKinds runs a test with real and with simulated pools.
func bothKinds(t *testing.T, test func(t *testing.T, newPool func() *testPool)) {
	t.Run("xfs", func(t *testing.T) { test(t, func() *testPool { return realPool(t, minImageSize) }) })
	t.Run("simulated", func(t *testing.T) { test(t, func() *testPool { return simulatedPool(t) }) })
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantErr(t testing.TB, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got error %v, want %v", err, want)
	}
}

// restart replaces the pool as a new agent would.
func (p *testPool) restart() { p.Pool = New(p.cfg) }

func (p *testPool) create(id string, capacity int64) (root string) {
	p.t.Helper()
	check(p.t, p.Create(p.t.Context(), id, capacity, nil))
	return p.mount(id)
}

func (p *testPool) mount(id string) (root string) {
	p.t.Helper()
	root, err := p.Mount(p.t.Context(), id)
	check(p.t, err)
	return root
}

func (p *testPool) volume(id string) Volume {
	p.t.Helper()
	v, err := p.Volume(p.t.Context(), id)
	check(p.t, err)
	return v
}

func (p *testPool) snapshot(name string, kind Kind) Snapshot {
	p.t.Helper()
	s, err := p.Snapshot(p.t.Context(), vol, Snapshot{Name: name, Kind: kind})
	check(p.t, err)
	return s
}

func (p *testPool) checkpoint() Snapshot {
	p.t.Helper()
	s, err := p.Checkpoint(p.t.Context(), vol)
	check(p.t, err)
	return s
}

// read returns a file of a snapshot.
func (p *testPool) read(snapshot, file string) string {
	p.t.Helper()
	root, err := p.MountSnapshot(p.t.Context(), vol, snapshot, "test")
	check(p.t, err)
	data, err := os.ReadFile(filepath.Join(root, file))
	check(p.t, errors.Join(err, p.UnmountSnapshot(p.t.Context(), vol, "test")))
	return string(data)
}

// sum returns the SHA-256 of a snapshot's image.
func (p *testPool) sum(name string) string {
	p.t.Helper()
	f, err := os.Open(snapshotPath(filepath.Join(p.root, vol), name, imageSuffix))
	check(p.t, err)
	defer f.Close()
	h := sha256.New()
	_, err = io.Copy(h, f)
	check(p.t, err)
	return fmt.Sprintf("%x", h.Sum(nil))
}

func write(t testing.TB, root, file, data string) {
	t.Helper()
	check(t, os.WriteFile(filepath.Join(root, file), []byte(data), 0o644))
}

// noise returns data that cannot be compressed.
func noise(seed byte, n int) string {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(b)
	return string(b)
}

// link is a Source that serves a snapshot of another pool and records the traffic.
type link struct {
	from     *testPool
	snapshot string
	damage   func([]byte) []byte

	sent   int
	hashed bool
}

func (l *link) source(ctx context.Context, req *Request) (io.ReadCloser, error) {
	var buf bytes.Buffer
	err := l.from.Send(ctx, vol, l.snapshot, req, &buf)
	data := buf.Bytes()
	if l.damage != nil {
		data = l.damage(data)
	}
	l.sent += len(data) + len(req.Hashes)
	l.hashed = l.hashed || req.HashBlock != 0
	return io.NopCloser(bytes.NewReader(data)), err
}

// replicate pulls the present state of from, and checks that the images are equal.
func (p *testPool) replicate(from *testPool, opts PullOptions) (Snapshot, *link) {
	p.t.Helper()
	want := from.checkpoint()
	l := &link{from: from, snapshot: want.Name}
	got, err := p.Pull(p.t.Context(), vol, l.source, opts)
	check(p.t, err)
	if got.ID != want.ID || p.sum(got.Name) != from.sum(want.Name) {
		p.t.Fatalf("the replica's snapshot %+v differs from %+v", got, want)
	}
	check(p.t, from.PruneBases(p.t.Context(), vol, want.ID))
	return got.Snapshot, l
}

// Pull brings a replica up to date, and returns its new snapshot once that is verified and on disk. After a failure the
// replica still has its previous snapshot. Pull returns ErrExist if the node has the volume's live image, and ErrBusy
// if the volume is being pulled already.
func (p *Pool) Pull(ctx context.Context, id string, source Source, opts PullOptions) (Pulled, error) {
	s, err := p.Stage(ctx, id, source, opts)
	if err != nil {
		return Pulled{}, err
	}
	defer s.Close()
	err = p.Commit(ctx, s)
	return s.Pulled, err
}

// Send writes the delta that turns what req describes into the snapshot that req selects, or else into the named one.
// It writes nothing if the snapshot does not exist or req is invalid.
func (p *Pool) Send(ctx context.Context, id, name string, req *Request, w io.Writer) error {
	return p.SendWithUnit(ctx, id, name, nil, req, w)
}

package poolnode

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/pool"
)

// These tests play the leader, to give nodes the assignments of a cluster that is wrong about them. Package agenttest
// tests them with the real one.

const testID = "id-1"

type testNode struct {
	*Manager
	t    *testing.T
	cfg  Config
	addr string
	ctx  context.Context
	halt func()

	unreachable atomic.Value // ID of a volume whose deltas fail
	restarts    atomic.Int32
	running     atomic.Bool // a task has the volumes mounted
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newIsolatedNode(t *testing.T) *testNode {
	dir := t.TempDir()
	n := &testNode{t: t, halt: func() {}, cfg: Config{
		Pool: pool.Config{Dir: filepath.Join(dir, "pool"), Simulated: true}, UsesFile: filepath.Join(dir, "uses"),
		NodeID: dir, Logger: hclog.NewNullLogger(), Rate: func() int64 { return 0 }, Changed: func() {},
	}}
	n.cfg.Restart = func(runtime.VolumeUse, string) { n.restarts.Add(1) }
	n.cfg.InUse = func(runtime.VolumeUse) bool { return n.running.Load() }
	t.Cleanup(func() { n.halt() })
	return n
}

// newNode returns a node that serves deltas over HTTP.
func newNode(t *testing.T) *testNode {
	n := newIsolatedNode(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var req api.PoolDeltaRequest
		err := json.NewDecoder(r.Body).Decode(&req)
		id := filepath.Base(filepath.Dir(r.URL.Path))
		if n.unreachable.Load() == id {
			err = errors.New("unreachable")
		}
		if err == nil {
			err = n.SendDelta(r.Context(), id, &req, w)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	}))
	t.Cleanup(server.Close)
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	var err error
	n.cfg.Peers, err = peers.New(dial, dial, n.cfg.NodeID, nil)
	check(t, err)
	n.addr = server.Listener.Addr().String()
	n.restart()
	return n
}

func (n *testNode) restart() {
	n.halt()
	ctx, cancel := context.WithCancel(n.t.Context())
	m, err := Open(ctx, n.cfg)
	check(n.t, err)
	n.Manager, n.ctx = m, ctx
	n.halt = func() {
		cancel()
		m.wait()
	}
	m.discover(ctx)
}

func assigned(role string, generation, epoch uint64) api.PoolAssignment {
	return api.PoolAssignment{ID: testID, Key: "db", Role: role, Generation: generation, Epoch: epoch, CapacityMB: 16,
		Created: true, Policy: state.VolumePolicy{Replicas: 1, ReplicationInterval: time.Hour}}
}

// give sends an assignment, and returns the first status for it that ok accepts.
func (n *testNode) give(a api.PoolAssignment, ok func(state.PoolStatus) bool) (st state.PoolStatus) {
	n.t.Helper()
	(&syncer{Manager: n.Manager}).accept(n.ctx, "", &api.PoolSyncResponse{Volumes: []api.PoolAssignment{a}})
	err := n.await(n.ctx, time.Minute, func() error {
		v := n.volumes[testID]
		st = v.status
		if v.actedOn != v.assignment || !ok(st) {
			return errors.New("unexpected status")
		}
		return nil
	})
	if err != nil {
		n.t.Fatalf("status %+v for %+v", st, a)
	}
	return st
}

func ready(st state.PoolStatus) bool       { return st.Ready }
func hasSnapshot(st state.PoolStatus) bool { return st.Snapshot != "" }
func hasProblem(st state.PoolStatus) bool  { return st.Problem != "" }
func anyStatus(state.PoolStatus) bool      { return true }

func writer() runtime.VolumeUse { return runtime.VolumeUse{AllocID: "writer", Key: "db"} }

// create makes the node the primary of generation 1, with one file, and leaves the volume mounted.
func (n *testNode) create(data string) {
	n.t.Helper()
	a := assigned(state.PoolPrimary, 1, 1)
	a.Created = false
	n.give(a, ready)
	if err := n.mountError(); !strings.Contains(err, "being created") {
		n.t.Fatalf("mounting before the creation was recorded: %q", err)
	}
	n.give(assigned(state.PoolPrimary, 1, 1), ready)
	n.write(data)
}

func (n *testNode) file(use runtime.VolumeUse) string {
	n.t.Helper()
	root, err := n.Mount(n.ctx, use)
	check(n.t, err)
	return filepath.Join(root, "file")
}

func (n *testNode) write(data string) {
	n.t.Helper()
	check(n.t, os.WriteFile(n.file(writer()), []byte(data), 0o600))
}

func (n *testNode) wantFile(use runtime.VolumeUse, want string) {
	n.t.Helper()
	if got, err := os.ReadFile(n.file(use)); string(got) != want {
		n.t.Fatalf("read %q (%v), want %q", got, err, want)
	}
}

func (n *testNode) mountError() string {
	ctx, cancel := context.WithCancel(n.ctx)
	cancel() // do not wait for another assignment
	_, err := n.Mount(ctx, runtime.VolumeUse{AllocID: "other", Key: "db"})
	return errorText(err)
}

func (n *testNode) snapshots() (names []string) {
	v, err := n.pool.Volume(n.ctx, testID)
	check(n.t, err)
	for _, s := range v.History() {
		names = append(names, s.Name)
	}
	return names
}

func (n *testNode) takeSnapshot(name string) {
	_, err := n.pool.Snapshot(n.ctx, testID, pool.Snapshot{Name: name})
	check(n.t, err)
}

func replicaOf(primary *testNode, generation, epoch uint64) api.PoolAssignment {
	a := assigned(state.PoolReplica, generation, epoch)
	a.PrimaryAddr = primary.addr
	return a
}

func TestMoveCarriesDataAndSnapshots(t *testing.T) {
	a, b := newNode(t), newNode(t)
	a.create("one")
	a.takeSnapshot("kept")
	a.takeSnapshot("deleted")
	b.give(replicaOf(a, 1, 2), hasSnapshot)
	b.wantFile(runtime.VolumeUse{AllocID: "backup", Key: "db", Request: state.VolumeRequest{At: state.VolumeAtLatest}},
		"one")
	check(t, a.pool.DeleteSnapshot(a.ctx, testID, "deleted"))

	seal := assigned(state.PoolPrimary, 1, 3)
	seal.Seal = true
	if st := a.give(seal, ready); st.Snapshot != "" || !strings.Contains(a.mountError(), "being moved") {
		t.Fatalf("a mounted volume was sealed, or accepts another mount: %+v", st)
	}
	a.write("two")
	check(t, a.Unmount(a.ctx, writer()))
	target := replicaOf(a, 1, 2)
	target.Final = a.give(seal, hasSnapshot).Snapshot
	a.restart()
	if again := a.give(seal, hasSnapshot).Snapshot; again != target.Final {
		t.Fatalf("a restart changed the final snapshot from %s to %s", target.Final, again)
	}
	a.give(assigned(state.PoolPrimary, 1, 1), hasProblem) // from a deposed leader
	if a.mountError() == "" {
		t.Fatal("an older assignment unsealed the volume")
	}
	a.give(seal, hasSnapshot)
	b.give(target, func(st state.PoolStatus) bool { return st.Snapshot == target.Final })

	b.give(assigned(state.PoolPrimary, 2, 4), ready)
	b.wantFile(writer(), "two")
	if got := b.snapshots(); !slices.Equal(got, []string{"kept"}) {
		t.Errorf("the new primary has the snapshots %v", got)
	}
	if st := a.give(assigned(state.PoolRemoved, 2, 5), anyStatus); !st.Removed {
		t.Errorf("the former primary has the status %+v", st)
	}
}

func TestFormerPrimaryKeepsWhatWasLost(t *testing.T) {
	a, b := newNode(t), newNode(t)
	a.create("replicated")
	b.give(replicaOf(a, 1, 2), hasSnapshot)
	a.write("lost")
	a.takeSnapshot("late")
	b.give(assigned(state.PoolPrimary, 2, 3), ready)
	b.wantFile(writer(), "replicated")

	a.restart()
	returned := replicaOf(b, 2, 3)
	returned.KeepAs = "lost-1"
	if st := a.give(returned, hasProblem); st.Ready || len(a.Uses()) != 1 {
		t.Fatalf("while still mounted: %+v, uses %v", st, a.Uses())
	}
	check(t, a.Unmount(a.ctx, writer()))
	if st := a.give(returned, hasSnapshot); !slices.Equal(st.Keeps, []string{"lost-1", "late"}) || st.Generation != 2 {
		t.Fatalf("as a replica: %+v", st)
	}
	removed := assigned(state.PoolRemoved, 2, 4)
	if st := a.give(removed, anyStatus); st.Removed {
		t.Fatal("the lost snapshot was deleted")
	}
	root, err := a.pool.MountSnapshot(a.ctx, testID, "lost-1", "export")
	check(t, err)
	if got, err := os.ReadFile(filepath.Join(root, "file")); string(got) != "lost" {
		t.Errorf("the lost snapshot has %q (%v)", got, err)
	}
	removed.Deleted = true
	a.give(removed, func(st state.PoolStatus) bool { return st.Removed })
}

func TestWipedPrimaryNeverStartsEmpty(t *testing.T) {
	a, b := newNode(t), newNode(t)
	a.create("data")
	b.give(replicaOf(a, 1, 2), hasSnapshot)
	a.halt()
	check(t, os.RemoveAll(a.cfg.Pool.Dir))
	a.restart()
	if st := a.give(assigned(state.PoolPrimary, 1, 1), anyStatus); !st.Missing || st.Ready || a.mountError() == "" {
		t.Fatalf("the wiped primary has the status %+v", st)
	}
	b.restart()
	if st := b.give(replicaOf(a, 1, 2), hasProblem); !st.Ready || !strings.Contains(st.Problem, "missing") {
		t.Fatalf("the replica has the status %+v", st)
	}
	b.give(assigned(state.PoolPrimary, 2, 3), ready)
	b.wantFile(writer(), "data")
}

func TestNewerDataIsNeverChanged(t *testing.T) {
	a := newNode(t)
	a.create("newer")
	check(t, a.Unmount(a.ctx, writer()))
	a.give(assigned(state.PoolPrimary, 3, 2), ready)
	for i, role := range []string{state.PoolReplica, state.PoolRemoved, state.PoolPrimary} {
		stale := assigned(role, 2, uint64(10+i))
		stale.Deleted = role == state.PoolRemoved
		if st := a.give(stale, anyStatus); !st.Conflict || st.Ready || st.Generation != 3 {
			t.Errorf("as %s: %+v", role, st)
		}
	}
	(&syncer{Manager: a.Manager}).accept(a.ctx, "", &api.PoolSyncResponse{})
	check(t, a.await(a.ctx, time.Minute, func() error {
		if v := a.volumes[testID]; v.actedOn != nil || v.status.Generation != 3 {
			return errors.New("the unassigned volume is not reported")
		}
		return nil
	}))
	a.give(assigned(state.PoolPrimary, 4, 20), ready)
	a.wantFile(writer(), "newer")
}

func TestFailedConversionLeavesNoImage(t *testing.T) {
	n := newIsolatedNode(t)
	n.cfg.CopyDir = func(context.Context, string, string, string) error { return errors.New("too large") }
	n.restart()
	a := assigned(state.PoolPrimary, 1, 1)
	a.Created, a.FromDir = false, "db-1"
	if st := n.give(a, hasProblem); st.Ready || st.Generation != 0 || st.Problem != "too large" {
		t.Errorf("status %+v", st)
	}
}

func TestVolumeStaysMountedForItsLastUser(t *testing.T) {
	n := newNode(t)
	n.create("data")
	reader := runtime.VolumeUse{AllocID: "reader", Key: "db"}
	file := n.file(reader)
	n.restart()
	check(t, n.Unmount(n.ctx, writer()))
	n.wantFile(reader, "data") // without an assignment
	check(t, n.Unmount(n.ctx, reader))
	if _, err := os.Stat(file); err == nil || len(n.Uses()) > 0 {
		t.Errorf("the volume is still mounted; uses: %v", n.Uses())
	}
}

func TestReplicationIsRateLimited(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		n := newIsolatedNode(t)
		n.cfg.Rate = func() int64 { return 1 << 20 }
		n.restart()
		defer n.halt()
		data := make([]byte, 4<<20)
		_, _ = rand.NewChaCha8([32]byte{}).Read(data)
		n.create(string(data))
		start := time.Now()
		check(t, n.SendDelta(n.ctx, testID, &api.PoolDeltaRequest{Generation: 1, HashBlock: 64 << 10}, io.Discard))
		if took := time.Since(start); took < 3500*time.Millisecond || took > 4500*time.Millisecond {
			t.Errorf("4 MiB at 1 MiB/s took %v", took)
		}
		if err := n.SendDelta(n.ctx, testID, &api.PoolDeltaRequest{Generation: 2}, io.Discard); err == nil {
			t.Error("a replica of another generation was served")
		}
	})
}

func TestSnapshotThatDoesNotFitStopsOnlyAMove(t *testing.T) {
	a, b := newNode(t), newNode(t)
	b.cfg.Pool.Size = 22 << 20 // 16.5 MiB without the headroom
	b.restart()
	data := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	a.create("little")
	a.takeSnapshot("small")
	a.write(string(data))
	a.takeSnapshot("large")

	target := replicaOf(a, 1, 2)
	target.Urgent = true
	if st := b.give(target, hasProblem); st.Snapshot != "" || !strings.Contains(st.Problem, "large: not enough space") {
		t.Errorf("the target of a move has the status %+v", st)
	}

	w := b.volumes[testID].worker
	b.give(replicaOf(a, 1, 3), ready)
	b.halt()
	check(t, w.replicate(t.Context()))
	if got := b.snapshots(); !slices.Equal(got, []string{"small"}) || w.replica.complete != "" {
		t.Errorf("the replica has the snapshots %v, and confirms %q", got, w.replica.complete)
	}
}

func TestAnotherClusterLearnsTheNamespace(t *testing.T) {
	n := newNode(t)
	n.create("data")
	a := assigned(state.PoolPrimary, 1, 2)
	a.Namespace = "shop"
	n.give(a, ready)
	n.restart()

	if own, other := n.statuses("")[0], n.statuses("other")[0]; own.Key != "db" || other.Key != "shop/db" {
		t.Errorf("its cluster gets %+v, and another %+v", own, other)
	}
}

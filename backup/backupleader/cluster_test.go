package backupleader

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/backup/rest"
	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/s3test"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

// testCluster is a Service with a real state and a manual clock. Its node, n1, runs restic on plain directories.
type testCluster struct {
	*Service
	t       *testing.T
	s3      *s3test.Server
	volumes string
	nodeID  string // of the node that runs restic
	elapsed atomic.Int64

	applying  sync.Mutex
	reject    func(state.Command) bool           // the leader dies before it commits the command
	onSave    func(*api.NodeBackupRequest) error // runs on the node
	afterSave func()
	auditLogs map[string]AuditLog
}

func newTestCluster(t *testing.T, id string) *testCluster {
	c := &testCluster{t: t, volumes: t.TempDir(), nodeID: "n1"}
	node := httptest.NewServer(http.HandlerFunc(c.serveNode))
	t.Cleanup(node.Close)
	client, err := api.New(api.Config{Addr: node.URL})
	c.ok(err)

	c.Service = New(Config{
		Store: state.NewStore(), Term: 1, Commit: c.commit, Dir: t.TempDir(),
		Log: hclog.NewNullLogger(), Conditions: new(condition.Set), Failed: func(string) {},
		Orphans:   func(*state.Snapshot) []api.OrphanedImage { return nil },
		AuditLogs: func() map[string]AuditLog { return c.auditLogs },
		Now:       func() int64 { return 1 + c.elapsed.Load() },
		Clock:     func() time.Time { return noon.Add(time.Duration(c.elapsed.Load())) },
		Peer:      func(string) *api.Client { return client },
		Seal: func(_ context.Context, name string, secret []byte) (state.SealedKey, error) {
			key := c.snap().NewestDataKey()
			sealed, err := trust.Seal(key.Key, name, secret)
			return state.SealedKey{DataKey: key.ID, Sealed: sealed}, err
		},
	})
	c.apply(state.InitCluster{ClusterID: id}, state.Lead{NodeID: "leader"},
		state.RaiseLevel{Term: 1, Level: state.MaxLevel}, state.TurnDataKey{ID: "first", Key: randomBytes(32)})
	c.register(map[string]string{state.AttrRestic: "0.14.0"})
	return c
}

// newBackedUpCluster returns a cluster whose location is a bucket.
func newBackedUpCluster(t *testing.T) *testCluster {
	tier.Slow(t, "runs restic")
	need.Program(t, "restic")
	t.Parallel()

	c := newTestCluster(t, "prod")
	c.s3 = s3test.Start(t)
	c.ok(c.configure(2))
	return c
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

func (c *testCluster) snap() *state.Snapshot { return c.cfg.Store.Snapshot() }

func (c *testCluster) ok(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *testCluster) fails(err error, text string) {
	c.t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		c.t.Fatalf("got error %v, want one with %q", err, text)
	}
}

func (c *testCluster) commit(_ context.Context, cmd state.Command) error {
	c.applying.Lock()
	defer c.applying.Unlock()
	if c.reject != nil && c.reject(cmd) {
		return io.ErrClosedPipe
	}

	data, err := state.Encode(cmd)
	if err == nil {
		err, _ = c.cfg.Store.Apply(c.snap().Index()+1, 1, data).(error)
	}
	return err
}

func (c *testCluster) apply(cmds ...state.Command) {
	c.t.Helper()
	for _, cmd := range cmds {
		c.ok(c.commit(c.t.Context(), cmd))
	}
}

func (c *testCluster) edit(change func(*state.BackupSettings)) {
	settings := c.snap().BackupSettings()
	change(&settings)
	c.apply(state.SetBackupSettings{After: settings.ModifyIndex, Settings: settings})
}

func (c *testCluster) register(attributes map[string]string) {
	c.apply(state.RegisterNode{Node: &state.Node{
		ID: "n1", Name: "n1", Datacenter: "dc1", NodePool: "default", PeerAddr: "n1", HostIP: "10.0.0.1",
		Level: state.MaxLevel, Boot: 1, Attributes: attributes,
	}})
}

func (c *testCluster) addVolume(name string, content []byte) {
	dir := filepath.Join(c.volumes, name)
	c.ok(os.Mkdir(dir, 0o700))
	c.ok(os.WriteFile(filepath.Join(dir, "file"), content, 0o600))
	c.apply(state.CreateVolume{Volume: &state.Volume{Name: name, Copy: &state.VolumeCopy{NodeID: "n1", Dir: name}}},
		state.TendVolume{Term: 1, Name: name, Dir: name, Path: dir})
}

func (c *testCluster) configure(hourly int) error {
	return c.Configure(c.t.Context(), api.BackupSettings{
		Location: c.s3.Config.Location, Every: time.Hour, Retention: state.BackupRetention{Hourly: hourly},
	}, new(api.BackupCredentials(c.s3.Config.Credentials)))
}

// pass advances the clock and does the work that is due.
func (c *testCluster) pass(d time.Duration) {
	c.elapsed.Add(int64(d))
	c.step(c.t.Context())
}

func (c *testCluster) tryBackup() error {
	_, err := c.backUp(c.t.Context(), true)
	return err
}

func (c *testCluster) newest() *state.Backup {
	all := c.snap().Backups()
	return all[len(all)-1]
}

// wantHealth checks that there is one condition, problem or warning with each text, and no other.
func (c *testCluster) wantHealth(texts ...string) {
	c.t.Helper()
	var got []string
	for _, raised := range c.cfg.Conditions.List() {
		got = append(got, raised.Message)
	}
	all := func(string) bool { return true }
	for _, p := range append(Problems(c.snap(), all, c.cfg.Clock()), Warnings(c.snap(), all, c.cfg.Clock())...) {
		got = append(got, fmt.Sprint(p.What, ": ", p.Why))
	}

	if !slices.EqualFunc(got, texts, strings.Contains) {
		c.t.Fatalf("health is %q, want %q", got, texts)
	}
}

// objects returns the contents of the bucket below a directory.
func (c *testCluster) objects(dir string) map[string][]byte {
	bucket, all := c.s3.Store(c.t), map[string][]byte{}
	listed, err := bucket.List(c.t.Context(), dir)
	c.ok(err)
	for _, o := range listed {
		body, _, err := bucket.Get(c.t.Context(), o.Name, 0, 0)
		c.ok(err)
		all[o.Name], err = io.ReadAll(body)
		c.ok(err)
		c.ok(body.Close())
	}
	return all
}

// dump reads a file of a snapshot. Without a password, it uses the cluster's.
func (c *testCluster) dump(repository, password, snapshot, file string) ([]byte, error) {
	l, err := c.open(c.snap())
	c.ok(err)

	var out bytes.Buffer
	err = l.with(c.t.Context(), repository, rest.Read, func(ctx context.Context, r *restic.Repository) error {
		if password != "" {
			r.Password = password
		}
		return r.Dump(ctx, snapshot, file, &out)
	})
	return out.Bytes(), err
}

func (c *testCluster) serveNode(w http.ResponseWriter, r *http.Request) {
	saved, err := c.saveOnNode(r)
	if c.afterSave != nil {
		c.afterSave()
	}
	line := api.NodeBackupLine[[]api.SavedVolume]{Result: &[]api.SavedVolume{saved}}
	if err != nil {
		line.Error = api.NewError(api.CodeUnavailable, "", "%s", err)
	}
	_ = json.NewEncoder(w).Encode(line) // the leader may have given up
}

func (c *testCluster) saveOnNode(r *http.Request) (none api.SavedVolume, _ error) {
	var req api.NodeBackupRequest
	err := json.NewDecoder(r.Body).Decode(&req)
	if err == nil && c.onSave != nil {
		err = c.onSave(&req)
	}
	if err != nil {
		return none, err
	}

	v := req.Volumes[0]
	listener, err := rest.Listen(c.Gateway(c.nodeID, v.Access.Grant))
	if err != nil {
		return none, err
	}
	defer listener.Close()

	repository := restic.Repository{URL: listener.URL, Password: v.Access.Password}
	s, err := repository.Backup(r.Context(),
		restic.Source{Dir: filepath.Join(c.volumes, v.Volume.Dir), Parent: v.Parent})
	return api.SavedVolume{Key: v.Volume.Key, Snapshot: s.Snapshot, Bytes: s.Bytes, Uploaded: s.Uploaded}, err
}

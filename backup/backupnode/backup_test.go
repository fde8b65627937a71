package backupnode

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup/rest"
	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/internal/fsfreeze"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/ownnet"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/volumes"
	"github.com/drover-io/drover/volumes/pool"
)

// TestMain gives the tests their own mount namespace.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == fsfreeze.Command {
		os.Exit(fsfreeze.Main(os.Args[2:]))
	}
	os.Exit(ownnet.Run(m))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// alwaysPrimary is a node that is the primary of all volumes in its pool.
type alwaysPrimary struct {
	Pools
	pool *pool.Pool
}

func (a alwaysPrimary) Pool() *pool.Pool { return a.pool }

func (alwaysPrimary) Grows(string) bool { return false }

func (a alwaysPrimary) Replace(ctx context.Context, id string, _ int64, fill func(string, int64) error,
	finish func(func(string) error) error) error {
	v, _ := a.pool.Volume(ctx, id)
	return a.pool.Replace(ctx, id, func(dir string) error { return fill(dir, v.Capacity) }, finish)
}

func (alwaysPrimary) WithPrimary(_ string, _ uint64, do func(api.PoolAssignment) error) error {
	return do(api.PoolAssignment{})
}

// backupNode keeps its named volumes in the subdirectory "named", and a repository in "bucket".
type backupNode struct {
	*Backups
	t   *testing.T
	dir string
}

func newBackupNode(t *testing.T) *backupNode {
	need.Root(t)
	dir := t.TempDir()
	m := &Manager{Pools: alwaysPrimary{pool: pool.New(pool.Config{Dir: dir + "/pool", Size: 1 << 30})},
		Store: volumes.Open(dir), Log: hclog.NewNullLogger(), InUse: func() []string { return []string{"busy"} },
		NamedPath: func(key string) string { return filepath.Join(dir, "named", key) }}
	return &backupNode{m.OpenBackups(BackupConfig{Dir: dir + "/backup", Mounts: true, Changed: func() {}}), t, dir}
}

func (n *backupNode) withRepository() *backupNode {
	t := n.t
	tier.Slow(t, "runs restic")
	need.Program(t, "restic")
	n.sh("mkdir bucket")
	bucket, err := store.Open(store.Config{Location: n.dir + "/bucket"})
	must(t, err)
	must(t, store.WriteMarker(t.Context(), bucket, store.Marker{ClusterID: "c", Writer: "w"}))
	cfg := rest.Config{Store: bucket, Repository: "r", Mode: rest.Full}
	must(t, rest.Serve(t.Context(), cfg, func(ctx context.Context, url string) error {
		return (&restic.Repository{URL: url, Password: "secret"}).Init(ctx)
	}))

	cfg.Mode = rest.Append
	handler, _ := rest.New(t.Context(), cfg)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.URL.Path = r.URL.Query().Get("path")
		handler.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	client, err := api.New(api.Config{Addr: server.URL})
	must(t, err)
	n.cfg.Server = func(string) *api.Client { return client }
	return n
}

func (n *backupNode) sh(script string) string {
	n.t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = n.dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		n.t.Fatalf("%s: %v: %s", script, err, out)
	}
	return strings.Join(strings.Fields(string(out)), " ")
}

func (n *backupNode) want(script, want string) {
	n.t.Helper()
	if got := n.sh(script); got != want {
		n.t.Errorf("%s: got %q, want %q", script, got, want)
	}
}

func (n *backupNode) backUp(unit ...api.VolumeDataRequest) ([]api.SavedVolume, error) {
	req := new(api.NodeBackupRequest)
	for _, v := range unit {
		req.Volumes = append(req.Volumes, api.NodeBackupVolume{Volume: v, Access: api.BackupAccess{Password: "secret"}})
	}
	return n.Backup(n.t.Context(), req, func(api.NodeBackupProgress) {})
}

func (n *backupNode) restore(v api.VolumeDataRequest, from api.SavedVolume, ifEmpty bool) (api.RestoredVolume, error) {
	req := &api.NodeRestoreRequest{Volume: v, From: from, IfEmpty: ifEmpty,
		Access: api.BackupAccess{Password: "secret"}}
	return n.Restore(n.t.Context(), req, func(api.NodeBackupProgress) {})
}

func namedVolume(key string) api.VolumeDataRequest { return api.VolumeDataRequest{Key: key} }

func TestBackupOfDirectories(t *testing.T) {
	n := newBackupNode(t).withRepository()
	n.sh(`mkdir -p named/a/sub named/empty; cd named/a; echo old >sub/f; ln sub/f hard; ln -s sub/f link; mkfifo pipe
		chown 70:71 .; chmod 2750 .`)
	saved, err := n.backUp(namedVolume("a"), namedVolume("empty"))
	must(t, err)
	if _, err := n.backUp(namedVolume("missing")); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("a missing volume: %v", err)
	}

	n.sh("echo new >named/a/hard")
	if res, err := n.restore(namedVolume("a"), saved[0], true); err != nil || !res.Skipped {
		t.Errorf("a volume with files: %+v, %v", res, err)
	}
	res, err := n.restore(namedVolume("a"), saved[0], false)
	must(t, err)
	n.want("cat "+res.Previous+"/link; rm -r named/.before-restore", "new")
	n.want("cd named/a; ls -AF; cat link; stat -c %h hard; stat -c %u:%g:%a .",
		"hard link@ pipe| sub/ old 2 70:71:2750")

	_, err = n.restore(namedVolume("fresh"), saved[1], true)
	must(t, err)
	n.want("ls -A named/fresh", "")
	if _, err := n.restore(namedVolume("busy"), saved[0], false); !errors.Is(err, api.ErrConflict) {
		t.Errorf("a volume in use: %v", err)
	}

	n.sh("for f in bucket/r/data/*/*; do printf XXXX | dd of=$f bs=1 seek=20 conv=notrunc; done")
	if _, err := n.restore(namedVolume("a"), saved[0], false); err == nil {
		t.Error("damaged data was restored")
	}
	n.want("cat named/a/link; ls -A named; ls", "old a empty fresh bucket named")
}

func TestBackupOfPoolVolumes(t *testing.T) {
	n := newBackupNode(t).withRepository()
	p, ctx := n.m.Pools.Pool(), t.Context()
	if _, err := p.Check(); err != nil {
		t.Skip("needs a storage pool: ", err)
	}
	defer func() { must(t, p.Shutdown(ctx)) }()
	volume := func(id string, mb int64) api.VolumeDataRequest {
		must(t, p.Create(ctx, id, mb<<20, nil))
		return api.VolumeDataRequest{Key: id, PoolID: id}
	}
	inside := func(id, script, want string) {
		dir, err := p.Mount(ctx, id)
		must(t, err)
		n.want("cd "+dir+"; "+script, want)
		must(t, p.Unmount(ctx, id))
	}

	db, fresh, small := volume("db", 64), volume("fresh", 64), volume("small", 16)
	inside("db", "echo rows >f; truncate -s 30M holes; chown 70 .; chmod 700 .", "")
	saved, err := n.backUp(db)
	must(t, err)
	for v, keeps := range map[api.VolumeDataRequest]bool{db: true, fresh: false} {
		if res, err := n.restore(v, saved[0], !keeps); err != nil || (res.Previous != "") != keeps {
			t.Errorf("%s: %+v, %v", v.Key, res, err)
		}
		inside(v.PoolID, "ls -A; cat f; stat -c %u:%a .", "f holes rows 70:700")
		if handles, _ := p.SnapshotMounts(v.PoolID); len(handles) > 0 {
			t.Errorf("%s has the mounts %v", v.Key, handles)
		}
	}

	saved[0].Allocated = 0 // as in the backups of earlier releases
	_, err = n.restore(small, saved[0], false)
	must(t, err)
	inside("small", "cat f; stat -c %s holes", "rows 31457280")
}

func TestResticCannotFollowLinksOutOfAVolume(t *testing.T) {
	n := newBackupNode(t)
	n.sh("mkdir -p named/a/sub host backup/volume; echo secret >host/key")
	must(t, n.backupDir().confined(n.dir+"/named/a", unix.MS_RDONLY, true, func(dir string) error {
		n.sh("rmdir named/a/sub; ln -s $PWD/host named/a/sub")
		if data, err := os.ReadFile(dir + "/sub/key"); !errors.Is(err, unix.ELOOP) {
			t.Errorf("read %q, %v", data, err)
		}
		return nil
	}))
}

func TestCleanupAfterCrash(t *testing.T) {
	n := newBackupNode(t)
	for _, w := range []workDir{n.backupDir(), n.restoreDir("a")} {
		n.sh("mkdir -p named/a named/.restore-1/sub " + w.mountPoint() + "; touch named/a/f")
		n.sh("ln -s $PWD/named/.restore-1 " + w.stagingLink())
		must(t, unix.Mount(n.dir+"/named/a", w.mountPoint(), "", unix.MS_BIND, ""))

		n.m.OpenBackups(n.cfg)
		n.want("find .", ". ./named ./named/a ./named/a/f")
	}
}

func TestRestoreWaitsOnlyForItsNamespace(t *testing.T) {
	n := newBackupNode(t)
	n.sh("mkdir -p named/a; touch named/a/f")

	simtime.Test(t, func(t *testing.T) {
		for i, busy := range []workDir{n.restoreDir("b"), n.restoreDir("shop/a"), n.backupDir()} {
			want := i == 0
			release, err := n.acquire(t.Context(), busy)
			must(t, err)

			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			res, err := n.Restore(ctx, &api.NodeRestoreRequest{Volume: namedVolume("a"), IfEmpty: true}, nil)
			if waited := errors.Is(err, context.DeadlineExceeded); waited != want || res.Skipped == want {
				t.Errorf("while %s is in use: %+v, %v; want a wait: %t", busy.path, res, err, want)
			}
			cancel()
			release()
		}
	})
}

func TestDeletionFailsALiveBackup(t *testing.T) {
	n := newBackupNode(t)
	_, err := n.m.Store.Make("a", "a-1", "", volumes.Owner{})
	must(t, err)
	src, err := n.m.liveSource(&api.VolumeDataRequest{Key: "a", Dir: "a-1"})
	must(t, errors.Join(err, src.check(), n.m.Store.Remove("a", "a-1")))
	if src.check() == nil {
		t.Error("the deletion went unnoticed")
	}
}

func TestBlockedResticIsStopped(t *testing.T) {
	run, later := &transfer{live: true}, time.Now().Add(2*maxIdle)
	run.addRequests(1)
	must(t, run.checkActive(later))
	run.addRequests(-1)
	if run.checkActive(later) == nil {
		t.Error("an idle restic may continue")
	}
}

func TestFilesVanishDuringALiveBackup(t *testing.T) {
	n := newBackupNode(t).withRepository()
	n.sh("mkdir -p named/a host; echo kept >named/a/kept; echo secret >host/f")
	ctx, stop := context.WithCancel(t.Context())
	var task sync.WaitGroup
	task.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			path := fmt.Sprint(n.dir, "/named/a/", i%31)
			_ = os.RemoveAll(path)
			if i%3 == 0 {
				_ = os.Symlink(n.dir+"/host", path)
			} else if i%3 == 1 && os.Mkdir(path, 0o700) == nil {
				_ = os.WriteFile(path+"/f", []byte("own"), 0o600)
			}
		}
	})
	saved, err := n.backUp(namedVolume("a"))
	stop()
	task.Wait()
	must(t, err)

	_, err = n.restore(namedVolume("copy"), saved[0], false)
	must(t, err)
	n.want("grep -rh -e kept -e secret named/copy", "kept")
}

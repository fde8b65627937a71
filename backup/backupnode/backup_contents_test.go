package backupnode

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/tier"
)

// series takes successive backups of a volume, as the leader does.
type series struct {
	*backupNode
	volume  api.VolumeDataRequest
	root    string // where tasks write
	compare bool
	newest  api.SavedVolume
}

func newPoolSeries(t *testing.T) *series {
	n := newBackupNode(t).withRepository()
	p := n.m.Pools.Pool()
	if _, err := p.Check(); err != nil {
		t.Skip("needs a storage pool: ", err)
	}
	t.Cleanup(func() { must(t, p.Shutdown(context.Background())) })

	must(t, p.Create(t.Context(), "db", 64<<20, nil))
	root, err := p.Mount(t.Context(), "db")
	must(t, err)
	return &series{backupNode: n, volume: api.VolumeDataRequest{Key: "db", PoolID: "db"}, root: root}
}

// next takes a backup. It calls captured, unless that is nil, once the node has its snapshot.
func (s *series) next(captured func()) error {
	req := &api.NodeBackupRequest{Compare: s.compare, Volumes: []api.NodeBackupVolume{
		{Volume: s.volume, Parent: s.newest.Snapshot, Access: api.BackupAccess{Password: "secret"}},
	}}
	saved, err := s.Backup(s.t.Context(), req, func(api.NodeBackupProgress) {
		if captured != nil {
			captured()
		}
	})
	if err == nil {
		s.newest = saved[0]
	}
	return err
}

// wantEqualRestore restores the newest backup as "named/copy", and compares it with the volume byte for byte.
func (s *series) wantEqualRestore() {
	s.t.Helper()
	_, err := s.restore(namedVolume("copy"), s.newest, false)
	must(s.t, err)
	s.sh("diff -rq --no-dereference named/copy " + s.root)
}

// changeFiles changes files in random order until ctx ends. It leaves each alone afterwards, because another change
// would make the next backup read a stale file again.
func changeFiles(ctx context.Context, random *rand.Rand, paths []string) error {
	for _, i := range random.Perm(len(paths)) {
		if pause.For(ctx, time.Millisecond) != nil {
			break
		}
		f, err := os.OpenFile(paths[i], os.O_WRONLY, 0)
		if err != nil {
			return err
		}

		switch random.IntN(8) {
		case 0:
			err = f.Truncate(random.Int64N(8192))
		case 1:
			paths[i] = filepath.Join(filepath.Dir(paths[i]), fmt.Sprint(random.Uint64()))
			err = os.Rename(f.Name(), paths[i])
		default:
			_, err = f.WriteAt(fmt.Append(nil, random.Uint64()), random.Int64N(1000))
		}
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	return nil
}

func TestManyIncrementalBackupsUnderWrites(t *testing.T) {
	const files = 2000
	backups := tier.Repeats(50, 6)
	s, random := newPoolSeries(t), rand.New(rand.NewPCG(1, 2))
	paths := make([]string, files)
	for i := range paths {
		paths[i] = filepath.Join(s.root, fmt.Sprint(i))
		must(t, os.WriteFile(paths[i], bytes.Repeat([]byte{'.'}, 1024), 0o600))
	}

	for range backups {
		ctx, stop := context.WithCancel(t.Context())
		var task errgroup.Group
		task.Go(func() error { return changeFiles(ctx, random, paths) })
		err := s.next(stop)
		stop()
		must(t, errors.Join(err, task.Wait()))
	}

	must(t, s.next(nil))
	s.wantEqualRestore()
	s.want(`RESTIC_PASSWORD=secret restic -r bucket/r --no-lock --no-cache snapshots --json |
		grep -o '"parent"' | wc -l`, fmt.Sprint(backups))
}

func TestBackupSeesWritesThroughAMapping(t *testing.T) {
	s := newPoolSeries(t)
	s.sh("mkdir -p named/a")
	directory := &series{backupNode: s.backupNode, volume: namedVolume("a"), root: s.dir + "/named/a"}

	for _, s := range []*series{s, directory} {
		f, err := os.Create(s.root + "/f")
		must(t, err)
		must(t, f.Truncate(3))
		data, err := unix.Mmap(int(f.Fd()), 0, 3, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		must(t, errors.Join(err, f.Close()))

		copy(data, "old")
		err = s.next(nil)
		copy(data, "new")
		must(t, errors.Join(err, unix.Munmap(data), s.next(nil)))
		s.wantEqualRestore()
	}
}

func TestComparisonFindsStaleContents(t *testing.T) {
	s := newPoolSeries(t)
	program, err := exec.LookPath("restic")
	must(t, err)
	script := "#!/bin/sh\n[ $1 != backup ] || set -- \"$@\" --ignore-ctime\nexec " + program + " \"$@\"\n"
	must(t, os.WriteFile(s.dir+"/script", []byte(script), 0o600))
	s.sh("install -D script bin/restic")
	t.Setenv("PATH", s.dir+"/bin:"+os.Getenv("PATH"))

	s.sh("cd " + s.root + "; mkdir sub; echo same >g; echo old >sub/f; touch -d @1 sub/f")
	must(t, s.next(nil))
	if s.newest.Compared {
		t.Error("an ordinary backup claims to be compared")
	}

	s.sh("cd " + s.root + "; echo new >sub/f; touch -d @1 sub/f")
	s.compare = true
	if err := s.next(nil); err == nil || !strings.Contains(err.Error(), "differs from its snapshot in 1 of") {
		t.Fatalf("got error %v, want one stale file", err)
	}

	if err := s.next(nil); err != nil || !s.newest.Compared {
		t.Fatalf("the next backup: %+v, %v", s.newest, err)
	}
	s.wantEqualRestore()
}

func TestRestoreHasWhatResticLoses(t *testing.T) {
	const acl = "\x02\x00\x00\x00" + // u::rwx,u:70:r-x,g::---,m::r-x,o::---
		"\x01\x00\x07\x00\xff\xff\xff\xff\x02\x00\x05\x00\x46\x00\x00\x00\x04\x00\x00\x00\xff\xff\xff\xff" +
		"\x10\x00\x05\x00\xff\xff\xff\xff\x20\x00\x00\x00\xff\xff\xff\xff"
	attributes := []struct{ path, name, value string }{
		{"/", "system.posix_acl_access", acl}, {"/", "system.posix_acl_default", acl}, {"/", "user.top", "1"},
		{"/caf\xe9", "user.\xe9", "2"}, {"/caf\xe9", "user.\xe8", "3"},
	}
	s := newPoolSeries(t)
	must(t, errors.Join(os.WriteFile(s.root+"/caf\xe9", nil, 0o600), os.Symlink("caf\xe9", s.root+"/link")))
	for _, a := range attributes {
		must(t, unix.Setxattr(s.root+a.path, a.name, []byte(a.value), 0))
	}
	must(t, s.next(nil))
	s.wantEqualRestore()

	must(t, s.m.Pools.Pool().Unmount(t.Context(), "db"))
	_, err := s.restore(s.volume, s.newest, false)
	must(t, err)
	_, err = s.m.Pools.Pool().Mount(t.Context(), "db")
	must(t, err)

	buf := make([]byte, 100)
	for _, a := range attributes {
		if n, err := unix.Getxattr(s.root+a.path, a.name, buf); err != nil || string(buf[:n]) != a.value {
			t.Errorf("%q of %q: got %q, %v", a.name, a.path, buf[:max(n, 0)], err)
		}
	}
}

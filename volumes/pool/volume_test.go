package pool

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

func TestPoolExistsOnlyWhileNeeded(t *testing.T) {
	p := realPool(t, minImageSize)
	_, err := p.Maintain(t.Context())
	check(t, err)
	if st := p.Status(t.Context()); st != (Status{Capacity: 384 << 20}) || exists(p.cfg.Dir) {
		t.Fatalf("unused pool: status %+v, directory exists: %v", st, exists(p.cfg.Dir))
	}
	wantErr(t, p.Create(t.Context(), vol, 385<<20, nil), ErrNoSpace)
	root := p.create(vol, 16<<20)
	if names, err := listNames(root); err != nil || len(names) > 0 {
		t.Errorf("a new volume contains %v (%v)", names, err)
	}
	wantErr(t, p.Create(t.Context(), vol, 16<<20, nil), ErrExist)
	wantErr(t, p.Create(t.Context(), "v2", 369<<20, nil), ErrNoSpace)
	wantErr(t, p.Remove(t.Context(), vol), ErrBusy)
	check(t, p.Unmount(t.Context(), vol))
	check(t, p.Remove(t.Context(), vol))
	if exists(filepath.Join(p.cfg.Dir, "pool.img")) {
		t.Error("the pool's image remains after its last volume")
	}
	p.create(vol, 16<<20)
}

func TestPoolImageIsAllocatedAndGrows(t *testing.T) {
	p := realPool(t, 2<<30)
	if supportsReflinks(filepath.Dir(p.cfg.Dir)) {
		t.Skip("needs a temporary directory that is not on XFS")
	}
	image := filepath.Join(p.cfg.Dir, "pool.img")
	wantAllocated := func(want int64) {
		t.Helper()
		info, err := os.Stat(image)
		check(t, err)
		length, allocated := sizes(info)
		if st := p.Status(t.Context()); length != want || allocated < want || st.Size < want-128<<20 {
			t.Fatalf("length %d, allocated %d, file system %d; want %d", length, allocated, st.Size, want)
		}
	}
	p.create(vol, 16<<20)
	wantAllocated(1 << 30)
	p.create("v2", 800<<20)
	wantAllocated(1536 << 20)

	f, err := os.OpenFile(image, os.O_RDWR, 0)
	check(t, err)
	check(t, errors.Join(punchHole(f, 1400<<20, 64<<20), f.Close())) // as fstrim does with free space
	_, err = p.Maintain(t.Context())
	check(t, err)
	wantAllocated(1536 << 20)
}

func TestPoolOnXFSNeedsNoImage(t *testing.T) {
	outer := realPool(t, minImageSize)
	outer.create("unused", MinCapacity)
	p := newTestPool(t, Config{Dir: filepath.Join(filepath.Dir(outer.root), "inner")})
	write(t, p.create(vol, 16<<20), "file", "data")
	p.snapshot("s", Manual)
	if got := p.read("s", "file"); got != "data" || exists(filepath.Join(p.cfg.Dir, "pool.img")) {
		t.Errorf("read %q; the pool has an image: %v", got, exists(filepath.Join(p.cfg.Dir, "pool.img")))
	}
}

func TestMissingDirectoryIsReported(t *testing.T) {
	realPool(t, minImageSize)
	p := New(Config{Dir: filepath.Join(t.TempDir(), "disk", "pool")})
	if st := p.Status(t.Context()); !strings.Contains(st.Problem, "disk: no such file") || st.Capacity != 0 {
		t.Errorf("status %+v", st)
	}
}

func TestCapacityIsEnforced(t *testing.T) {
	p := realPool(t, minImageSize)
	full, neighbor := p.create(vol, 20<<20), p.create("v2", 20<<20)
	wantErr(t, os.WriteFile(filepath.Join(full, "file"), []byte(noise(1, 25<<20)), 0o644), unix.ENOSPC)
	write(t, neighbor, "file", noise(2, 10<<20))
	check(t, p.sys.flush("", neighbor))

	check(t, os.Remove(filepath.Join(full, "file")))
	check(t, p.Unmount(t.Context(), vol))
	if used := p.volume(vol).Used; used > 8<<20 {
		t.Errorf("the image still occupies %d bytes after its file was deleted", used)
	}
}

func TestGrow(t *testing.T) {
	p := realPool(t, minImageSize)
	root := p.create(vol, 16<<20)
	write(t, root, "old", "kept")
	p.snapshot("small", Manual)
	wantErr(t, p.Grow(t.Context(), vol, 1<<30), ErrNoSpace)
	err := p.Grow(t.Context(), vol, 200<<20)
	if hasCapability(unix.CAP_SYS_RESOURCE) {
		check(t, err)
	} else {
		wantErr(t, err, ErrNeedsRemount)
		check(t, p.Unmount(t.Context(), vol))
		p.mount(vol)
		check(t, p.Grow(t.Context(), vol, 200<<20))
	}
	write(t, root, "new", noise(1, 30<<20))

	check(t, p.Unmount(t.Context(), vol))
	check(t, p.Restore(t.Context(), vol, "small", "large"))
	size, _, err := diskSpace(p.mount(vol))
	if names, _ := listNames(root); err != nil || size < 180<<20 || len(names) != 1 {
		t.Errorf("after restoring a smaller snapshot: size %d, files %v, error %v", size, names, err)
	}
}

func TestRestartFindsMountsAndDevices(t *testing.T) {
	p := realPool(t, minImageSize)
	root := p.create(vol, 16<<20)
	write(t, root, "file", "data")
	image := filepath.Join(p.root, vol, liveFile)
	dev := findLoop(image)
	direct, err := os.ReadFile("/sys/block/" + filepath.Base(dev.Name()) + "/loop/dio")
	check(t, errors.Join(err, dev.Close()))
	if string(direct) != "1\n" {
		t.Error("the loop device does not use direct I/O")
	}
	p.restart()
	if !p.volume(vol).Mounted || p.mount(vol) != root {
		t.Fatal("the mount was not found")
	}

	// A container keeps the file system alive after its mount point is gone.
	container := exec.Command("sleep", "600")
	container.Dir = root
	container.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	held, err := os.Open(root)
	check(t, err)
	container.ExtraFiles = []*os.File{held}
	check(t, errors.Join(container.Start(), held.Close(), unix.Unmount(root, unix.MNT_DETACH)))
	defer container.Wait()
	defer container.Process.Kill()
	_, err = p.Seal(canceled(t), vol)
	wantErr(t, err, ErrBusy)
	p.mount(vol)
	if n := len(loopDevicesBelow(image)) + len(loopDevicesBelow("/volumes/"+vol)); n > 1 {
		t.Errorf("the image has %d loop devices", n)
	}
	if got := p.read("", "file"); got != "data" {
		t.Errorf("read %q through the second mount", got)
	}
}

func TestFailedFillLeavesNoVolume(t *testing.T) {
	bothKinds(t, func(t *testing.T, newPool func() *testPool) {
		p := newPool()
		wantErr(t, p.Create(t.Context(), vol, MinCapacity, func(string) error { return unix.EIO }), unix.EIO)
		_, err := p.Mount(t.Context(), vol)
		wantErr(t, err, ErrNotFound)
		check(t, p.Create(t.Context(), vol, MinCapacity, func(dir string) error {
			return os.WriteFile(filepath.Join(dir, "file"), []byte("data"), 0o600)
		}))
		if got := p.read("", "file"); got != "data" {
			t.Errorf("read %q", got)
		}
	})
}

func TestNamesStayInsideThePool(t *testing.T) {
	p := simulatedPool(t)
	p.create(vol, MinCapacity)
	for _, name := range []string{"", "..", "../v1", "a/b", ".hidden", "-f", "a@b", "a\x00", strings.Repeat("a", 129)} {
		_, snapErr := p.Snapshot(t.Context(), vol, Snapshot{Name: name})
		_, mountErr := p.MountSnapshot(t.Context(), vol, "", name)
		for _, err := range []error{
			snapErr, mountErr, p.Create(t.Context(), name, MinCapacity, nil), p.Remove(t.Context(), name),
			p.DeleteSnapshot(t.Context(), vol, name),
		} {
			if err == nil || !strings.Contains(err.Error(), "invalid name") {
				t.Errorf("%q: got %v", name, err)
			}
		}
	}
}

func TestSmallVolumeIsNearlyFull(t *testing.T) {
	p := realPool(t, minImageSize)
	root := p.create(vol, 16<<20)
	for _, percent := range []uint64{88, 91} {
		var st unix.Statfs_t
		check(t, unix.Statfs(root, &st))
		used := st.Blocks - st.Bfree
		write(t, root, newID(), noise(1, int((used+st.Bavail)*percent/100-used)*blockSize))

		usage, err := p.Usage(p.volume(vol))
		if err != nil || usage.Full || usage.NearlyFull != (percent > 90) {
			t.Errorf("at %d%%: got %+v, %v", percent, usage, err)
		}
	}
}

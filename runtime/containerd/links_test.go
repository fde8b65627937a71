package containerd

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/proc"
	"github.com/drover-io/drover/internal/testing/linkswap"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
)

func TestMountPointsFollowNoLinks(t *testing.T) {
	linkswap.Run(t, "", "a/b/file", func(dir string) error {
		volume := coveredVolume{imageVolume{"/v/a/b/volume", os.Getuid(), os.Getgid(), 0o777}, bind(dir, "/v")}
		return errors.Join(volume.create(), createMountPointBeneath(dir, "a/b/nested", specs.Mount{}))
	})
}

func TestVolumeSeedingFollowsNoLinks(t *testing.T) {
	linkswap.RunReadOnly(t, "root", "var/data/sub/file", func(dir string) error {
		mounts, err := keepVolumes(t.Context(), dir+"/root", dir+"/kept", []imageVolume{{path: "/var/data"}})
		if err != nil {
			return err
		}
		_, err = os.Lstat(mounts[0].Source + "/sub")
		return err
	})
}

func TestStagingFollowsNoLinks(t *testing.T) {
	need.Root(t)
	for want, stage := range map[error]func(source, target string) error{
		unix.EROFS: stageSharedDir,
		nil:        func(source, target string) error { return stageBeneath(source, "logs", target+"/logs", true) },
	} {
		linkswap.Run(t, "alloc", "logs/file", func(dir string) (err error) {
			proc.RunLocked(func() { // the mounts end with the thread
				if err = unix.Unshare(unix.CLONE_NEWNS); err == nil {
					err = unix.Mount("", "/", "", unix.MS_PRIVATE|unix.MS_REC, "")
				}
				if err == nil {
					err = stage(dir+"/alloc", dir+"/staged")
				}
				if err == nil {
					err = wantWriteResult(dir+"/staged/logs", want)
				}
			})
			return err
		})
	}
}

// wantWriteResult returns an error unless writing to a directory has the given result.
func wantWriteResult(path string, want error) error {
	dir, err := os.OpenFile(path, unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer dir.Close()

	if err := unix.Mkdirat(int(dir.Fd()), "new", 0o700); !errors.Is(err, want) {
		return errs.First(err, errors.New("the directory is writable"))
	}
	return nil
}

func TestUserLookupFollowsNoLinks(t *testing.T) {
	for _, file := range []string{"etc/passwd", "etc/group"} {
		linkswap.Run(t, "root", file, func(dir string) error {
			return setUser(t.Context(), &specs.Process{}, dir+"/root", dir+"/scratch", "7", taskconfig.Options{})
		})
	}
}

func TestUserLookupResolvesLinksInTheImage(t *testing.T) {
	root := t.TempDir()
	var p specs.Process
	err := errors.Join(writeTaskFile(root+"/store/passwd", "app:x:7:8::/:\n"),
		writeTaskFile(root+"/store/group", "own:x:9:app\nadded:x:10:\n"), os.Symlink("/store", root+"/etc"),
		setUser(t.Context(), &p, root, t.TempDir(), "app", taskconfig.Options{GroupAdd: []string{"added"}}))

	if err != nil || p.User.UID != 7 || !slices.Equal(p.User.AdditionalGids, []uint32{8, 9, 10}) {
		t.Errorf("got %+v, %v", p.User, err)
	}
}

func TestImageLinksCannotMoveReservedMounts(t *testing.T) {
	for link, refused := range map[string]bool{
		"dev /elsewhere": true, "proc alloc": true, "alloc /": true, "alloc ../../dev": true, "alloc /local/l": false,
	} {
		root := t.TempDir()
		name, target, _ := strings.Cut(link, " ")
		if err := os.Symlink(target, filepath.Join(root, name)); err != nil {
			t.Fatal(err)
		}

		err := checkMountTargets(root, mountsAt("/proc", "/dev", "/alloc"))
		if errors.Is(err, runtime.ErrNotRetryable) != refused {
			t.Errorf("%s: got %v, want refused = %t", link, err, refused)
		}
	}
}

func TestContainerLogsAndLayer(t *testing.T) {
	withBothDaemons(t, func(t *testing.T, h *host) {
		d := h.driver(t, "n-links")
		spec := h.task(t, d, "try", "/alloc/logs/file")
		if err := os.Mkdir(spec.Dirs.Alloc+"/logs", 0o755); err != nil {
			t.Fatal(err)
		}
		run(t, d, spec)
		waitfor.Until(t, "the write fails", func() bool { return strings.Contains(read(t, spec.Stdout), "read-only") })

		s, ctx, err := d.session(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		layer, err := layerDir(ctx, s.SnapshotService(s.snapshotter), containerID(spec.ID))
		if err != nil {
			t.Fatal(err)
		}
		linkswap.Nest(t, layer, 50) // beyond PATH_MAX
		if size, err := d.LayerBytes(t.Context(), spec.ID); err != nil || size>>20 != 1 {
			t.Errorf("the layer has %d bytes (%v), want 1 MiB", size, err)
		}

		linkswap.Nest(t, layer+"/alloc", 1000)
		d.removeLayer(ctx, s, containerID(spec.ID))
		if isDir(layer) {
			t.Error("the layer remains")
		}
	})
}

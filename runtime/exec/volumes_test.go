package exec

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drover-io/drover/runtime"
)

// TestVolumes checks that a task can write to a volume in its directory, and not to a read-only one.
func TestVolumes(t *testing.T) {
	forEachIsolation(t, func(fx *fixture) {
		volume := fx.TempDir()
		if err := os.WriteFile(filepath.Join(volume, "old"), []byte("kept\n"), 0o644); err != nil {
			fx.Fatal(err)
		}
		spec := fx.spec("cat local/data/old; echo new > local/data/new; echo no > local/ro/no && echo written; exit 0")
		spec.Volumes = []runtime.VolumeMount{{Name: "v", Source: volume, Destination: "local/data"},
			{Name: "v", Source: volume, Destination: filepath.Join(spec.Dirs.Local, "ro"), ReadOnly: true}}
		if !fx.driver.mode.namespaces {
			_, err := fx.driver.Start(fx.ctx(), spec)
			if !errors.Is(err, runtime.ErrNotRetryable) || !strings.Contains(err.Error(), "does not allow namespaces") {
				fx.Errorf("got %v", err)
			}
			return
		}
		fx.start(spec)
		fx.wait(spec.ID)
		if out := fx.read("out"); out != "kept\n" {
			fx.Errorf("the task wrote %q, %q", out, fx.read("err"))
		}
		if data, err := os.ReadFile(filepath.Join(volume, "new")); string(data) != "new\n" {
			fx.Errorf("the volume has %q, %v", data, err)
		}
		fx.remove(spec.ID)
		spec.Volumes = []runtime.VolumeMount{{Name: "v", Source: volume, Destination: "/no/such/place"}}
		if _, err := fx.driver.Start(fx.ctx(), spec); !errors.Is(err, runtime.ErrNotRetryable) ||
			!strings.Contains(err.Error(), "no such directory on this node") {
			fx.Errorf("got %v", err)
		}
		outside := fx.TempDir()
		if err := os.Symlink(outside, filepath.Join(spec.Dirs.Local, "link")); err != nil {
			fx.Fatal(err)
		}
		spec.Volumes[0].Destination = "local/link/made"
		if _, err := fx.driver.Start(fx.ctx(), spec); !errors.Is(err, runtime.ErrNotRetryable) {
			fx.Errorf("through a symlink: %v", err)
		}
		if created, _ := os.ReadDir(outside); len(created) > 0 {
			fx.Errorf("a symlink was followed out of the allocation directory: %v", created)
		}
	})
}

// TestResolvConf checks that a task sees its own resolv.conf and that the node's is unchanged.
func TestResolvConf(t *testing.T) {
	forEachIsolation(t, func(fx *fixture) {
		original, err := os.ReadFile("/etc/resolv.conf")
		if err != nil {
			fx.Skip("needs /etc/resolv.conf:", err)
		}
		spec := fx.spec("cat /etc/resolv.conf")
		spec.ResolvConf = "nameserver 192.0.2.53\n"
		want := spec.ResolvConf
		if !fx.driver.mode.namespaces {
			want = string(original)
		}
		fx.start(spec)
		fx.wait(spec.ID)
		if out := fx.read("out"); out != want {
			fx.Errorf("the task sees %q, %q, want %q", out, fx.read("err"), want)
		}
		if now, err := os.ReadFile("/etc/resolv.conf"); err != nil || string(now) != string(original) {
			fx.Errorf("the node's resolv.conf changed to %q, %v", now, err)
		}
	})
}

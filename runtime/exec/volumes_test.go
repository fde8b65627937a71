package exec

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drover-io/drover/runtime"
)

// TestVolumes: a task writes to a volume below its own directory, and cannot where it may only read.
func TestVolumes(t *testing.T) {
	isolated(t, func(b *bench) {
		volume := b.TempDir()
		if err := os.WriteFile(filepath.Join(volume, "old"), []byte("kept\n"), 0o644); err != nil {
			b.Fatal(err)
		}
		spec := b.spec("cat local/data/old; echo new > local/data/new; echo no > local/ro/no && echo written; exit 0")
		spec.Volumes = []runtime.VolumeMount{{Name: "v", Source: volume, Destination: "local/data"},
			{Name: "v", Source: volume, Destination: filepath.Join(spec.Dirs.Local, "ro"), ReadOnly: true}}
		if !b.driver.mode.namespaces {
			_, err := b.driver.Start(b.ctx(), spec)
			if !errors.Is(err, runtime.ErrNotRetryable) || !strings.Contains(err.Error(), "does not allow namespaces") {
				b.Errorf("got %v", err)
			}
			return
		}
		b.start(spec)
		b.wait(spec.ID)
		if out := b.read("out"); out != "kept\n" {
			b.Errorf("the task wrote %q, %q", out, b.read("err"))
		}
		if data, err := os.ReadFile(filepath.Join(volume, "new")); string(data) != "new\n" {
			b.Errorf("the volume has %q, %v", data, err)
		}
		b.remove(spec.ID)
		spec.Volumes = []runtime.VolumeMount{{Name: "v", Source: volume, Destination: "/no/such/place"}}
		if _, err := b.driver.Start(b.ctx(), spec); !errors.Is(err, runtime.ErrNotRetryable) ||
			!strings.Contains(err.Error(), "no such directory on this node") {
			b.Errorf("got %v", err)
		}
		outside := b.TempDir()
		if err := os.Symlink(outside, filepath.Join(spec.Dirs.Local, "link")); err != nil {
			b.Fatal(err)
		}
		spec.Volumes[0].Destination = "local/link/made"
		if _, err := b.driver.Start(b.ctx(), spec); !errors.Is(err, runtime.ErrNotRetryable) {
			b.Errorf("through a link: %v", err)
		}
		if made, _ := os.ReadDir(outside); len(made) > 0 {
			b.Errorf("a link led out of the allocation's directory: %v", made)
		}
	})
}

// TestResolvConf: a task finds names by what it is given, and the node's own file stays as it is.
func TestResolvConf(t *testing.T) {
	isolated(t, func(b *bench) {
		own, err := os.ReadFile("/etc/resolv.conf")
		if err != nil {
			b.Skip("this machine has none:", err)
		}
		spec := b.spec("cat /etc/resolv.conf")
		spec.ResolvConf = "nameserver 192.0.2.53\n"
		want := spec.ResolvConf
		if !b.driver.mode.namespaces {
			want = string(own)
		}
		b.start(spec)
		b.wait(spec.ID)
		if out := b.read("out"); out != want {
			b.Errorf("the task sees %q, %q, want %q", out, b.read("err"), want)
		}
		if now, err := os.ReadFile("/etc/resolv.conf"); err != nil || string(now) != string(own) {
			b.Errorf("the node's own is %q now, %v", now, err)
		}
	})
}

package containerd

import (
	"strings"
	"testing"

	"github.com/opencontainers/runtime-spec/specs-go"
)

func mountsAt(paths ...string) []specs.Mount {
	var list []specs.Mount
	for _, p := range paths {
		source, options, _ := strings.Cut(p, ":")
		list = append(list, specs.Mount{Source: source, Destination: source, Options: strings.Fields(options)})
	}
	return list
}

func paths(list []specs.Mount) string {
	var out []string
	for _, m := range list {
		out = append(out, m.Destination)
	}
	return strings.Join(out, " ")
}

func TestMergeMounts(t *testing.T) {
	defaults := mountsAt("/proc", "/dev", "/dev/pts", "/dev/shm", "/sys", "/alloc", "/sys/fs/cgroup",
		"/etc/hosts")
	const before = "/proc /dev /sys /alloc /dev/pts /dev/shm /etc/hosts /sys/fs/cgroup"
	for _, c := range []struct{ requested, want string }{
		{"", before},
		{"/data/deep /data",
			"/proc /dev /sys /alloc /data /dev/pts /dev/shm /etc/hosts /data/deep /sys/fs/cgroup"},
		{"/sys:ro /dev", "/proc /alloc /sys /dev /etc/hosts"},
		{"/dev/shm", "/proc /dev /sys /alloc /dev/pts /etc/hosts /dev/shm /sys/fs/cgroup"},
		{"/sys/fs", "/proc /dev /sys /alloc /dev/pts /dev/shm /etc/hosts /sys/fs"},
		{"/etc", "/proc /dev /sys /alloc /etc /dev/pts /dev/shm /etc/hosts /sys/fs/cgroup"},
		{"/etc:ro", "/proc /dev /sys /alloc /etc /dev/pts /dev/shm /sys/fs/cgroup"},
		{"/etc/hosts", "/proc /dev /sys /alloc /dev/pts /dev/shm /etc/hosts /sys/fs/cgroup"},
	} {
		if got := paths(mergeMounts(defaults, mountsAt(strings.Fields(c.requested)...))); got != c.want {
			t.Errorf("%q:\n got %s\nwant %s", c.requested, got, c.want)
		}
	}
}

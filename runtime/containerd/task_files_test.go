package containerd

import (
	"slices"
	"testing"

	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
)

func TestResolvConfOfContainers(t *testing.T) {
	d := &Driver{cfg: Config{DataDir: t.TempDir()}}
	node := readText(resolvConf)
	const ours = "nameserver 169.254.53.53\nsearch prod.drover.internal\n"
	for _, c := range []struct {
		name, resolv string
		dns          taskconfig.DNSOption
		want         string
	}{
		{"nothing", "", taskconfig.DNSOption{}, node},
		{"the cluster's DNS", ours, taskconfig.DNSOption{}, ours},
		{"custom search domains", ours, taskconfig.DNSOption{Search: []string{"a.example"}},
			"nameserver 169.254.53.53\nsearch a.example\n"},
		{"custom servers", ours, taskconfig.DNSOption{Servers: []string{"10.0.0.2"}, Search: []string{},
			Options: []string{}},
			"nameserver 10.0.0.2\n"},
	} {
		mounts, err := d.etcFiles("x", runtime.TaskSpec{ResolvConf: c.resolv}, taskconfig.Options{DNS: c.dns})
		if err != nil {
			t.Fatal(err)
		}
		got := "" // a node may have no resolv.conf
		if i := slices.IndexFunc(mounts, func(m specs.Mount) bool { return m.Destination == resolvConf }); i >= 0 {
			got = readText(mounts[i].Source)
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

package containerd

import (
	"errors"
	"slices"
	"testing"

	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
)

func TestImpliedSysctlsLeaveTheNodeAlone(t *testing.T) {
	for _, c := range []struct {
		netNS, network, uts string
		want                int
	}{
		{"/alloc", "", "", 2}, {"", "none", "", 2}, {"", "", "host", 0}, {"/alloc", "host", "host", 0},
	} {
		o := taskconfig.Options{DockerDefaults: true, Domainname: "x", NetworkMode: c.network, UTSMode: c.uts}
		if got := sysctls(runtime.TaskSpec{NetNS: c.netNS}, o); len(got) != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestExplicitGroupReplacesThoseOfTheImage(t *testing.T) {
	root := t.TempDir()
	err := errors.Join(writeTaskFile(root+"/etc/passwd", "app:x:7:8::/:\n"),
		writeTaskFile(root+"/etc/group", "own:x:9:app\n"))
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		user   string
		docker bool
		want   []uint32
	}{
		{"7:8", true, []uint32{8, 10}}, {"7", true, []uint32{8, 9, 10}}, {"7:8", false, []uint32{8, 9, 10}},
	} {
		var p specs.Process
		o := taskconfig.Options{DockerDefaults: c.docker, GroupAdd: []string{"10"}}
		err := setUser(t.Context(), &p, root, t.TempDir(), c.user, o)
		if err != nil || !slices.Equal(p.User.AdditionalGids, c.want) {
			t.Errorf("%+v: got %v, %v", c, p.User.AdditionalGids, err)
		}
	}
}

func TestCPUQuotaIsIndependentOfTheReservation(t *testing.T) {
	spec := runtime.TaskSpec{Limits: runtime.Limits{CPUShares: 50}}
	r, err := resizedResources(t.Context(), spec, taskconfig.Options{CPUQuota: 150_000}, nodeEnv{})
	if err != nil {
		t.Fatal(err)
	}

	if r.CPU.Quota == nil || *r.CPU.Quota != 150_000 || *r.CPU.Period != 100_000 || *r.CPU.Shares != 50 {
		t.Errorf("got %+v", r.CPU)
	}
}

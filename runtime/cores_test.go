package runtime_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

func TestCoreLists(t *testing.T) {
	for text, want := range map[string]string{
		"": "", "0": "0", "0-3": "0-3", "3,1,2": "1-3", " 0-1,4 ,6-7\n": "0-1,4,6-7", "5,5,5-6": "5-6",
		"0,2,4": "0,2,4",
	} {
		cores, err := runtime.ParseCores(text)
		if got := runtime.FormatCores(cores); got != want || err != nil {
			t.Errorf("%q is %v (%q), %v; want %q", text, cores, got, err, want)
		}
	}
	for _, bad := range []string{"a", "1-", "-1", "3-1", "0-99999999999", "1;2", "0-70000"} {
		if cores, err := runtime.ParseCores(bad); err == nil {
			t.Errorf("ParseCores(%q) = %v, want an error", bad, cores)
		}
	}
}

func FuzzParseCores(f *testing.F) {
	f.Add("0-2,5")
	f.Fuzz(func(t *testing.T, text string) {
		cores, err := runtime.ParseCores(text)
		if err != nil {
			return
		}
		again, err := runtime.ParseCores(runtime.FormatCores(cores))
		if err != nil || !slices.Equal(cores, again) {
			t.Errorf("%q is %v, then %v, %v", text, cores, again, err)
		}
	})
}

func TestCpusetFiles(t *testing.T) {
	for name, layout := range map[string]struct{ probe, group string }{
		"v1": {"cpuset/cpuset.cpus", "cpuset/drover/n/a/t/cpuset.cpus"},
		"v2": {"cpuset.cpus.effective", "drover/n/a/t/cpuset.cpus"},
	} {
		mount := t.TempDir()
		if _, err := runtime.OpenCpusets(mount); err == nil {
			t.Errorf("%s: found in an empty directory", name)
		}
		writeTree(t, mount, map[string]string{layout.probe: "0-3\n", layout.group: "0-3"})
		if name == "v2" {
			writeTree(t, mount, map[string]string{"cgroup.controllers": "cpu", "cgroup.subtree_control": ""})
		}
		c := runtime.CpusetsAt(mount, filepath.Dir(layout.probe), []int{0, 1, 2, 3})
		if err := c.Pin("/drover/n/a/t", []int{1, 2}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if got, _ := os.ReadFile(filepath.Join(mount, layout.group)); string(got) != "1-2" {
			t.Errorf("%s: the group has cores %q", name, got)
		}
		if err := c.Pin("/drover/n/a/gone", []int{1}); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: missing cgroup: %v", name, err)
		}
		for _, path := range []string{"", "/", "drover", "/drover/../x"} {
			if err := c.Pin(path, []int{1}); err == nil || errors.Is(err, fs.ErrNotExist) {
				t.Errorf("%s: pinned %q: %v", name, path, err)
			}
		}
	}
}

// TestCpusetsOfThisMachine uses the real cpuset controller.
func TestCpusetsOfThisMachine(t *testing.T) {
	need.Root(t)
	c, err := runtime.OpenCpusets("/sys/fs/cgroup")
	if err != nil {
		t.Skip("cpusets are unavailable:", err)
	}
	if len(c.Cores()) == 0 || !slices.IsSorted(c.Cores()) {
		t.Errorf("cores %v", c.Cores())
	}
}

// fakeCpusets implements Config.Pin and records the cores of each cgroup.
type fakeCpusets struct {
	mu      sync.Mutex
	groups  map[string]string
	failing bool
	writes  int
}

func (d *fakeCpusets) pin(path string, cores []int) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.failing {
		return errors.New("busy")
	}
	d.writes++
	d.groups[path] = runtime.FormatCores(cores)
	return nil
}

func (d *fakeCpusets) coresOf(alloc, task string) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.groups["/drover/node-1/"+alloc+"/"+task]
}

// update calls fn with the lock held, because the Runner may be pinning concurrently.
func (d *fakeCpusets) update(fn func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	fn()
}

func (d *fakeCpusets) writeCount() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.writes
}

// fourCores reopens the Runner on a node with cores 0 to 3 at 2000 MHz.
func (h *harness) fourCores() *fakeCpusets {
	d := &fakeCpusets{groups: map[string]string{}}
	h.configure = func(c *runtime.Config) {
		node := *c.Node()
		node.Resources.Cores = []int{0, 1, 2, 3}
		node.Resources.MHzPerCore = 2000
		c.Node = func() *state.Node { return &node }
		c.Cgroup, c.Pin = "/drover/node-1", d.pin
	}
	h.reopen()
	return d
}

func withCores(id string, cores ...int) runtime.Assigned {
	t := task("a", nil)
	t.Resources = state.Resources{Cores: len(cores), MemoryMB: 100}
	as := service(t, task("b", nil))
	as.Alloc.ID, as.Alloc.Resources.Cores = id, cores
	return as
}

// TestReservedCores checks that tasks run on their reserved cores and all others on the remaining ones, regardless of
// start order, and that released cores are shared again.
func TestReservedCores(t *testing.T) {
	const (
		first  = "a1b2c3d4-0000-8000-8000-00000000000a"
		second = "a1b2c3d4-0000-8000-8000-00000000000b"
		third  = "a1b2c3d4-0000-8000-8000-00000000000c"
	)
	withHarness(t, func(t *testing.T, h *harness) {
		d := h.fourCores()
		plain := service(task("a", nil))
		plain.Alloc.ID = first
		h.run(plain)
		if got, want := h.limits(first, "a").Cores, []int{0, 1, 2, 3}; !slices.Equal(got, want) {
			t.Errorf("the only task starts on %v, want %v", got, want)
		}
		h.run(withCores(second, 3, 1))
		if got := d.coresOf(first, "a"); got != "0,2" {
			t.Errorf("the first is on cores %q, want 0,2", got)
		}
		if own, sibling := h.limits(second, "a").Cores, h.limits(second, "b").Cores; !slices.Equal(own, []int{3, 1}) ||
			!slices.Equal(sibling, []int{0, 2}) {
			t.Errorf("the second starts on %v, its sibling on %v", own, sibling)
		}
		spec, _ := h.machine.Spec(runtime.TaskID{AllocID: second, Task: "a"})
		if spec.Env["NOMAD_CPU_CORES"] != "1,3" || spec.Env["DROVER_CPU_CORES"] != "1,3" ||
			spec.Env["NOMAD_CPU_LIMIT"] != "4000" {
			t.Errorf("environment: cores %q, limit %q", spec.Env["NOMAD_CPU_CORES"], spec.Env["NOMAD_CPU_LIMIT"])
		}
		if got, want := spec.Limits.CPUShares, int64(2*1024); got != want {
			t.Errorf("%d shares, want %d", got, want)
		}
		last := service(task("a", nil))
		last.Alloc.ID = third
		h.run(last)
		if got := h.limits(third, "a").Cores; !slices.Equal(got, []int{0, 2}) {
			t.Errorf("the third starts on %v", got)
		}

		h.kill() // the restarted agent does not know what was pinned
		d.update(func() { d.groups = map[string]string{} })
		h.open()
		synctest.Wait()
		if d.coresOf(first, "a") != "0,2" || d.coresOf(second, "a") != "1,3" || d.coresOf(second, "b") != "0,2" {
			t.Errorf("after a restart: %v", d.groups)
		}
		writes := d.writeCount()
		h.sleep(5 * time.Minute)
		if now := d.writeCount(); now != writes {
			t.Errorf("%d writes although nothing changed", now-writes)
		}

		d.update(func() { d.failing = true })
		h.stop(second)
		h.sleep(time.Minute)
		d.update(func() { d.failing = false })
		h.sleep(2 * time.Minute)
		if d.coresOf(first, "a") != "0-3" || d.coresOf(third, "a") != "0-3" {
			t.Errorf("after the reservation ended: %v", d.groups)
		}
	})
}

func (h *harness) limits(alloc, task string) runtime.Limits {
	h.t.Helper()
	spec, ok := h.machine.Spec(runtime.TaskID{AllocID: alloc, Task: task})
	if !ok {
		h.t.Fatalf("task %s of %s is not running: %s", task, alloc, describe(h.view(alloc)))
	}
	return spec.Limits
}

// TestAllCoresReserved checks that a task still gets cores when no shared ones remain.
func TestAllCoresReserved(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.fourCores()
		h.run(withCores(allocID, 0, 1, 2, 3))
		if got := h.limits(allocID, "b").Cores; !slices.Equal(got, []int{0, 1, 2, 3}) {
			t.Errorf("the task without reserved cores starts on %v", got)
		}
	})
}

func TestMemoryOversubscription(t *testing.T) {
	for _, c := range []struct {
		requested int
		granted   bool
		want      runtime.Limits
		env       string
	}{
		{400, false, runtime.Limits{MemoryMB: 100}, ""},
		{400, true, runtime.Limits{MemoryMB: 400, MemorySoftMB: 100}, "400"},
		// capped at the node's memory
		{state.AllMemoryMB, true, runtime.Limits{MemoryMB: 5000, MemorySoftMB: 100}, "5000"},
	} {
		withHarness(t, func(t *testing.T, h *harness) {
			h.configure = func(c *runtime.Config) {
				node := *c.Node()
				node.Resources.MemoryMB = 5000
				c.Node = func() *state.Node { return &node }
			}
			h.reopen()
			a := task("a", nil)
			a.Resources = state.Resources{CPU: 100, MemoryMB: 100, MemoryMaxMB: c.requested}
			as := service(a)
			if c.granted {
				as.Alloc.Resources.MemoryMaxMB = c.requested
			}
			h.run(as)
			got := h.limits(allocID, "a")
			if got.MemoryMB != c.want.MemoryMB || got.MemorySoftMB != c.want.MemorySoftMB {
				t.Errorf("%+v: limits %+v", c, got)
			}
			spec, _ := h.machine.Spec(taskA)
			if v := spec.Env["NOMAD_MEMORY_MAX_LIMIT"]; v != c.env || spec.Env["NOMAD_MEMORY_LIMIT"] != "100" {
				t.Errorf("%+v: max %q, limit %q", c, v, spec.Env["NOMAD_MEMORY_LIMIT"])
			}
		})
	}
}

func gpus() []runtime.HostDevice {
	return []runtime.HostDevice{{
		NodeDevice: state.NodeDevice{Vendor: "nvidia", Type: "gpu", Name: "t4",
			Instances: []state.DeviceInstance{{ID: "GPU-1", Healthy: true}, {ID: "GPU-2", Healthy: true}}},
		Paths: []string{"/dev/nvidiactl"}, InstPaths: map[string][]string{"GPU-1": {"/dev/nvidia0"},
			"GPU-2": {"/dev/nvidia1"}},
		Env: map[string]string{"NVIDIA_VISIBLE_DEVICES": "{ids}"},
	}, {
		NodeDevice: state.NodeDevice{Vendor: "linux", Type: "vhost-net", Name: "vhost-net", Shared: true,
			Instances: []state.DeviceInstance{{ID: "/dev/vhost-net", Healthy: true}}},
		InstPaths: map[string][]string{"/dev/vhost-net": {"/dev/vhost-net"}},
	}}
}

func TestDevicesOfATask(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		devices := gpus()
		h.configure = func(c *runtime.Config) { c.Devices = func() []runtime.HostDevice { return devices } }
		h.reopen()
		a := task("a", nil)
		a.Resources.Devices = []state.RequestedDevice{{Name: "gpu", Count: 2}, {Name: "vhost-net", Count: 1}}
		as := service(task("z", nil), a)
		as.Alloc.Resources.Devices = []state.AllocDevice{
			{Vendor: "nvidia", Type: "gpu", Name: "t4", IDs: []string{"GPU-2", "GPU-1"}},
			{Vendor: "linux", Type: "vhost-net", Name: "vhost-net", IDs: []string{"/dev/vhost-net"}},
		}
		h.run(as)
		spec, _ := h.machine.Spec(taskA)
		if got, want := fmt.Sprint(spec.Devices), "[{/dev/nvidiactl rwm} {/dev/nvidia1 rwm} {/dev/nvidia0 rwm} "+
			"{/dev/vhost-net rwm}]"; got != want {
			t.Errorf("devices %s, want %s", got, want)
		}
		for name, want := range map[string]string{
			"NVIDIA_VISIBLE_DEVICES": "GPU-2,GPU-1", "DROVER_DEVICE_GPU": "GPU-2,GPU-1",
			"NOMAD_DEVICE_GPU": "GPU-2,GPU-1", "DROVER_DEVICE_VHOST_NET": "/dev/vhost-net",
		} {
			if spec.Env[name] != want {
				t.Errorf("%s is %q, want %q", name, spec.Env[name], want)
			}
		}
		other, _ := h.machine.Spec(runtime.TaskID{AllocID: allocID, Task: "z"})
		if len(other.Devices) > 0 || other.Env["NVIDIA_VISIBLE_DEVICES"] != "" {
			t.Errorf("the other task has %v", other.Devices)
		}
		devices = nil
		as.Alloc.ID = "a1b2c3d4-0000-8000-8000-00000000000b"
		h.run(as)
		rep := h.wantStatus(as.Alloc.ID, state.ClientFailed)
		if text := describe(rep); !strings.Contains(text, "device nvidia/gpu/t4 is no longer on this node") {
			t.Errorf("%s", text)
		}
	})
}

func TestMergeDevices(t *testing.T) {
	found := gpus()
	configured := []runtime.HostDevice{{
		NodeDevice: state.NodeDevice{Vendor: "acme", Type: "card", Name: "x",
			Instances: []state.DeviceInstance{{ID: "c0", Healthy: true}}},
		InstPaths: map[string][]string{"c0": {"/dev/nvidia1"}},
	}}
	var got []string
	for _, d := range runtime.MergeDevices(configured, found) {
		for _, in := range d.Instances {
			got = append(got, d.ID()+"="+in.ID)
		}
	}
	want := "[acme/card/x=c0 linux/vhost-net/vhost-net=/dev/vhost-net nvidia/gpu/t4=GPU-1]"
	if fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
	if len(found[0].Instances) != 2 {
		t.Error("MergeDevices modified its argument")
	}
	configured[0].NodeDevice = state.NodeDevice{Vendor: "nvidia", Type: "gpu", Name: "t4",
		Instances: []state.DeviceInstance{{ID: "mine", Healthy: true}}}
	if got := runtime.MergeDevices(configured, found); len(got) != 2 || got[1].Instances[0].ID != "mine" {
		t.Errorf("the configured device did not take precedence: %+v", got)
	}
}

func TestFindDevices(t *testing.T) {
	root := t.TempDir()
	if got := runtime.FindDevices(root); len(got) != 0 {
		t.Errorf("an empty machine has %+v", got)
	}
	info := func(model, uuid, minor string) string {
		return "Model: \t\t " + model + "\nIRQ:   \t\t 38\nGPU UUID: \t " + uuid +
			"\nBus Location: \t 0000:3b:00.0\nDevice Minor: \t " + minor + "\n"
	}
	writeTree(t, root, map[string]string{
		"dev/nvidia0": "", "dev/nvidia1": "", "dev/nvidiactl": "", "dev/nvidia-uvm": "", "dev/kvm": "",
		"dev/net/tun":        "",
		"dev/dri/renderD128": "", "dev/dri/renderD129": "", "dev/dri/renderD130": "", "dev/kfd": "",
		"proc/driver/nvidia/version": "NVRM version: NVIDIA UNIX x86_64 Kernel Module  " +
			"550.54.14  Thu Feb 22\nGCC version:  gcc version 12.2.0\n",
		"proc/driver/nvidia/gpus/0000:3b:00.0/information": info("Tesla T4", "GPU-aaaa", "0"),
		"proc/driver/nvidia/gpus/0000:5e:00.0/information": info("Tesla T4", "GPU-????????-????", "1"),
		"proc/driver/nvidia/gpus/0000:af:00.0/information": info("Tesla T4", "GPU-cccc", "2"), // without a device node
		"sys/class/drm/renderD128/device/vendor":           "0x8086\n",
		"sys/class/drm/renderD128/device/device":           "0x9bc8\n",
		"sys/class/drm/renderD129/device/vendor":           "0x10de\n",
		"sys/class/drm/renderD129/device/device":           "0x1eb8\n",
		"sys/class/drm/renderD130/device/vendor":           "0x1002\n",
		"sys/class/drm/renderD130/device/device":           "0x73bf\n",
	})
	var got []string
	for _, d := range runtime.FindDevices(root) {
		for _, in := range d.Instances {
			got = append(got, fmt.Sprint(d.ID(), " ", in.ID, " ", d.Paths, d.InstPaths[in.ID], d.Shared, d.Attributes,
				d.Env))
		}
	}
	want := []string{
		"amd/gpu/0x73bf /dev/dri/renderD130 [/dev/kfd] [/dev/dri/renderD130] false map[] map[]",
		"intel/gpu/0x9bc8 /dev/dri/renderD128 [] [/dev/dri/renderD128] false map[] map[]",
		"linux/kvm/kvm /dev/kvm [] [/dev/kvm] true map[] map[]",
		"linux/tun/tun /dev/net/tun [] [/dev/net/tun] true map[] map[]",
		"nvidia/gpu/Tesla T4 GPU-aaaa [/dev/nvidiactl /dev/nvidia-uvm] [/dev/nvidia0] false " +
			"map[driver_version:550.54.14 model:Tesla T4] map[NVIDIA_VISIBLE_DEVICES:{ids}]",
		"nvidia/gpu/Tesla T4 /dev/nvidia1 [/dev/nvidiactl /dev/nvidia-uvm] [/dev/nvidia1] false " +
			"map[driver_version:550.54.14 model:Tesla T4] map[NVIDIA_VISIBLE_DEVICES:{ids}]",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	n := state.Node{ID: "n", Name: "n", Datacenter: "d", NodePool: "default"}
	n.Resources.Devices = runtime.NodeDevices(runtime.FindDevices(root))
	if err := n.Validate(); err != nil {
		t.Errorf("the detected devices are invalid: %v", err)
	}
}

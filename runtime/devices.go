package runtime

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// HostDevice is a kind of device of this node, and what a task needs to use it.
type HostDevice struct {
	state.NodeDevice
	Paths     []string            // device nodes that every task with one of the instances gets: /dev/nvidiactl
	InstPaths map[string][]string // by instance: device nodes that come with it
	// for every task with one of the instances; "{ids}" stands for them, separated by commas
	Env map[string]string
}

// DeviceNode is a device of the host that a task gets at the same path.
type DeviceNode struct {
	Path        string
	Permissions string // of "r", "w" and "m"
}

// devices are what the plan gave a task: device nodes, and environment without prefixes.
func (a *alloc) devices(rec *record, task string) ([]DeviceNode, map[string]string, error) {
	if rec.Alloc == nil {
		return nil, nil, nil
	}
	held := rec.group().TaskDevices(&rec.Alloc.Resources, task)
	if len(held) == 0 {
		return nil, nil, nil
	}
	var here []HostDevice
	if a.r.cfg.Devices != nil {
		here = a.r.cfg.Devices()
	}
	var nodes []DeviceNode
	env, ids := map[string]string{}, map[string][]string{}
	for i := range held {
		d := &held[i]
		k := slices.IndexFunc(here, func(h HostDevice) bool { return h.ID() == d.ID() })
		if k < 0 {
			return nil, nil, fmt.Errorf("device %s is no longer on this node: %w", d.ID(), ErrNotRetryable)
		}
		for _, path := range here[k].pathsOf(d.IDs) {
			if node := (DeviceNode{Path: path, Permissions: "rwm"}); !slices.Contains(nodes, node) {
				nodes = append(nodes, node)
			}
		}
		ids[d.Type] = append(ids[d.Type], d.IDs...)
		for name, v := range here[k].Env {
			if v = strings.ReplaceAll(v, "{ids}", strings.Join(d.IDs, ",")); env[name] != "" && env[name] != v {
				v = env[name] + "," + v // two models of one vendor
			}
			env[name] = v
		}
	}
	for kind, list := range ids {
		for _, prefix := range envPrefixes {
			env[prefix+"DEVICE_"+strings.ToUpper(cleanName(kind))] = strings.Join(list, ",")
		}
	}
	return nodes, env, nil
}

// pathsOf are the device nodes that come with some of the instances.
func (h *HostDevice) pathsOf(ids []string) []string {
	paths := slices.Clone(h.Paths)
	for _, id := range ids {
		paths = append(paths, h.InstPaths[id]...)
	}
	return paths
}

// NodeDevices is the part of devices that the cluster knows.
func NodeDevices(devices []HostDevice) []state.NodeDevice {
	var out []state.NodeDevice
	for _, d := range devices {
		out = append(out, d.NodeDevice)
	}
	return out
}

// MergeDevices adds what was found on the machine to what its configuration names. A device node that the configuration
// mentions, and an instance of a name that is taken, are not offered a second time.
func MergeDevices(configured, found []HostDevice) []HostDevice {
	taken := map[string]bool{}
	out := slices.Clone(configured)
	for _, d := range configured {
		for _, in := range d.Instances {
			taken[in.ID] = true
		}
		for _, paths := range d.InstPaths {
			for _, p := range paths {
				taken[p] = true
			}
		}
	}
	for _, d := range found {
		d.Instances = slices.DeleteFunc(slices.Clone(d.Instances), func(in state.DeviceInstance) bool {
			return taken[in.ID] || slices.ContainsFunc(d.InstPaths[in.ID], func(p string) bool { return taken[p] })
		})
		if k := slices.IndexFunc(out, func(o HostDevice) bool { return o.ID() == d.ID() }); k >= 0 ||
			len(d.Instances) == 0 {
			continue // the configuration says what such a device is
		}
		d.InstPaths = maps.Clone(d.InstPaths)
		out = append(out, d)
	}
	slices.SortFunc(out, func(a, b HostDevice) int { return strings.Compare(a.ID(), b.ID()) })
	return out
}

// CheckDevices calls instances unhealthy whose device nodes are not there. root is "/".
func CheckDevices(root string, devices []HostDevice) []HostDevice {
	out := slices.Clone(devices)
	for i := range out {
		d := &out[i]
		d.Instances = slices.Clone(d.Instances)
		for k := range d.Instances {
			in := &d.Instances[k]
			for _, path := range d.pathsOf([]string{in.ID}) {
				if _, err := os.Stat(filepath.Join(root, path)); err != nil {
					in.Healthy = false
					in.HealthDescription = fmt.Sprintf("%s is not there", path)
				}
			}
		}
	}
	return out
}

// FindDevices looks for devices that can be told without a vendor's program: GPUs of Nvidia by their driver, other GPUs
// by the kernel's render nodes, and the device nodes that virtual machines, FUSE and tunnels need. root is "/".
func FindDevices(root string) []HostDevice {
	f := finder{root: root}
	f.nvidia()
	f.render()
	f.single("kvm", "dev/kvm")
	f.single("fuse", "dev/fuse")
	f.single("tun", "dev/net/tun")
	f.single("vhost-net", "dev/vhost-net")
	slices.SortFunc(f.found, func(a, b HostDevice) int { return strings.Compare(a.ID(), b.ID()) })
	return f.found
}

type finder struct {
	root  string
	found []HostDevice
}

func (f *finder) path(p string) string { return filepath.Join(f.root, p) }

// glob lists what matches, sorted, without the root.
func (f *finder) glob(pattern string) []string {
	files, err := filepath.Glob(f.path(pattern))
	if err != nil {
		return nil
	}
	for i := range files {
		files[i] = "/" + strings.TrimPrefix(strings.TrimPrefix(files[i], filepath.Clean(f.root)), "/")
	}
	return files
}

func (f *finder) read(p string) string {
	b, err := os.ReadFile(f.path(p))
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

// exists reports whether there is a device node; in tests a file will do.
func (f *finder) exists(p string) bool {
	fi, err := os.Stat(f.path(p))
	return err == nil && !fi.IsDir() && fi.Mode()&fs.ModeSymlink == 0
}

// add puts an instance to its kind.
func (f *finder) add(vendor, kind, name, id string, paths []string, about HostDevice) {
	in := state.DeviceInstance{ID: id, Healthy: true}
	i := slices.IndexFunc(f.found, func(d HostDevice) bool {
		return d.Vendor == vendor && d.Type == kind &&
			d.Name == name
	})
	if i < 0 {
		about.Vendor = vendor
		about.Type = kind
		about.Name = name
		about.InstPaths = map[string][]string{}
		f.found = append(f.found, about)
		i = len(f.found) - 1
	}
	f.found[i].Instances = append(f.found[i].Instances, in)
	f.found[i].InstPaths[id] = paths
}

// single adds a device node that any number of tasks may use at a time.
func (f *finder) single(kind, path string) {
	if f.exists(path) {
		f.add("linux", kind, kind, "/"+path, []string{"/" + path},
			HostDevice{NodeDevice: state.NodeDevice{Shared: true}})
	}
}

// nvidia reads what Nvidia's kernel driver says of its GPUs.
func (f *finder) nvidia() {
	var common []string
	for _, p := range []string{"dev/nvidiactl", "dev/nvidia-uvm", "dev/nvidia-uvm-tools", "dev/nvidia-modeset"} {
		if f.exists(p) {
			common = append(common, "/"+p)
		}
	}
	for _, info := range f.glob("proc/driver/nvidia/gpus/*/information") {
		fields := map[string]string{}
		for line := range strings.Lines(f.read(info)) {
			name, v, _ := strings.Cut(line, ":")
			fields[strings.TrimSpace(name)] = strings.TrimSpace(v)
		}
		node := "/dev/nvidia" + fields["Device Minor"]
		if fields["Device Minor"] == "" || !f.exists(node) {
			continue
		}
		id := fields["GPU UUID"]
		if id == "" || strings.Contains(id, "?") { // not known before the first use
			id = node
		}
		f.add("nvidia", "gpu", deviceName(fields["Model"]), id, []string{node}, HostDevice{
			Paths: common, Env: map[string]string{"NVIDIA_VISIBLE_DEVICES": "{ids}"},
			NodeDevice: state.NodeDevice{Attributes: attributesOf(map[string]string{
				"model": fields["Model"], "driver_version": f.nvidiaVersion(),
			})},
		})
	}
}

// nvidiaVersion is the third last word of "NVRM version: NVIDIA UNIX x86_64 Kernel Module  550.54.14  Thu …": the first
// with dots.
func (f *finder) nvidiaVersion() string {
	for _, word := range strings.Fields(f.read("proc/driver/nvidia/version")) {
		if strings.Count(word, ".") >= 1 && strings.Trim(word, "0123456789.") == "" {
			return word
		}
	}
	return ""
}

// render finds the GPUs whose drivers are the kernel's own.
func (f *finder) render() {
	for _, node := range f.glob("dev/dri/renderD*") {
		about := "sys/class/drm/" + filepath.Base(node) + "/device/"
		vendor := f.read(about + "vendor")
		model := f.read(about + "device")
		switch vendor {
		case "0x10de":
			continue // see nvidia; the kernel's own driver for these is of no use for computing
		case "0x8086":
			vendor = "intel"
		case "0x1002":
			vendor = "amd"
		case "":
			vendor = "unknown"
		default:
			vendor = "pci-" + vendor
		}
		var common []string
		if vendor == "amd" && f.exists("dev/kfd") {
			common = []string{"/dev/kfd"}
		}
		f.add(vendor, "gpu", deviceName(model), node, []string{node}, HostDevice{Paths: common})
	}
}

// deviceName makes a name that a job file can write.
func deviceName(s string) string {
	s = strings.Map(func(r rune) rune {
		if r == '/' || r < ' ' || r == 0x7f {
			return '-'
		}
		return r
	}, s)
	if s == "" {
		return "unknown"
	}
	return s[:min(len(s), 128)]
}

func attributesOf(m map[string]string) map[string]string {
	for k, v := range m {
		if v == "" {
			delete(m, k)
		}
	}
	return m
}

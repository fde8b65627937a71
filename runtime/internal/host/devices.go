package host

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// KernelVendor is the vendor of the kernel's own devices, such as /dev/fuse.
const KernelVendor = "linux"

// Device is a device model and its instances. It converts to runtime.HostDevice, which documents the fields.
type Device struct {
	state.NodeDevice
	Paths     []string
	InstPaths map[string][]string
	Env       map[string]string
}

// FindDevices returns the devices that can be detected from the files below root, sorted by ID.
func FindDevices(root string) []Device {
	f := finder{root: root}
	f.findNvidia()
	f.findRenderNodes()
	f.findShared("kvm", "dev/kvm")
	f.findShared("fuse", "dev/fuse")
	f.findShared("tun", "dev/net/tun")
	f.findShared("vhost-net", "dev/vhost-net")
	slices.SortFunc(f.found, func(a, b Device) int { return strings.Compare(a.ID(), b.ID()) })
	return f.found
}

type finder struct {
	root  string
	found []Device
}

func (f *finder) path(p string) string { return filepath.Join(f.root, p) }

// glob returns the sorted matches of pattern, with the root removed.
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

// exists reports whether a device node exists. It also accepts regular files, for tests.
func (f *finder) exists(p string) bool {
	fi, err := os.Stat(f.path(p))
	return err == nil && !fi.IsDir() && fi.Mode()&fs.ModeSymlink == 0
}

// add adds an instance to its device model, creating the model from template if necessary.
func (f *finder) add(vendor, kind, name, id string, paths []string, template Device) {
	in := state.DeviceInstance{ID: id, Healthy: true}
	i := slices.IndexFunc(f.found, func(d Device) bool {
		return d.Vendor == vendor && d.Type == kind &&
			d.Name == name
	})
	if i < 0 {
		template.Vendor = vendor
		template.Type = kind
		template.Name = name
		template.InstPaths = map[string][]string{}
		f.found = append(f.found, template)
		i = len(f.found) - 1
	}
	f.found[i].Instances = append(f.found[i].Instances, in)
	f.found[i].InstPaths[id] = paths
}

// findShared adds a device node that any number of tasks can use concurrently, if it exists.
func (f *finder) findShared(kind, path string) {
	if f.exists(path) {
		f.add(KernelVendor, kind, kind, "/"+path, []string{"/" + path},
			Device{NodeDevice: state.NodeDevice{Shared: true}})
	}
}

// findNvidia adds the GPUs that Nvidia's kernel driver lists.
func (f *finder) findNvidia() {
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
		if id == "" || strings.Contains(id, "?") { // the UUID is unknown until the GPU is first used
			id = node
		}
		f.add("nvidia", "gpu", deviceName(fields["Model"]), id, []string{node}, Device{
			Paths: common, Env: map[string]string{"NVIDIA_VISIBLE_DEVICES": "{ids}"},
			NodeDevice: state.NodeDevice{Attributes: dropEmpty(map[string]string{
				"model": fields["Model"], "driver_version": f.nvidiaVersion(),
			})},
		})
	}
}

// nvidiaVersion returns the first dotted number in "NVRM version: NVIDIA UNIX x86_64 Kernel Module 550.54.14 Thu …".
func (f *finder) nvidiaVersion() string {
	for _, word := range strings.Fields(f.read("proc/driver/nvidia/version")) {
		if strings.Count(word, ".") >= 1 && strings.Trim(word, "0123456789.") == "" {
			return word
		}
	}
	return ""
}

// findRenderNodes adds the GPUs that use in-kernel drivers.
func (f *finder) findRenderNodes() {
	for _, node := range f.glob("dev/dri/renderD*") {
		sysDir := "sys/class/drm/" + filepath.Base(node) + "/device/"
		vendor := f.read(sysDir + "vendor")
		model := f.read(sysDir + "device")
		switch vendor {
		case "0x10de":
			continue // handled by findNvidia; the in-kernel driver cannot run compute workloads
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
		f.add(vendor, "gpu", deviceName(model), node, []string{node}, Device{Paths: common})
	}
}

// deviceName converts a model name to a name that is valid in a job file.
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

func dropEmpty(m map[string]string) map[string]string {
	for k, v := range m {
		if v == "" {
			delete(m, k)
		}
	}
	return m
}

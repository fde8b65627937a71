package hostcdi

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"tags.cncf.io/container-device-interface/pkg/cdi"
	cdispec "tags.cncf.io/container-device-interface/specs-go"

	"github.com/drover-io/drover/runtime"
)

// Resolve returns the edits for a task's devices from the files in dirs, where nil means /etc/cdi and /var/run/cdi. A
// device that no file describes needs no edits.
func Resolve(dirs []string, task runtime.TaskSpec, warn func(string)) (*Edits, error) {
	edits := &Edits{taskEnv: task.Env}
	if len(task.DeviceInstances) == 0 {
		return edits, nil
	}
	cache, err := cdi.NewCache(cdi.WithSpecDirs(dirs...), cdi.WithAutoRefresh(false))
	if err != nil {
		return nil, fmt.Errorf("read the node's CDI files: %w", err)
	}

	r := resolver{cache: cache, task: task}
	var warning string
	for _, in := range task.DeviceInstances {
		if !in.Assigned {
			continue
		}

		entry, err := r.find(in)
		switch {
		case err != nil:
		case entry != nil:
			err = edits.add(entry)
		default:
			var text string
			text, err = r.explainMissing(in)
			warning = cmp.Or(warning, text)
		}
		if err != nil {
			return nil, fmt.Errorf("device %s: %w; %s", in.ID, err, remedy(in))
		}
	}

	if warning != "" {
		warn(warning)
	}
	return edits, nil
}

type resolver struct {
	cache *cdi.Cache
	task  runtime.TaskSpec
}

// find returns the entry that describes an instance, or nil. Names are tried first. Device nodes are the fallback,
// because files often number their entries in an order that only the vendor's tools know.
func (r resolver) find(in runtime.DeviceInstance) (*cdi.Device, error) {
	var byNodes, ofOtherVendors []*cdi.Device
	for _, name := range r.cache.ListDevices() {
		entry := r.cache.GetDevice(name)
		nodes := hostPaths(entry.ContainerEdits)
		hasOwnNodes := len(in.Paths) > 0 && containsAll(nodes, in.Paths)
		ofVendor := isVendor(entry.GetSpec().GetVendor(), in.Vendor)

		switch {
		case entry.Name == "all": // it may include devices that the node does not offer
		case ofVendor && entry.GetSpec().GetClass() == in.Type && entry.Name == in.ID:
			if len(in.Paths) > 0 && len(nodes) > 0 && !hasOwnNodes {
				return nil, fmt.Errorf("%s does not list %s", describe(entry), strings.Join(in.Paths, " and "))
			}
			return entry, r.checkExclusive(entry)
		case hasOwnNodes && ofVendor:
			byNodes = append(byNodes, entry)
		case hasOwnNodes && containsAll(r.givenPaths(), nodes):
			ofOtherVendors = append(ofOtherVendors, entry)
		}
	}
	return r.choose(byNodes, ofOtherVendors)
}

// choose returns the best of the entries that list an instance's device nodes, or nil.
func (r resolver) choose(entries, ofOtherVendors []*cdi.Device) (*cdi.Device, error) {
	if len(entries) == 0 {
		entries = ofOtherVendors
	}
	if len(entries) == 0 {
		return nil, nil
	}

	// Larger entries describe groups of devices, or a partition of this one.
	entry := slices.MinFunc(entries, func(a, b *cdi.Device) int {
		return cmp.Or(cmp.Compare(len(a.ContainerEdits.DeviceNodes), len(b.ContainerEdits.DeviceNodes)),
			cmp.Compare(b.GetSpec().GetPriority(), a.GetSpec().GetPriority()))
	})
	return entry, r.checkExclusive(entry)
}

// checkExclusive returns an error if an entry would give the task a device that is not assigned to it.
func (r resolver) checkExclusive(entry *cdi.Device) error {
	nodes := append(hostPaths(entry.ContainerEdits), hostPaths(entry.GetSpec().ContainerEdits)...)
	for _, other := range r.task.DeviceInstances {
		for _, path := range other.Paths {
			if slices.Contains(nodes, path) && !slices.Contains(r.givenPaths(), path) {
				return fmt.Errorf("%s includes %s, which is not assigned to this task", describe(entry), path)
			}
		}
	}
	return nil
}

// givenPaths returns the device nodes that the task gets in any case.
func (r resolver) givenPaths() (paths []string) {
	for _, node := range r.task.Devices {
		paths = append(paths, node.Path)
	}
	return paths
}

// explainMissing handles an instance that has no entry. An invalid file is an error only if it mentions the instance's
// vendor, so that it cannot stop the tasks of other devices.
func (r resolver) explainMissing(in runtime.DeviceInstance) (warning string, err error) {
	invalid := r.cache.GetErrors()
	for _, path := range slices.Sorted(maps.Keys(invalid)) {
		reason := strings.Join(strings.Fields(errors.Join(invalid[path]...).Error()), " ")
		text, _ := os.ReadFile(path) // otherwise its name decides
		if strings.Contains(strings.ToLower(filepath.Base(path)+" "+string(text)), strings.ToLower(in.Vendor)) {
			return "", fmt.Errorf("the CDI file %s is invalid (%.300s)", path, reason)
		}
		warning = fmt.Sprintf("the node's CDI file %s is invalid and was ignored (%.300s)", path, reason)
	}

	// The libraries for other vendors' GPUs are normally part of the image.
	if isNvidiaGPU(in) {
		return "no CDI file describes the task's GPU, so the container lacks the libraries of the node's driver; " +
			"install the NVIDIA Container Toolkit on the node, run `" + generateCommand + "` and restart the task", nil
	}
	return warning, nil
}

const generateCommand = "nvidia-ctk cdi generate --output=/etc/cdi/nvidia.yaml"

func remedy(in runtime.DeviceInstance) string {
	if isNvidiaGPU(in) {
		return "on the node, replace that file with the output of `nvidia-ctk cdi generate`"
	}
	return "correct or remove that file on the node"
}

func isNvidiaGPU(in runtime.DeviceInstance) bool { return in.Vendor == "nvidia" && in.Type == "gpu" }

// isVendor reports whether the vendor of a CDI file, such as "nvidia.com", is that of a device, such as "nvidia".
func isVendor(domain, vendor string) bool {
	return strings.HasPrefix(strings.ToLower(domain)+".", strings.ToLower(vendor)+".")
}

func describe(entry *cdi.Device) string {
	return fmt.Sprintf("%s in the CDI file %s", entry.GetQualifiedName(), entry.GetSpec().GetPath())
}

func hostPaths(edits cdispec.ContainerEdits) (paths []string) {
	for _, node := range edits.DeviceNodes {
		paths = append(paths, cmp.Or(node.HostPath, node.Path))
	}
	return paths
}

func containsAll(list, wanted []string) bool {
	return !slices.ContainsFunc(wanted, func(path string) bool { return !slices.Contains(list, path) })
}

package runtime

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/drover-io/drover/runtime/internal/host"
	"github.com/drover-io/drover/state"
)

// HostDevice describes a device model on this node and what a task needs to use it.
type HostDevice struct {
	state.NodeDevice
	Paths     []string            // device nodes that all instances require, such as /dev/nvidiactl
	InstPaths map[string][]string // device nodes by instance ID
	// Env is set for every task that has an instance. "{ids}" expands to the comma-separated instance IDs.
	Env map[string]string
}

// DeviceNode is a host device that is exposed to a task at the same path.
type DeviceNode struct {
	Path        string
	Permissions string // any of "r", "w" and "m"
}

// DeviceInstance is one of the node's devices, for which the vendor may have installed a CDI file.
type DeviceInstance struct {
	Vendor, Type, ID string
	Paths            []string // the device nodes of this instance, without those that all instances require
	Assigned         bool     // to the task
}

// deviceInstances returns the TaskSpec.DeviceInstances of a task.
func (a *alloc) deviceInstances(rec *record, task string) (all []DeviceInstance) {
	if rec.Alloc == nil || a.r.cfg.Devices == nil {
		return nil
	}
	assigned := map[[2]string]bool{}
	for _, d := range rec.group().TaskDevices(&rec.Alloc.Resources, task) {
		for _, id := range d.IDs {
			if d.Vendor != host.KernelVendor {
				assigned[[2]string{d.ID(), id}] = true
			}
		}
	}
	if len(assigned) == 0 {
		return nil
	}

	for _, d := range a.r.cfg.Devices() {
		for _, in := range d.Instances {
			if d.Vendor != host.KernelVendor {
				all = append(all, DeviceInstance{Vendor: d.Vendor, Type: d.Type, ID: in.ID, Paths: d.InstPaths[in.ID],
					Assigned: assigned[[2]string{d.ID(), in.ID}]})
			}
		}
	}
	return all
}

// devices returns the device nodes and environment variables for the devices that were allocated to a task.
func (a *alloc) devices(rec *record, task string) ([]DeviceNode, map[string]string, error) {
	if rec.Alloc == nil {
		return nil, nil, nil
	}
	allocated := rec.group().TaskDevices(&rec.Alloc.Resources, task)
	if len(allocated) == 0 {
		return nil, nil, nil
	}
	var available []HostDevice
	if a.r.cfg.Devices != nil {
		available = a.r.cfg.Devices()
	}
	var nodes []DeviceNode
	env, ids := map[string]string{}, map[string][]string{}
	for i := range allocated {
		d := &allocated[i]
		k := slices.IndexFunc(available, func(h HostDevice) bool { return h.ID() == d.ID() })
		if k < 0 {
			return nil, nil, fmt.Errorf("device %s is no longer on this node: %w", d.ID(), ErrNotRetryable)
		}
		for _, path := range available[k].pathsOf(d.IDs) {
			if node := (DeviceNode{Path: path, Permissions: "rwm"}); !slices.Contains(nodes, node) {
				nodes = append(nodes, node)
			}
		}
		ids[d.Type] = append(ids[d.Type], d.IDs...)
		for name, v := range available[k].Env {
			if v = strings.ReplaceAll(v, "{ids}", strings.Join(d.IDs, ",")); env[name] != "" && env[name] != v {
				v = env[name] + "," + v // two models of one vendor
			}
			env[name] = v
		}
	}
	for kind, list := range ids {
		for _, prefix := range envPrefixes {
			env[prefix+"DEVICE_"+strings.ToUpper(state.EnvName(kind))] = strings.Join(list, ",")
		}
	}
	return nodes, env, nil
}

// pathsOf returns the device nodes that the given instances require.
func (h *HostDevice) pathsOf(ids []string) []string {
	paths := slices.Clone(h.Paths)
	for _, id := range ids {
		paths = append(paths, h.InstPaths[id]...)
	}
	return paths
}

// NodeDevices returns the parts of devices that are reported to the cluster.
func NodeDevices(devices []HostDevice) []state.NodeDevice {
	var out []state.NodeDevice
	for _, d := range devices {
		out = append(out, d.NodeDevice)
	}
	return out
}

// MergeDevices adds the detected devices to the configured ones. It skips detected instances whose ID or device node is
// already configured.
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
			continue // a configured model takes precedence
		}
		d.InstPaths = maps.Clone(d.InstPaths)
		out = append(out, d)
	}
	slices.SortFunc(out, func(a, b HostDevice) int { return strings.Compare(a.ID(), b.ID()) })
	return out
}

// CheckDevices returns a copy of devices in which instances with a missing device node are unhealthy. root is normally
// "/".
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
					in.HealthDescription = fmt.Sprintf("%s does not exist", path)
				}
			}
		}
	}
	return out
}

// FindDevices detects the devices that need no vendor tool: Nvidia GPUs through their kernel driver, other GPUs through
// their render nodes, and the device nodes for KVM, FUSE, TUN and vhost-net. root is normally "/".
func FindDevices(root string) []HostDevice {
	var devices []HostDevice
	for _, d := range host.FindDevices(root) {
		devices = append(devices, HostDevice(d))
	}
	return devices
}

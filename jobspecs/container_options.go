package jobspecs

import (
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/drover-io/drover/state"
)

// driverConfig is the config block of a task.
type driverConfig struct {
	attr
	options map[string]any
}

func containerConfigOf(t *node) (driverConfig, bool) {
	a := t.attrs["config"]
	options, ok := a.value.(map[string]any)
	return driverConfig{a, options}, ok && state.CanonicalDriver(t.str("driver")) == "containerd"
}

// rangeOf returns the source range of an option, or that of the block.
func (cfg driverConfig) rangeOf(key string) hcl.Range {
	if at, ok := cfg.keys[key]; ok {
		return at
	}
	return cfg.at
}

// add appends an entry to an option that is a list. It leaves a value of another type for the driver to reject.
func (cfg driverConfig) add(key string, entry any) {
	if list, ok := cfg.options[key].([]any); ok || cfg.options[key] == nil {
		cfg.options[key] = append(list, entry)
	}
}

// containerOptions rewrites options of Nomad's Docker and Podman drivers to the equivalent options of the containerd
// driver. This happens here and not on the node, because the servers read mounts, devices and network modes to enforce
// the limits of namespaces.
func (c *collector) containerOptions(g *node) {
	for _, t := range g.all("task") {
		cfg, ok := containerConfigOf(t)
		if !ok {
			continue
		}
		for key, defaults := range map[string][]any{
			"runtime": {"runc", "crun", "io.containerd.runc.v2"}, "volume_driver": {"local"}, "userns": {"host"},
		} {
			if name, ok := cfg.options[key].(string); ok && slices.Contains(defaults, any(name)) {
				delete(cfg.options, key)
			}
		}
		if cfg.options["runtime"] == "nvidia" {
			c.warnf(cfg.rangeOf("runtime"), `runtime "nvidia" is ignored: request a GPU with resources { device `+
				`"nvidia/gpu" {} }`)
			delete(cfg.options, "runtime")
		}
		cfg.podmanOptions()
		cfg.podmanTmpfs()
		cfg.bindVolumes()
		c.namedNetwork(cfg)
		cfg.networkForSysctl(g)
	}
	for _, t := range g.all("task") {
		if cfg, ok := containerConfigOf(t); ok {
			cfg.sharedNetwork(g)
			cfg.hostGateway()
		}
	}
}

// podmanOptions converts the options that Podman names or writes differently.
func (cfg driverConfig) podmanOptions() {
	if dir, ok := cfg.options["working_dir"]; ok && cfg.options["work_dir"] == nil {
		cfg.options["work_dir"] = dir
		delete(cfg.options, "working_dir")
	}
	if profile, ok := cfg.options["apparmor_profile"].(string); ok {
		if profile != "" {
			cfg.add("security_opt", "apparmor="+profile)
		}
		delete(cfg.options, "apparmor_profile")
	}
	devices, _ := cfg.options["devices"].([]any)
	for i, d := range devices {
		text, ok := d.(string) // host[:container][:permissions]
		if !ok {
			continue
		}
		parts := strings.SplitN(text, ":", 3)
		device := map[string]any{"host_path": parts[0]}
		for _, part := range parts[1:] {
			if strings.HasPrefix(part, "/") {
				device["container_path"] = part
			} else {
				device["cgroup_permissions"] = part
			}
		}
		devices[i] = device
	}
}

// podmanTmpfs converts tmpfs = ["/run:size=64m"] to mounts.
func (cfg driverConfig) podmanTmpfs() {
	list, ok := cfg.options["tmpfs"].([]any)
	if !ok || slices.ContainsFunc(list, func(e any) bool { _, isText := e.(string); return !isText }) {
		return
	}
	delete(cfg.options, "tmpfs")
	for _, entry := range list {
		target, flags, _ := strings.Cut(entry.(string), ":")
		options := map[string]any{}
		mount := map[string]any{"type": "tmpfs", "target": target, "tmpfs_options": options}
		for flag := range strings.SplitSeq(flags, ",") {
			switch name, value, _ := strings.Cut(flag, "="); name {
			case "size":
				options["size"] = value
			case "mode":
				options["mode"] = "0" + value
			case "ro":
				mount["readonly"] = true
			}
		}
		cfg.add("mounts", mount)
	}
}

// blockOf returns the attributes of a nested block, which HCL wraps in a list, or nil.
func blockOf(v any) map[string]any {
	if list, ok := v.([]any); ok && len(list) == 1 {
		v = list[0]
	}
	m, _ := v.(map[string]any)
	return m
}

// bindVolumes converts volumes of Docker's local driver with the option o = "bind" to the bind mounts that they are.
func (cfg driverConfig) bindVolumes() {
	for _, key := range []string{"mount", "mounts"} {
		list, _ := cfg.options[key].([]any)
		for _, entry := range list {
			mount := blockOf(entry)
			driver := blockOf(blockOf(mount["volume_options"])["driver_config"])
			options := blockOf(driver["options"])
			device, _ := options["device"].(string)
			flags, _ := options["o"].(string)
			if name := driver["name"]; name != nil && name != "local" || !strings.HasPrefix(device, "/") ||
				!slices.Contains(strings.Split(flags, ","), "bind") {
				continue
			}
			mount["type"], mount["source"] = "bind", device
			if slices.Contains(strings.Split(flags, ","), "ro") {
				mount["readonly"] = true
			}
			delete(mount, "volume_options")
		}
	}
}

// sharedNetwork converts a network_mode that names another task of the group.
func (cfg driverConfig) sharedNetwork(g *node) {
	const key = "network_mode"
	mode, _ := cfg.options[key].(string)
	if other, ok := networkOwner(mode, g); ok {
		if shared := other.options[key]; shared != state.NetworkHost && shared != state.NetworkNone {
			other.options[key] = state.NetworkBridge
		}
		cfg.options[key] = other.options[key]
	}
}

// namedNetwork converts a network_mode that names a Docker network.
func (c *collector) namedNetwork(cfg driverConfig) {
	const key = "network_mode"
	mode, _ := cfg.options[key].(string)
	switch kind, _, _ := strings.Cut(mode, ":"); kind {
	case "", "default", state.NetworkHost, state.NetworkBridge, state.NetworkNone, "container", "task", "ns":
	case "slirp4netns", "pasta", "private": // Podman's private networks
		cfg.options[key] = state.NetworkBridge
	default:
		if !strings.Contains(mode, "${") {
			c.warnf(cfg.rangeOf(key), "network_mode %q is treated as \"bridge\": Drover has no Docker networks, "+
				"so the task gets an address in the cluster's pod network; reach other containers by their service "+
				"names", mode)
			cfg.options[key] = state.NetworkBridge
		}
	}
}

// networkForSysctl gives a container with network sysctls its own network in a host-mode group, as Docker does.
func (cfg driverConfig) networkForSysctl(g *node) {
	n := g.child("network")
	if n == nil || n.str("mode") != state.NetworkHost || cfg.options["network_mode"] != nil {
		return
	}
	for name := range blockOf(cfg.options["sysctl"]) {
		if strings.HasPrefix(name, "net.") {
			cfg.options["network_mode"] = state.NetworkBridge
		}
	}
}

// networkOwner returns the config of the group's task whose network a network_mode joins: "task:NAME" in Podman, or in
// Docker "container:" and the name that Nomad gives the task's container.
func networkOwner(mode string, g *node) (driverConfig, bool) {
	for _, t := range g.all("task") {
		if mode == "task:"+t.label || mode == "container:"+t.label+"-${NOMAD_ALLOC_ID}" {
			return containerConfigOf(t)
		}
	}
	return driverConfig{}, false
}

// hostGateway replaces host-gateway in extra_hosts with the node's address, unless the task uses the node's network.
func (cfg driverConfig) hostGateway() {
	hosts, _ := cfg.options["extra_hosts"].([]any)
	for i, entry := range hosts {
		text, _ := entry.(string)
		name, ok := strings.CutSuffix(text, ":host-gateway")
		if ok && cfg.options["network_mode"] != state.NetworkHost {
			hosts[i] = name + ":${attr.unique.network.ip-address}"
		}
	}
}

package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/zclconf/go-cty/cty"

	"github.com/drover-io/drover/state"
)

// translate adds one of Nomad's settings to the converted file, or drops it.
func (c *converter) translate(s nomadSetting) {
	key := s.key()
	under := func(blocks ...string) bool {
		return len(s.path) > len(blocks) && slices.Equal(s.path[:len(blocks)], blocks)
	}
	switch {
	case s.value.IsNull():
		c.drop(s, "the block is empty")
	case under("plugin"):
		c.plugin(s)
	case under("client", "options"):
		c.option(s, strings.Join(s.path[2:], "."))
	case under("client", "meta"):
		c.setMember(s, "client.meta", "", strings.Join(s.path[2:], "."))
	case under("client", "host_volume"):
		c.blockAttribute(s, "path", "read_only")
	case under("client", "host_network"):
		c.blockAttribute(s, "cidr", "interface")
	case key == "data_dir":
		c.set(s, key, cty.StringVal(convertedDataDir))
		c.change(s, "changed to "+convertedDataDir+", because Drover must not use Nomad's directory")
	case key == "client.servers", strings.HasSuffix(key, ".retry_join"), strings.HasSuffix(key, ".start_join"):
		c.joinAddresses(s)
	case key == "telemetry.publish_allocation_metrics", key == "telemetry.publish_node_metrics",
		key == "telemetry.prometheus_metrics":
		c.metrics(s)
	default:
		c.plain(s, key)
	}
}

// plain converts a setting whose key stays the same. In Nomad, a later file cannot turn a restriction off again.
func (c *converter) plain(s nomadSetting, key string) {
	switch {
	case key == "acl.enabled", key == "tls.http", key == "tls.rpc":
		c.secured = c.secured || s.isTrue()
	case key == "client.disable_remote_exec":
		if s.isTrue() {
			c.set(s, key, cty.True)
			c.gain(s.at, key, "alloc-exec still lets users copy files to tasks and forward ports")
		}
		return
	case key == "ui.enabled" && !s.isTrue():
		c.gain(s.at, key, "the agent serves the web UI")
	case key == "tls.verify_https_client" && s.isTrue():
		c.gain(s.at, key, "the API accepts connections without a client certificate; requests need a token")
	}
	c.copy(s, key)
}

// copy keeps a setting under the given key, if Drover has that key and it means the same.
func (c *converter) copy(s nomadSetting, key string) {
	isAddress := key == "bind_addr" || s.path[0] == "addresses" || s.path[0] == "advertise"
	if reason := dropReason(key); reason != "" {
		c.drop(s, reason)
	} else if isAddress && s.value.Type() == cty.String && strings.Contains(s.value.AsString(), "{{") {
		c.drop(s, "address templates are not supported; set an IP address, or the agent listens on all addresses "+
			"and advertises the private one of the default route")
	} else {
		c.set(s, key, s.value)
	}
}

// dropReason explains why a key is not converted. It returns "" for a key that is.
func dropReason(key string) string {
	const leave = "in Drover it would remove the node from its cluster whenever the agent is stopped"
	within := func(path string) bool { return key == path || strings.HasPrefix(key, path+".") }
	for _, special := range [][2]string{
		{"tls", "the cluster issues its own certificates, and users authenticate with tokens"},
		{"acl.enabled", "a secure cluster always enforces ACLs"},
		{"server.encrypt", "a secure cluster creates and rotates its own gossip key"},
		{"leave_on_interrupt", leave}, {"leave_on_terminate", leave},
		{"consul", "Drover has its own service catalog, and agents find each other without Consul"},
		{"vault", "tasks get no Vault token; copy secrets with `drover var import`"},
	} {
		if within(special[0]) {
			return special[1]
		}
	}
	if slices.ContainsFunc(Keys(), func(k Key) bool { return k.Path == key }) {
		return ""
	}
	for _, k := range nomadOnlyKeys() {
		if within(k.path) && k.reason != "remove it" {
			return strings.NewReplacer("; remove it", "", "; remove the block", "", " or remove the key", "").
				Replace(k.reason)
		}
	}
	return "Drover has no such setting"
}

// blockAttribute converts an attribute of a labeled block in the client block.
func (c *converter) blockAttribute(s nomadSetting, known ...string) {
	if len(s.path) != 4 || s.path[2] == "" || !slices.Contains(known, s.path[3]) {
		c.drop(s, fmt.Sprintf("a %s block has a name and only %s", s.path[1], strings.Join(known, " and ")))
		return
	}
	c.setMember(s, "client."+s.path[1], s.path[2], s.path[3])
}

// joinAddresses converts a list of servers. As in Nomad, the lists of several files add up, and those of a client name
// RPC ports.
func (c *converter) joinAddresses(s nomadSetting) {
	key := map[string]string{"client": "client.servers", "server": "server.retry_join"}[s.path[0]]
	if key == "" || len(s.words()) == 0 {
		c.drop(s, "it names no servers of this cluster")
		return
	}
	var usable []string
	for _, addr := range s.words() {
		if _, err := JoinAddr(addr, Default().Ports.RPC); err == nil {
			usable = append(usable, addr)
		} else if strings.Contains(addr, "=") { // it may contain credentials
			c.drop(s, "cloud auto-join is not supported; list the servers' addresses in "+key)
		} else {
			c.drop(s, fmt.Sprintf("%q: %v", addr, err))
		}
	}
	c.extend(s, key, usable...)
	if len(usable) > 0 {
		c.change(s, "kept as "+key+"; it must name machines on which Drover's servers run")
	}
}

// metrics converts the settings that make Nomad publish the metrics that dashboards use.
func (c *converter) metrics(s nomadSetting) {
	if s.key() == "telemetry.prometheus_metrics" {
		c.set(s, s.key(), s.value)
	} else if !s.isTrue() {
		c.drop(s, "all metrics are served at /v1/metrics")
	}
	if s.isTrue() {
		c.set(s, "telemetry.nomad_metrics", cty.True)
		c.change(s, "sets nomad_metrics, which adds the names and labels of Nomad's metrics")
	}
}

// plugin converts a setting of a plugin block.
func (c *converter) plugin(s nomadSetting) {
	name := strings.TrimPrefix(s.path[1], "nomad-driver-")
	configures := len(s.path) > 3 && s.path[2] == "config"
	if configures {
		c.pluginFiles[name] = s.file
	}

	switch {
	case configures && (name == "docker" || name == "podman"):
		c.copy(s, "drivers.containerd."+strings.Join(s.path[3:], "."))
	case s.key() == pluginRawExec:
		c.deferred[pluginRawExec] = s
	case driverFor(name) != "":
		c.drop(s, "Drover's driver has no such setting")
	default:
		c.drop(s, "Drover has no plugins; its drivers run containers and native processes")
	}
}

// driverFor returns the driver that runs the tasks of one of Nomad's drivers, or "".
func driverFor(name string) string {
	if name = state.CanonicalDriver(name); name == "containerd" || name == "exec" {
		return name
	}
	return map[string]string{"java": "exec"}[name]
}

// option converts an element of client.options, the older way to configure drivers.
func (c *converter) option(s nomadSetting, name string) {
	const prefix = "drivers.containerd."
	switches := map[string]string{"docker.privileged.enabled": "allow_privileged",
		"docker.volumes.enabled": "volumes.enabled", "docker.cleanup.image": "gc.image"}
	texts := map[string]string{"docker.auth.config": "auth.config", "docker.auth.helper": "auth.helper",
		"docker.cleanup.image.delay": "gc.image_delay"}
	switch name = strings.NewReplacer("whitelist", "allowlist", "blacklist", "denylist").Replace(name); {
	case switches[name] != "":
		c.set(s, prefix+switches[name], cty.BoolVal(s.isTrue()))
	case texts[name] != "":
		c.set(s, prefix+texts[name], s.value)
	case name == "docker.caps.allowlist":
		c.set(s, prefix+"allow_caps", listOf(s.words()))
	default:
		c.restrictingOption(s, name)
	}
}

// restrictingOption converts an option that limits drivers, users or the environment.
func (c *converter) restrictingOption(s nomadSetting, name string) {
	listed := func(names ...string) string {
		absent := func(name string) bool { return !slices.Contains(s.words(), name) }
		return strings.Join(slices.DeleteFunc(names, absent), ", ")
	}

	switch name {
	case optionAllowedDrivers, optionDeniedDrivers:
		c.deferred[name] = s
		c.change(s, "converted to the drivers block: containerd runs docker and podman tasks, and exec runs exec, "+
			"raw_exec and java tasks")
	case optionRawExec, optionDeniedUsers:
		c.deferred[name] = s
	case optionCheckedDrivers:
		c.deferred[name] = s
		if drivers := listed("docker", "podman", "raw_exec"); drivers != "" {
			c.gain(s.at, s.key(), "user.denylist does not apply to "+drivers+", whose tasks can run as any user")
		}
	case "env.denylist":
		c.drop(s, "tasks inherit only PATH, LANG and TZ from the agent")
		if inherited := listed("PATH", "LANG", "TZ"); inherited != "" {
			c.gain(s.at, s.key(), "exec and raw_exec tasks inherit "+inherited)
		}
	default:
		c.drop(s, "Drover has no such option")
	}
}

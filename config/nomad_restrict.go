package config

import (
	"cmp"
	"slices"
	"strings"

	"github.com/zclconf/go-cty/cty"
)

// add sets a key that Nomad's files do not have.
func (c *converter) add(key string, v cty.Value, reason string) {
	c.set(nomadSetting{}, key, v)
	c.Changed = append(c.Changed, ConversionNote{Key: key, Reason: reason})
}

// gain reports something that the converted agent allows and Nomad did not.
func (c *converter) gain(at, key, what string) {
	c.Gained = append(c.Gained, ConversionNote{at, key, what})
}

// keepRestrictions writes out what Nomad forbids by default, and reports what cannot be forbidden.
func (c *converter) keepRestrictions(cfg Config) {
	if !cfg.Server.Enabled && !cfg.ServerDisabled() {
		c.add("server.enabled", cty.False, "added, so that `drover join` does not make this client a server")
	}
	if !cfg.Client.Enabled && !cfg.ClientDisabled() {
		c.add("client.enabled", cty.False, "added, so that this server runs no tasks, as in Nomad")
	}

	containers, processes := false, false
	if cfg.Client.Enabled {
		containers, processes = c.selectDrivers()
		c.gain("", "ingress", "jobs can receive requests on this node's ports 80 and 443 without reserving them")
	}
	if containers {
		c.reportContainerGains(cfg.Drivers.Containers)
	}
	if processes {
		c.restrictExec()
	} else {
		for _, name := range []string{optionRawExec, pluginRawExec, optionDeniedUsers} {
			if s, written := c.deferred[name]; written {
				c.drop(s, "this agent runs no exec or raw_exec tasks")
			}
		}
	}

	for _, n := range c.Dropped {
		if what := lostRestriction(n.Key); what != "" {
			c.gain(n.At, n.Key, what)
		}
	}
}

// Settings that are converted together, once all files are read.
const (
	optionAllowedDrivers = "driver.allowlist"
	optionDeniedDrivers  = "driver.denylist"
	optionDeniedUsers    = "user.denylist"
	optionCheckedDrivers = "user.checked_drivers"
	optionRawExec        = "driver.raw_exec.enable"
	pluginRawExec        = "plugin.raw_exec.config.enabled"
)

// optionWords returns the elements of an option, or its default.
func (c *converter) optionWords(name string, byDefault ...string) []string {
	if s, written := c.deferred[name]; written {
		return s.words()
	}
	return byDefault
}

// permits reports whether the lists of allowed and denied drivers let Nomad use a driver.
func (c *converter) permits(driver string) bool {
	allowed := c.optionWords(optionAllowedDrivers)
	listed := len(allowed) == 0 || slices.Contains(allowed, driver)
	return listed && !slices.Contains(c.optionWords(optionDeniedDrivers), driver)
}

// superseded reports whether Nomad ignores a setting of a plugin: it uses only the config block of the last file that
// has one, and the older options only if there is none.
func (c *converter) superseded(s nomadSetting, plugin string) bool {
	last, configured := c.pluginFiles[plugin]
	return configured && (s.path[0] != "plugin" || s.file != last)
}

// runsRawExec reports whether Nomad runs raw_exec tasks.
func (c *converter) runsRawExec() bool {
	return c.permits("raw_exec") && slices.ContainsFunc([]string{pluginRawExec, optionRawExec}, func(name string) bool {
		s, written := c.deferred[name]
		return written && s.isTrue() && !c.superseded(s, "raw_exec")
	})
}

// selectDrivers converts the lists of allowed and denied drivers, and reports which of Drover's remain.
func (c *converter) selectDrivers() (containers, processes bool) {
	requested := func(driver string) bool { // for drivers that work only if something else is installed
		_, configured := c.pluginFiles[driver]
		return c.permits(driver) && (configured || len(c.optionWords(optionAllowedDrivers)) > 0)
	}
	containers = c.permits("docker") || requested("podman") || requested("containerd")
	processes = c.permits("exec") || requested("java") || c.runsRawExec()

	if !containers && !processes {
		containers = true
		c.gain("", "drivers.enabled", "the node runs containers: Nomad allowed none of the drivers that Drover has, "+
			"and a worker needs one")
	}
	if processes && (!c.permits("exec") || !c.permits("java")) {
		c.gain("", "drivers.enabled", "the node runs both exec and java tasks, which share a driver with raw_exec")
	}

	if containers != processes {
		driver := map[bool]string{true: "containerd", false: "exec"}[containers]
		c.set(nomadSetting{}, "drivers.enabled", listOf([]string{driver}))
	}
	return containers, processes
}

// restrictExec keeps Nomad's restrictions of native processes.
func (c *converter) restrictExec() {
	if !c.runsRawExec() {
		c.add("drivers.exec.disable_raw_exec", cty.True, "added, because raw_exec is not enabled in Nomad")
	}
	c.add("drivers.exec.default_user", cty.StringVal("nobody"), "added, because Nomad runs exec tasks as nobody")

	checked := c.optionWords(optionCheckedDrivers, "exec")
	checksExec := slices.Contains(checked, "exec") || slices.Contains(checked, "java")
	if denied := c.optionWords(optionDeniedUsers, "root"); len(denied) > 0 && checksExec {
		c.add("drivers.exec.denied_users", listOf(denied), "added for Nomad's user.denylist, which is root by default")
	}

	c.gain("", "drivers.exec", "exec and java tasks have no chroot and no limit on capabilities: they can read and "+
		`write whatever their user can on this node. To run only containers, set drivers { enabled = ["containerd"] }`)
}

func (c *converter) reportContainerGains(cfg Containers) {
	const prefix = "drivers.containerd."
	if !cfg.HostVolumes {
		c.gain("", prefix+"volumes", "containers can create named volumes in the data directory, which Nomad allows "+
			"only with volumes.enabled; host paths remain forbidden")
	}
	if cfg.PidsLimit > 0 {
		c.gain("", prefix+"pids_limit", "it is only a default, so a task can set a higher limit")
	}

	for _, key := range []string{"allow_privileged", "volumes.enabled", "allow_caps"} {
		e := c.byKey[prefix+key+" "]
		if e == nil || e.value.RawEquals(cty.False) || strings.Contains(e.source.key(), "podman") {
			continue
		}
		if c.superseded(e.source, "docker") {
			c.gain(e.source.at, e.source.key(), "it takes effect, but Nomad uses only the docker plugin's block in "+
				c.pluginFiles["docker"]+"; remove "+prefix+key+" unless jobs need it")
		}
	}
}

// lostRestriction returns what dropping a setting allows, or "" if the setting restricts nothing.
func lostRestriction(key string) (what string) {
	const (
		listens  = "the agent listens on all addresses, unless you set bind_addr"
		capacity = "jobs can reserve all that the machine has, unless you set client.reserved"
	)
	for _, lost := range [][2]string{
		{"bind_addr", listens}, {"addresses", listens},
		{"token_max_expiration_ttl", "tokens can have any lifetime"},
		{"job_max_priority", "jobs can have any priority up to 100, unless their namespace sets max_priority"},
		{"job_max_count", "this limit on a job's allocations does not apply; use a quota"},
		{"sentinel", "jobs are not checked against Sentinel policies"},
		{"cpu_total_compute", capacity}, {"memory_total_mb", capacity}, {"disk_total_mb", capacity},
		{"reservable_cores", capacity}, {"reserved", "jobs can use what it reserved"},
		{"network_interface", "the ports of tasks use the advertised address, which may be on another interface"},
		{"reserved_ports", "jobs can use these ports, unless you add them to client.reserved.reserved_ports"},
		{"function_denylist", "templates can call every function except plugin and writeToFile"},
		{"function_blacklist", "templates can call every function except plugin and writeToFile"},
		{"artifact", "downloads have Drover's limits instead"},
		{"allow_caps", "tasks are not limited to these capabilities"},
		{"allow_runtimes", "containers can use runc even if it is not listed"},
		{"denied_host_uids", "tasks can run as these users; drivers.exec.denied_users restricts only exec tasks"},
		{"denied_host_gids", "tasks can run with these groups"},
		{"denied_envvars", "tasks can have these variables, but inherit only PATH, LANG and TZ from the agent"},
	} {
		if slices.Contains(strings.Split(key, "."), lost[0]) {
			what = cmp.Or(what, lost[1])
		}
	}
	return what
}

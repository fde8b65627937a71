package compose

import (
	"cmp"
	"path"
	"slices"
	"strconv"
	"strings"
)

// privileges writes the container's security options, and records those that nodes must allow.
func (c *converter) privileges(s *service, b *body) {
	b.SetNonEmpty("privileged", s.Privileged)
	c.prereqs.Privileged = c.prereqs.Privileged || s.Privileged
	c.capabilities(s, b)
	b.Set("security_opt", c.securityOptions(s))
	b.SetNonEmpty("group_add", s.GroupAdd)

	modes := map[string]string{"pid_mode": s.Pid, "ipc_mode": s.Ipc, "uts_mode": s.Uts, "cgroupns": s.Cgroup}
	for _, key := range sorted(modes) {
		if modes[key] == "host" {
			b.Set(key, "host")
			c.prereqs.Privileged = true
		}
	}
	if s.Ipc == "none" {
		b.Set("ipc_mode", s.Ipc)
	}
	if s.Cgroup == "private" {
		b.Set("cgroupns", s.Cgroup)
	}
}

func (c *converter) capabilities(s *service, b *body) {
	added, dropped := capabilityNames(s.CapAdd), capabilityNames(s.CapDrop)
	b.SetNonEmpty("cap_add", added)
	b.SetNonEmpty("cap_drop", dropped)

	for _, name := range added {
		if !slices.Contains(c.in.DefaultCaps, name) && !slices.Contains(c.prereqs.Caps, name) {
			c.prereqs.Caps = append(c.prereqs.Caps, name)
		}
	}
}

func capabilityNames(names []string) (out []string) {
	for _, n := range names {
		out = append(out, strings.TrimPrefix(strings.ToLower(n), "cap_"))
	}
	return out
}

func (c *converter) securityOptions(s *service) (options []string) {
	noNewPrivileges := "false"
	for _, option := range s.SecurityOpt {
		key, value := option, ""
		if i := strings.IndexAny(option, ":="); i >= 0 {
			key, value = option[:i], option[i+1:]
		}

		switch {
		case key == "no-new-privileges":
			noNewPrivileges = strings.ToLower(cmp.Or(value, "true"))
			if enabled, err := strconv.ParseBool(value); err == nil {
				noNewPrivileges = strconv.FormatBool(enabled)
			}
		case key == "label" && value == "disable", key == "seccomp" && value == "builtin": // the defaults
		case key == "apparmor" && value == "docker-default": // nodes have their own default profile
		case key == "apparmor", value == "unconfined":
			options = append(options, key+"="+value)
			c.prereqs.Unconfined = c.prereqs.Unconfined || value == "unconfined"
		default:
			c.note(s.Name+".security_opt", option+" is ignored: the node's default profiles confine the container")
		}
	}
	return append(options, "no-new-privileges="+noNewPrivileges)
}

func (c *converter) devices(s *service, b *body) {
	for _, d := range s.Devices {
		if !path.IsAbs(d.Source) {
			c.note(s.Name+".devices", d.Source+" is ignored: name a device by its path, or request a GPU with gpus")
			continue
		}
		if !slices.Contains(c.prereqs.Devices, d.Source) {
			c.prereqs.Devices = append(c.prereqs.Devices, d.Source)
		}

		device := b.Block("devices")
		device.Set("host_path", d.Source)
		device.SetNonEmpty("container_path", d.Target)
		device.SetNonEmpty("cgroup_permissions", d.Permissions)
	}
}

package taskconfig

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// Policy lists the privileged features that a node allows. It has the same fields as containerd.Policy, which is
// converted to it.
type Policy struct {
	Privileged bool     // privileged mode and the host's namespaces
	Caps       []string // capabilities that cap_add may name, in any spelling, or "all"; nil means DefaultCaps
	Devices    []string // device paths; * matches part of a name
	Unconfined bool     // security_opt may disable seccomp and AppArmor
	HostPaths  bool     // volumes and mounts of absolute host paths
}

// allCaps means every capability.
const allCaps = "ALL"

// DefaultCaps returns the default capabilities of a container: those of Docker without NET_RAW, which allows forging
// packets.
func DefaultCaps() []string { return state.DefaultCapabilities() }

// KnownCap reports whether name, in any spelling, is a Linux capability or "all".
func KnownCap(name string) bool {
	c := capName(name)
	return c == allCaps || slices.Contains(knownCaps(), c)
}

func knownCaps() []string {
	return strings.Fields(`CAP_AUDIT_CONTROL CAP_AUDIT_READ CAP_AUDIT_WRITE CAP_BLOCK_SUSPEND CAP_BPF CAP_CHECKPOINT_RESTORE CAP_CHOWN
		CAP_DAC_OVERRIDE CAP_DAC_READ_SEARCH CAP_FOWNER CAP_FSETID CAP_IPC_LOCK CAP_IPC_OWNER CAP_KILL CAP_LEASE CAP_LINUX_IMMUTABLE
		CAP_MAC_ADMIN CAP_MAC_OVERRIDE CAP_MKNOD CAP_NET_ADMIN CAP_NET_BIND_SERVICE CAP_NET_BROADCAST CAP_NET_RAW CAP_PERFMON
		CAP_SETFCAP CAP_SETGID CAP_SETPCAP CAP_SETUID CAP_SYSLOG CAP_SYS_ADMIN CAP_SYS_BOOT CAP_SYS_CHROOT CAP_SYS_MODULE CAP_SYS_NICE
		CAP_SYS_PACCT CAP_SYS_PTRACE CAP_SYS_RAWIO CAP_SYS_RESOURCE CAP_SYS_TIME CAP_SYS_TTY_CONFIG CAP_WAKE_ALARM`)
}

// capName returns the kernel's spelling of a capability name.
func capName(s string) string {
	s = strings.ToUpper(strings.TrimSpace(s))
	if s == allCaps || strings.HasPrefix(s, "CAP_") {
		return s
	}
	return "CAP_" + s
}

func capNames(list []string) []string {
	out := make([]string, len(list))
	for i, s := range list {
		out[i] = capName(s)
	}
	return out
}

// allowed returns the capabilities that a container may have on this node.
func (p Policy) allowed() []string {
	caps := p.Caps
	if caps == nil {
		caps = DefaultCaps()
	}
	names := capNames(caps)
	if slices.Contains(names, allCaps) {
		return knownCaps()
	}
	return names
}

// TaskCaps returns the capabilities of a task: the default ones that the node allows, plus cap_add, minus cap_drop.
func (p Policy) TaskCaps(o Options) []string {
	allowed := p.allowed()
	var caps []string
	for _, c := range capNames(DefaultCaps()) {
		if slices.Contains(allowed, c) && !slices.Contains(o.CapDrop, allCaps) {
			caps = append(caps, c)
		}
	}
	for _, c := range o.CapAdd {
		if c == allCaps {
			caps = append(caps, knownCaps()...)
		} else {
			caps = append(caps, c)
		}
	}
	caps = slices.DeleteFunc(caps, func(c string) bool {
		return slices.Contains(o.CapDrop, c) &&
			!slices.Contains(o.CapAdd, c)
	})
	slices.Sort(caps)
	return slices.Compact(caps)
}

// Check returns an error that lists everything in o that the node does not allow.
func (p Policy) Check(o Options) error {
	var errs []error
	deny := func(key, feature, setting string) {
		errs = append(errs, Problem{Key: key,
			Text: fmt.Sprintf("this node does not allow %s; to allow it, set drivers { containerd { %s } } in the "+
				"agent's configuration", feature, setting)})
	}
	if !p.Privileged {
		for _, m := range []struct {
			key       string
			requested bool
		}{{"privileged", o.Privileged}, {"pid_mode", o.PIDMode == "host"}, {"ipc_mode", o.IPCMode == "host"},
			{"uts_mode", o.UTSMode == "host"}, {"cgroupns", o.CgroupNS == "host"}} {
			if m.requested {
				deny(m.key, "privileged containers", "allow_privileged = true")
			}
		}
	}
	if missing := p.missingCaps(o); len(missing) > 0 {
		deny("cap_add", strings.Join(missing, ", "), fmt.Sprintf("allow_caps = [… %s]", quoted(missing)))
	}
	if missing := p.missingDevices(o); len(missing) > 0 {
		deny("devices", "the device "+strings.Join(missing, ", "), fmt.Sprintf("allow_devices = [%s]", quoted(missing)))
	}
	if s := o.Security; !p.Unconfined && (s.NoSeccomp || s.NoAppArmor || s.UnmaskProc) {
		deny("security_opt", "unconfined containers", "allow_unconfined = true")
	}
	if key, paths := o.hostPaths(); !p.HostPaths && len(paths) > 0 {
		deny(key, "the host path "+strings.Join(paths, ", "), "volumes { enabled = true }")
	}
	if key := o.shareKey(); !p.HostPaths && key != "" {
		deny(key, "network shares in a job", "volumes { enabled = true }")
	}
	if len(errs) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrNotRetryable, errors.Join(errs...))
}

func (p Policy) missingDevices(o Options) []string {
	var missing []string
	for _, d := range o.Devices {
		if !slices.ContainsFunc(p.Devices, func(pattern string) bool { return matchDevice(pattern, d.Host) }) {
			missing = append(missing, d.Host)
		}
	}
	return missing
}

// hostPaths returns the host paths that a task mounts, and the first key that names one.
func (o Options) hostPaths() (key string, paths []string) {
	for _, m := range o.AllMounts() {
		if m.IsHostPath() {
			key, paths = cmp.Or(key, m.Key), append(paths, m.Source)
		}
	}
	return key, paths
}

// shareKey returns the first key that describes a network share, or "".
func (o Options) shareKey() string {
	for _, m := range o.Mounts {
		if m.Share != nil {
			return m.Key
		}
	}
	return ""
}

func (p Policy) missingCaps(o Options) []string {
	var missing []string
	allowed := p.allowed()
	for _, c := range o.CapAdd {
		switch {
		case c == allCaps && len(allowed) < len(knownCaps()):
			missing = append(missing, "all")
		case c != allCaps && !slices.Contains(allowed, c):
			missing = append(missing, strings.ToLower(strings.TrimPrefix(c, "CAP_")))
		}
	}
	return missing
}

// matchDevice reports whether a device path matches a pattern. The path must be clean, and symlinks are not resolved.
func matchDevice(pattern, device string) bool {
	ok, err := path.Match(pattern, device)
	return err == nil && ok && path.Clean(device) == device
}

// Missing returns what a node with this policy would have to allow in addition to run a task's config block. Options
// that are invalid or depend on the node are skipped.
func (p Policy) Missing(config map[string]any) Policy {
	o, _, _ := readOptions(config)
	_, paths := o.hostPaths()
	sharesNamespace := slices.Contains([]string{o.PIDMode, o.IPCMode, o.UTSMode, o.CgroupNS}, "host")
	unresolved := func(s string) bool { return HasExpression(s) }
	return Policy{
		Privileged: !p.Privileged && (o.Privileged || sharesNamespace),
		Caps:       slices.DeleteFunc(p.missingCaps(o), unresolved),
		Devices:    slices.DeleteFunc(p.missingDevices(o), unresolved),
		Unconfined: !p.Unconfined && (o.Security.NoSeccomp || o.Security.NoAppArmor || o.Security.UnmaskProc),
		HostPaths:  !p.HostPaths && (len(paths) > 0 || o.shareKey() != ""),
	}
}

package containerd

import (
	"strconv"
	"strings"

	"github.com/drover-io/drover/jobspecs/taskconfig"
)

// Policy lists the privileged features that a node allows its containers to use.
type Policy struct {
	Privileged bool     // privileged mode and the host's namespaces
	Caps       []string // capabilities that cap_add may name, in any spelling, or "all"; nil means DefaultCaps
	Devices    []string // device paths; * matches part of a name
	Unconfined bool     // security_opt may disable seccomp and AppArmor
	HostPaths  bool     // volumes and mounts of absolute host paths
}

// Node attributes that publish a Policy. The first two have Nomad's names.
const (
	attrPrivileged = "driver.docker.privileged.enabled"
	attrHostPaths  = "driver.docker.volumes.enabled"
	attrUnconfined = "driver.containerd.allow_unconfined"
	attrCaps       = "driver.containerd.allow_caps"
	attrDevices    = "driver.containerd.allow_devices"
)

// attributes returns the node attributes that publish the policy, so that a job can be constrained to nodes that allow
// what it needs.
func (p Policy) attributes() map[string]string {
	attrs := map[string]string{
		attrPrivileged: strconv.FormatBool(p.Privileged),
		attrHostPaths:  strconv.FormatBool(p.HostPaths),
	}
	if p.Unconfined {
		attrs[attrUnconfined] = "true"
	}
	if p.Caps != nil {
		attrs[attrCaps] = strings.Join(p.Caps, ",")
	}
	if len(p.Devices) > 0 {
		attrs[attrDevices] = strings.Join(p.Devices, ",")
	}
	return attrs
}

// PolicyOf returns the policy that a node publishes in its attributes.
func PolicyOf(attrs map[string]string) Policy {
	isComma := func(r rune) bool { return r == ',' }
	p := Policy{
		Privileged: attrs[attrPrivileged] == "true",
		HostPaths:  attrs[attrHostPaths] == "true",
		Unconfined: attrs[attrUnconfined] == "true",
	}
	if list, set := attrs[attrCaps]; set {
		p.Caps = strings.FieldsFunc(list, isComma)
	}
	if list, set := attrs[attrDevices]; set {
		p.Devices = strings.FieldsFunc(list, isComma)
	}
	return p
}

// Missing returns what a node with this policy would have to allow in addition to run a task's config block.
func (p Policy) Missing(config map[string]any) Policy {
	return Policy(taskconfig.Policy(p).Missing(config))
}

// DefaultCaps returns the default capabilities of a container: those of Docker without NET_RAW, which allows forging
// packets.
func DefaultCaps() []string { return taskconfig.DefaultCaps() }

// CanonicalRegistry returns the registry name that image references use for address. For example, it returns
// "docker.io" for "index.docker.io/v1/".
func CanonicalRegistry(address string) string { return taskconfig.CanonicalRegistry(address) }

package containerd

import (
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/taskconfig"
)

// Policy lists the privileged features that a node allows its containers to use.
type Policy struct {
	Privileged bool     // privileged mode and the host's namespaces
	Caps       []string // capabilities that cap_add may name, in any spelling, or "all"; nil means DefaultCaps
	Devices    []string // device paths; * matches part of a name
	Unconfined bool     // security_opt may disable seccomp and AppArmor
	HostPaths  bool     // volumes and mounts of absolute host paths
}

// DefaultCaps returns the default capabilities of a container: those of Docker without NET_RAW, which allows forging
// packets.
func DefaultCaps() []string { return taskconfig.DefaultCaps() }

// KnownCap reports whether name, in any spelling, is a Linux capability or "all".
func KnownCap(name string) bool { return taskconfig.KnownCap(name) }

// Problem is an error or a warning about one key of a config block.
type Problem = runtime.ConfigProblem

// CheckConfig validates a task's config block without access to a node. Values with an expression such as
// ${meta.size} pass if they could be valid once it is resolved. ports holds the group's port labels, and own reports
// whether the task runs in its allocation's own network namespace, to which all of those ports are forwarded.
func CheckConfig(config map[string]any, ports []string, own bool) (problems, warnings []Problem) {
	return taskconfig.CheckConfig(config, ports, own)
}

// Sees reports whether the mounts of a config block expose a file of the task directory to the container.
func Sees(config map[string]any, file string) bool { return taskconfig.Sees(config, file) }

// CanonicalRegistry returns the registry name that image references use for address. For example, it returns
// "docker.io" for "index.docker.io/v1/".
func CanonicalRegistry(address string) string { return taskconfig.CanonicalRegistry(address) }

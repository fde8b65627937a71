package state

// Attributes of the Consul-compatible catalog.
const (
	// AttrCatalogProblem explains why a port of the catalog is closed, although the catalog is enabled.
	AttrCatalogProblem = "unique.consul.catalog.problem"
	// AttrCatalogFault is set in addition to AttrCatalogProblem if the port should be open.
	AttrCatalogFault = "unique.consul.catalog.fault"
	// AttrCatalogUsed is set once the agent has served the catalog's HTTP API to a client.
	AttrCatalogUsed = "unique.consul.catalog.used"
	// AttrCatalogPorts lists the open ports of the catalog, separated by commas.
	AttrCatalogPorts = "unique.consul.catalog.ports"
)

// AttrPrepares is set if the agent prepares allocations before they are placed, see Preparation.
const AttrPrepares = "drover.prepares"

// AttrMaxKillTimeout is the agent's client.max_kill_timeout, as a Go duration. It is absent without a limit.
const AttrMaxKillTimeout = "drover.max_kill_timeout"

// AttrOutdatedAllocs lists the allocations whose shims or init processes run another build than the agent. It has the
// ShortAllocID of each, separated by commas.
const AttrOutdatedAllocs = "unique.drover.outdated_allocs"

// AttrForeignPorts lists the ports that the ingress leaves to other programs, such as "80/tcp,443/tcp".
const AttrForeignPorts = "unique.network.ingress.foreign_ports"

// AttrListeningPorts lists the ports that the host's programs listen on, such as "22/tcp,123/udp". Agents below level 8
// do not report it.
const AttrListeningPorts = "unique.network.listening_ports"

// AttrDockerProjects lists the Compose projects that have containers or volumes in the node's Docker, separated by
// commas.
const AttrDockerProjects = "unique.docker.projects"

// AttrDeniedPorts lists the published ports to which the host's firewall has denied a connection in the last hour, such
// as "5432/tcp,53/udp".
const AttrDeniedPorts = "unique.network.denied_ports"

// AttrMissingHostVolume returns the attribute that is set while the directory of a declared host_volume does not exist.
// Unlike the other attributes in this file, the state machine reads it.
func AttrMissingHostVolume(key string) string { return "unique.drover.missing_host_volume." + key }

// ShortAllocID abbreviates the ID of an allocation.
func ShortAllocID(id string) string { return id[:min(len(id), 8)] }

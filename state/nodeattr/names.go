package nodeattr

// This file names node attributes that agents report. The state machine stores them, and reads only
// MissingHostVolume.

// Attributes of the Consul-compatible catalog.
const (
	// CatalogProblem explains why a port of the catalog is closed, although the catalog is enabled.
	CatalogProblem = "unique.consul.catalog.problem"
	// CatalogFault is set in addition to CatalogProblem if the port should be open.
	CatalogFault = "unique.consul.catalog.fault"
	// CatalogUsed is set once the agent has served the catalog's HTTP API to a client.
	CatalogUsed = "unique.consul.catalog.used"
	// CatalogPorts lists the open ports of the catalog, separated by commas.
	CatalogPorts = "unique.consul.catalog.ports"
)

// Prepares is set if the agent prepares allocations before they are placed, see state.Preparation.
const Prepares = "drover.prepares"

// MaxKillTimeout is the agent's client.max_kill_timeout, as a Go duration.
const MaxKillTimeout = "drover.max_kill_timeout"

// OutdatedAllocs lists the allocations whose shims or init processes run another build than the agent. It has the
// ShortID of each, separated by commas.
const OutdatedAllocs = "unique.drover.outdated_allocs"

// ForeignPorts lists the ports that the ingress leaves to other programs, such as "80/tcp,443/tcp".
const ForeignPorts = "unique.network.ingress.foreign_ports"

// MissingHostVolume returns the attribute that is set while the directory of a declared host_volume does not exist.
func MissingHostVolume(key string) string { return "unique.drover.missing_host_volume." + key }

// ShortID abbreviates the ID of an allocation.
func ShortID(id string) string { return id[:min(len(id), 8)] }

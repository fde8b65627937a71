package agent

import (
	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/agent/metrics"
	apiserver "github.com/drover-io/drover/api/server"
)

// Config is the configuration of an agent.
//
// Deprecated: Use [config.Config].
type Config = config.Config

// ACLConfig is the acl block.
//
// Deprecated: Use [config.ACL].
type ACLConfig = config.ACL

// Addrs is a set of listen or advertise addresses.
//
// Deprecated: Use [config.Addrs].
type Addrs = config.Addrs

// ClientConfig is the client block.
//
// Deprecated: Use [config.Client].
type ClientConfig = config.Client

// ConfigFlag is a command-line flag with its value.
//
// Deprecated: Use [config.Flag].
type ConfigFlag = config.Flag

// ConfigKey is a configuration setting.
//
// Deprecated: Use [config.Key].
type ConfigKey = config.Key

// ConfigSources is the set of sources from which a configuration is loaded.
//
// Deprecated: Use [config.Sources].
type ConfigSources = config.Sources

// ContainersConfig is the configuration of the containerd driver.
//
// Deprecated: Use [config.Containers].
type ContainersConfig = config.Containers

// DeviceConfig is a device block.
//
// Deprecated: Use [config.Device].
type DeviceConfig = config.Device

// DeviceInstanceConfig is an instance of a device.
//
// Deprecated: Use [config.DeviceInstance].
type DeviceInstanceConfig = config.DeviceInstance

// DriversConfig is the drivers block.
//
// Deprecated: Use [config.Drivers].
type DriversConfig = config.Drivers

// Ports is the ports block.
//
// Deprecated: Use [config.Ports].
type Ports = config.Ports

// Reserved is the resources that a node withholds from allocations.
//
// Deprecated: Use [config.Reserved].
type Reserved = config.Reserved

// ServerConfig is the server block.
//
// Deprecated: Use [config.Server].
type ServerConfig = config.Server

// SnapshotsConfig is the configuration of scheduled snapshots.
//
// Deprecated: Use [config.Snapshots].
type SnapshotsConfig = config.Snapshots

// TelemetryConfig is the telemetry block.
//
// Deprecated: Use [config.Telemetry].
type TelemetryConfig = config.Telemetry

// DefaultConfig returns the default configuration.
//
// Deprecated: Use [config.Default].
func DefaultConfig() Config {
	return config.Default()
}

// DevConfig returns the configuration of `drover agent --dev`.
//
// Deprecated: Use [config.Dev].
func DevConfig() Config {
	return config.Dev()
}

// LoadConfig loads a configuration from files, the environment and flags.
//
// Deprecated: Use [config.Load].
func LoadConfig(src ConfigSources) (c Config, warnings []string, err error) {
	return config.Load(src)
}

// ConfigKeys returns all configuration settings.
//
// Deprecated: Use [config.Keys].
func ConfigKeys() []ConfigKey {
	return config.Keys()
}

// Metrics returns the descriptions of the metrics that an agent serves.
//
// Deprecated: Use [metrics.Table].
func Metrics() []apiserver.Metric {
	return metrics.Table()
}

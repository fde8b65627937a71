package config

import "slices"

// Values of Config.RemoteUpgrade.
const (
	upgradeAllow  = "allow"
	upgradeRefuse = "refuse"
)

// RefusesUpgrades returns why the agent does not accept binaries from its cluster, or "". By default, an upgrade must
// not give the cluster's users more access to the machine than jobs do.
func (c Config) RefusesUpgrades(secure bool) string {
	const remedy = `; to allow them, set remote_upgrade = "allow" in its configuration and reload it`
	hasExec := len(c.Drivers.Enabled) == 0 || slices.Contains(c.Drivers.Enabled, "exec")

	switch {
	case c.Dev:
		return "it runs with --dev"
	case c.RemoteUpgrade == upgradeAllow:
		return ""
	case c.RemoteUpgrade == upgradeRefuse:
		return `its configuration has remote_upgrade = "refuse"`
	case !hasExec || c.Drivers.DisableRawExec:
		return "it refuses upgrades, because it has disabled the exec or raw_exec driver" + remedy
	case !secure && !c.Client.Enabled:
		return "it refuses upgrades, because it runs no tasks and the cluster requires no tokens" + remedy
	}
	return ""
}

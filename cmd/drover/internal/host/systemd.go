package host

import (
	"os"

	"github.com/drover-io/drover/trust"
)

// EnabledUnit exists once the service is enabled. Unlike the data directory, it is visible to every user.
const EnabledUnit = "/etc/systemd/system/multi-user.target.wants/drover.service"

// StartHint returns instructions for starting the agent, or "" if the machine has not joined a cluster.
func (m Machine) StartHint() string {
	if _, err := os.Lstat(m.Path(EnabledUnit)); err == nil {
		return "start it with `systemctl start drover`; `journalctl -u drover` shows why it stopped"
	}
	if cfg, _ := m.Config(""); trust.Has(cfg.DataDir) { // the data directory is set even if a file is invalid
		return "start it with `drover up`"
	}
	return ""
}

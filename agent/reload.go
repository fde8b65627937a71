package agent

import (
	"fmt"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/agent/config"
)

// Results of reading the configuration anew.
const (
	reloadApplied = "applied"
	reloadRefused = "refused"
)

// Config is what this agent goes by: what it was opened with, and what Reload has changed since.
func (a *Agent) Config() config.Config { return a.self.Config() }

// Reload takes over what can be changed in a running agent, and says in the log what that is and what needs a restart.
// A configuration that is wrong changes nothing.
func (a *Agent) Reload(cfg config.Config) error {
	now := a.Config()
	if cfg.Dev && cfg.DataDir == "" {
		cfg.DataDir = a.opened.DataDir // a temporary one, which the files do not know
	}
	cfg.Secure = cfg.Secure || now.Secure || a.Secured() // no file says so
	if err := cfg.Validate(); err != nil {
		return a.RefuseReload(err)
	}
	next, changed, restart := config.Reload(now, a.opened, cfg)
	a.self.current.Store(&next)
	a.log.SetLevel(hclog.LevelFromString(next.LogLevel))
	if next.LogLevel != now.LogLevel {
		a.log.Debug("log level changed", "from", now.LogLevel, "to", next.LogLevel)
	}
	if a.client != nil {
		a.client.LookAgain()
	}
	a.reloads.WithLabelValues(reloadApplied).Inc()
	if len(changed) == 0 && len(restart) == 0 {
		a.log.Info("configuration read anew, nothing has changed")
	}
	if len(changed) > 0 {
		a.log.Info("configuration changed", "keys", strings.Join(changed, ", "))
	}
	if len(restart) > 0 {
		a.log.Warn("these changes of the configuration need a restart of the agent; what it runs runs on", "keys",
			strings.Join(restart, ", "))
	}
	return nil
}

// RefuseReload says that a configuration is not taken, and returns why.
func (a *Agent) RefuseReload(err error) error {
	a.reloads.WithLabelValues(reloadRefused).Inc()
	a.log.Error("configuration not taken, the old one stays", "error", err)
	return fmt.Errorf("reload: %w", err)
}

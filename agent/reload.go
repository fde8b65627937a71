package agent

import (
	"fmt"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/config"
)

// Results of a configuration reload, used as metric labels.
const (
	reloadApplied = "applied"
	reloadRefused = "refused"
)

// Config returns the current configuration, including changes made by Reload.
func (a *Agent) Config() config.Config { return a.self.Config() }

// Reload applies the settings that can change at run time, and logs which changed and which require a restart. An
// invalid configuration changes nothing.
func (a *Agent) Reload(cfg config.Config) error {
	current := a.Config()
	if cfg.Dev && cfg.DataDir == "" {
		cfg.DataDir = a.initialCfg.DataDir // temporary directory, not in any file
	}
	cfg.Secure = cfg.Secure || current.Secure || a.Secured() // not set by any file
	if err := cfg.Validate(); err != nil {
		return a.RefuseReload(err)
	}
	next, changed, restart := config.Reload(current, a.initialCfg, cfg)
	a.self.current.Store(&next)
	a.log.SetLevel(hclog.LevelFromString(next.LogLevel))
	if next.LogLevel != current.LogLevel {
		a.log.Debug("log level changed", "from", current.LogLevel, "to", next.LogLevel)
	}
	if a.client != nil {
		a.client.LookAgain()
	}
	a.reloads.WithLabelValues(reloadApplied).Inc()
	if len(changed) == 0 && len(restart) == 0 {
		a.log.Info("configuration reloaded; nothing changed")
	}
	if len(changed) > 0 {
		a.log.Info("configuration changed", "keys", strings.Join(changed, ", "))
	}
	if len(restart) > 0 {
		a.log.Warn("some configuration changes require an agent restart; tasks keep running during a restart", "keys",
			strings.Join(restart, ", "))
	}
	return nil
}

// RefuseReload logs and counts a rejected reload, and returns err wrapped.
func (a *Agent) RefuseReload(err error) error {
	a.reloads.WithLabelValues(reloadRefused).Inc()
	a.log.Error("configuration reload failed; keeping the current configuration", "error", err)
	return fmt.Errorf("reload: %w", err)
}

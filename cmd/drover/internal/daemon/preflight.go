package daemon

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/preflight"
	"github.com/drover-io/drover/trust"
)

// inspectTimeout limits the programs that list firewall rules. A check that runs out of time is skipped.
const inspectTimeout = 20 * time.Second

// inspect checks this machine.
func inspect(ctx context.Context, a *cli.App, spec preflight.Spec) []api.Finding {
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	return preflight.Check(spec, a.GatherFacts(ctx, spec))
}

// checkStart checks the machine for `up` and `join`; how is nil for `agent`. The checks of a member run alongside its
// start, which they neither delay nor prevent. stop ends them.
func checkStart(ctx context.Context, a *cli.App, cfg config.Config, how *agent.Membership) (stop func(), err error) {
	switch {
	case how == nil:
		return func() {}, nil
	case !trust.Has(cfg.DataDir):
		return func() {}, checkMachine(ctx, a, cfg, how, preflight.AgentStopped)
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	how.ClockOffset = reportSkew(a)
	wg.Go(func() {
		spec := preflight.SpecOf(cfg)
		spec.Agent, spec.PodPorts = preflight.AgentRunning, nil // it is opening them now
		warnOf(a, inspect(ctx, a, spec))
	})
	return func() {
		cancel()
		wg.Wait()
	}, nil
}

// CheckService runs the preflight checks for `up --service` and `join --service`.
func CheckService(ctx context.Context, a *cli.App, how *agent.Membership) error {
	cfg, err := a.Machine.Config("")
	if err != nil {
		return err
	}
	state := preflight.AgentStopped
	if here := a.LocalAgents(); trust.Has(cfg.DataDir) && (len(here.Own) > 0 || here.Starting || here.Unknown) {
		state = preflight.AgentRunning
	}
	return checkMachine(ctx, a, cfg, how, state)
}

// checkMachine prints warnings, and fails if a machine that is not yet a member cannot start an agent.
func checkMachine(
	ctx context.Context, a *cli.App, cfg config.Config, how *agent.Membership, state preflight.AgentState,
) error {
	if how.Token != "" {
		if _, err := trust.ParseToken(how.Token); err != nil && !trust.Has(cfg.DataDir) {
			return err // before any warning
		}
		how.ClockOffset = reportSkew(a)
	}
	spec := preflight.SpecOf(cfg)
	spec.Agent = state
	for _, server := range how.Servers {
		whole, _ := config.JoinAddr(server, cfg.Ports.RPC) // the join reports the error
		if addr, err := netip.ParseAddrPort(whole); err == nil {
			spec.Peers = append(spec.Peers, addr.Addr())
		}
	}
	var warnings []api.Finding
	var fatal []string
	for _, f := range inspect(ctx, a, spec) {
		switch {
		case preflight.PreventsStart(f) && !trust.Has(cfg.DataDir):
			fatal = append(fatal, f.Message+fixText(f, "  "))
		case f.Check != preflight.NameClock || how.Token == "": // a join compares with the server's clock instead
			warnings = append(warnings, f)
		}
	}
	warnOf(a, warnings)
	if len(fatal) > 0 {
		return errors.New(strings.Join(fatal, "\nError: "))
	}
	return nil
}

// reportSkew warns of a clock that differs from the server's. HTTP dates have whole seconds.
func reportSkew(a *cli.App) func(server string, offset time.Duration) {
	return func(server string, offset time.Duration) {
		warnOf(a, []api.Finding{preflight.CheckSkew(offset, 2*time.Second, "the server at "+server)})
	}
}

// warnOf prints the findings that need attention.
func warnOf(a *cli.App, findings []api.Finding) {
	for _, f := range findings {
		if f.Status == api.FindingWarning || f.Status == api.FindingFailed {
			fmt.Fprintf(a.Err, "Warning: %s%s\n", f.Message, fixText(f, "  "))
		}
	}
}

// fixText is the fix of a finding, on indented lines that follow its message.
func fixText(f api.Finding, indent string) string {
	if f.Fix == "" {
		return ""
	}
	text := "\n" + indent + f.Fix
	for _, command := range f.Commands {
		text += "\n" + indent + "  " + command
	}
	return text
}

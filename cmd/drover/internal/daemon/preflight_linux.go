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
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/health/preflight"
)

// preflightTimeout limits the programs that list firewall rules. A check that times out is skipped.
const preflightTimeout = 20 * time.Second

// runPreflight runs the preflight checks on this machine.
func runPreflight(ctx context.Context, a *cli.App, spec preflight.Spec) []api.Finding {
	ctx, cancel := context.WithTimeout(ctx, preflightTimeout)
	defer cancel()
	return preflight.Check(spec, inspector(a).Facts(ctx, spec))
}

// checkStart runs the preflight checks for `up` and `join`. For `agent`, membership is nil and no checks run. On a
// machine that is already a member, the checks run concurrently with startup and cannot delay or prevent it; stop
// cancels them.
func checkStart(ctx context.Context, a *cli.App, cfg config.Config,
	membership *agent.Membership) (stop func(), err error) {
	switch {
	case membership == nil:
		return func() {}, nil
	case !trust.Has(cfg.DataDir):
		return func() {}, checkMachine(ctx, a, cfg, membership, preflight.AgentStopped)
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	membership.ClockOffset = reportSkew(a)
	wg.Go(func() {
		spec := preflight.SpecOf(cfg)
		spec.Agent, spec.PodPorts = preflight.AgentRunning, nil // the agent is opening its ports now
		printWarnings(a, runPreflight(ctx, a, spec))
	})
	return func() {
		cancel()
		wg.Wait()
	}, nil
}

// CheckService runs the preflight checks for `up --service` and `join --service`.
func CheckService(ctx context.Context, a *cli.App, membership *agent.Membership) error {
	cfg, err := serviceConfig(a.Machine, "")
	if err != nil {
		return err
	}
	state := preflight.AgentStopped
	if agents := a.LocalAgents(); trust.Has(cfg.DataDir) && (len(agents.Own) > 0 || agents.Starting || agents.Unknown) {
		state = preflight.AgentRunning
	}
	return checkMachine(ctx, a, cfg, membership, state)
}

// checkMachine prints warnings, and fails if a machine that is not yet a member cannot start an agent.
func checkMachine(
	ctx context.Context, a *cli.App, cfg config.Config, membership *agent.Membership, state preflight.AgentState,
) error {
	if membership.Token != "" {
		if _, err := trust.ParseToken(membership.Token); err != nil && !trust.Has(cfg.DataDir) {
			return err // report an invalid token before any warning
		}
		membership.ClockOffset = reportSkew(a)
	}
	spec := preflight.SpecOf(cfg)
	spec.Agent = state
	for _, server := range membership.Servers {
		hostPort, _ := config.JoinAddr(server, cfg.Ports.RPC) // the join reports the error
		if addr, err := netip.ParseAddrPort(hostPort); err == nil {
			spec.Peers = append(spec.Peers, addr.Addr())
		}
	}
	var warnings []api.Finding
	var fatal []string
	for _, f := range runPreflight(ctx, a, spec) {
		switch {
		case preflight.PreventsStart(f) && !trust.Has(cfg.DataDir):
			fatal = append(fatal, f.Message+formatFix(f, "  "))
		// a join compares the clock with the server's instead
		case f.Check != preflight.NameClock || membership.Token == "":
			warnings = append(warnings, f)
		}
	}
	printWarnings(a, warnings)
	if len(fatal) > 0 {
		return errors.New(strings.Join(fatal, "\nError: "))
	}
	return nil
}

// reportSkew returns a callback that warns if the local clock differs from the server's. The tolerance allows for HTTP
// dates, which have a resolution of one second.
func reportSkew(a *cli.App) func(server string, offset time.Duration) {
	return func(server string, offset time.Duration) {
		printWarnings(a, []api.Finding{preflight.CheckSkew(offset, 2*time.Second, "the server at "+server)})
	}
}

// printWarnings prints the findings that are warnings or failures.
func printWarnings(a *cli.App, findings []api.Finding) {
	for _, f := range findings {
		if f.Status == api.FindingWarning || f.Status == api.FindingFailed {
			fmt.Fprintf(a.Err, "Warning: %s%s\n", f.Message, formatFix(f, "  "))
		}
	}
}

package daemon

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/health/preflight"
)

// diagnoseWithoutAgent records why the agent returned no diagnosis, and checks this machine unless the user selected a
// specific agent.
func diagnoseWithoutAgent(ctx context.Context, a *cli.App, r *doctorReport, local localSetup, cause error) {
	cfg, agents := local.cfg, a.LocalAgents()
	running := len(agents.Own) > 0 || len(agents.Foreign) > 0 || agents.Starting || agents.Unknown
	start := StartHint(a.Machine)
	if start == "" && trust.Has(cfg.DataDir) {
		start = "start it with `drover up` and its flags"
	}
	message, fix, _ := strings.Cut(cli.FormatError(a, cause), "\n  ")
	f := api.Finding{Check: preflight.NameAgent, Status: api.FindingFailed, Message: message, Fix: fix}
	explicit := !errors.Is(cause, cli.ErrAgentSlow) && a.Target.Source != cli.SourceDefault &&
		a.Target.Source != cli.SourceLocal
	switch {
	case explicit || running:
	case start != "":
		f.Message = "the agent is not running"
		f.Fix = cli.UpperFirst(start) + "."
	default:
		f.Status = api.FindingSkipped
		f.Message = "no agent is running, and this machine has not joined a cluster"
		f.Fix = ""
	}
	found := []api.Finding{f}
	if !explicit {
		found = append(found, diagnoseMachine(ctx, a, r, local, running)...)
		host, _ := os.Hostname() // findings are still useful without a name
		for i := range found {
			found[i].Node = cmp.Or(cfg.Name, host)
		}
	}
	r.Findings = append(r.Findings, found...)
	r.skip("", preflight.NameReachability,
		"checking UDP ports, inbound connections and clock skew requires a running agent")
}

// diagnoseMachine checks this machine and its TCP connections to the last known servers.
func diagnoseMachine(ctx context.Context, a *cli.App, r *doctorReport, local localSetup, running bool) []api.Finding {
	if local.err != nil {
		return []api.Finding{{Check: "config", Status: api.FindingFailed, Message: cli.OneLine(local.err.Error()),
			Fix: "Fix the configuration:", Commands: []string{"drover config validate " + cli.ConfigDir}}}
	}
	spec := preflight.SpecOf(local.cfg)
	if running {
		spec.Agent = preflight.AgentRunning
	}
	if m, err := trust.Load(local.cfg.DataDir); err == nil && m != nil { // only root may read it
		for purpose, addrs := range map[string][]string{api.PurposeRPC: m.Peers, api.PurposeGossip: m.Servers} {
			for _, addr := range addrs {
				addrPort, err := netip.ParseAddrPort(addr)
				if err != nil || addrPort.Addr() == spec.Addr {
					continue
				}
				if purpose == api.PurposeRPC {
					spec.Peers = append(spec.Peers, addrPort.Addr())
				}
				r.Probes = append(r.Probes, api.PortProbe{From: "this machine", To: addrPort.Addr().String(),
					Addr:     addr,
					Protocol: "tcp", Purpose: purpose})
			}
		}
	}
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	for i, p := range r.Probes {
		wg.Go(func() { r.Probes[i] = preflight.ProbeTCP(ctx, dial, p) })
	}
	return runPreflight(ctx, a, spec)
}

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

	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/host"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/internal/preflight"
	"github.com/drover-io/drover/trust"
)

// localSetup is the configuration of this machine's agent, as far as it could be read.
type localSetup struct {
	cfg config.Config
	err error
}

// doctorConfig reads the given configuration, or else that of the service.
func doctorConfig(a *cli.App, files []string, flags []config.Flag) (config.Config, error) {
	if len(files) == 0 && a.Machine.Exists(host.ConfigDir) {
		files = []string{a.Machine.Path(host.ConfigDir)}
	}
	flags = append(flags, config.Flag{Name: "client", Value: "true"})
	cfg, _, err := config.Load(config.Sources{Files: files, Env: a.Getenv, Flags: flags})
	cfg.DataDir = cmp.Or(cfg.DataDir, a.Machine.Path(host.DefaultDataDir))
	return cfg, err
}

// diagnoseWithoutAgent reports why the agent gave no diagnosis, and checks this machine unless the agent is elsewhere.
func diagnoseWithoutAgent(ctx context.Context, a *cli.App, r *doctorReport, local localSetup, why error) {
	cfg, here := local.cfg, a.LocalAgents()
	running := len(here.Own) > 0 || len(here.Foreign) > 0 || here.Starting || here.Unknown
	start := a.Machine.StartHint()
	if start == "" && trust.Has(cfg.DataDir) {
		start = "start it with `drover up` and its flags"
	}
	message, fix, _ := strings.Cut(cli.FormatError(a, why), "\n  ")
	f := api.Finding{Check: preflight.NameAgent, Status: api.FindingFailed, Message: message, Fix: fix}
	named := !errors.Is(why, cli.ErrAgentSlow) && a.Target.Source != cli.SourceDefault &&
		a.Target.Source != cli.SourceLocal
	switch e := new(api.Error); {
	case errors.As(why, &e) && e.Code == api.CodeNoRoute:
		f.Status = api.FindingSkipped
		f.Message = whyNotDiagnosed(why)
		f.Fix = ""
	case named || running:
	case start != "":
		f.Message = "the agent is not running"
		f.Fix = humanize.UpperFirst(start) + "."
	default:
		f.Status = api.FindingSkipped
		f.Message = "no agent runs here, and the machine has joined no cluster"
		f.Fix = ""
	}
	found := []api.Finding{f}
	if !named {
		found = append(found, diagnoseMachine(ctx, a, r, local, running)...)
		host, _ := os.Hostname() // findings are still useful without a name
		for i := range found {
			found[i].Node = cmp.Or(cfg.Name, host)
		}
	}
	r.Findings = append(r.Findings, found...)
	r.skip("", preflight.NameReachability, "UDP ports, connections from other nodes and clock skew need the agent")
}

// diagnoseMachine checks this machine, and its TCP connections to the servers that it last knew.
func diagnoseMachine(ctx context.Context, a *cli.App, r *doctorReport, local localSetup, running bool) []api.Finding {
	if local.err != nil {
		return []api.Finding{{Check: "config", Status: api.FindingFailed, Message: cli.OneLine(local.err.Error()),
			Fix: "Correct the configuration:", Commands: []string{"drover config validate " + host.ConfigDir}}}
	}
	spec := preflight.SpecOf(local.cfg)
	if running {
		spec.Agent = preflight.AgentRunning
	}
	if m, err := trust.Load(local.cfg.DataDir); err == nil && m != nil { // only root may read it
		for purpose, addrs := range map[string][]string{api.PurposeRPC: m.Peers, api.PurposeGossip: m.Servers} {
			for _, addr := range addrs {
				at, err := netip.ParseAddrPort(addr)
				if err != nil || at.Addr() == spec.Addr {
					continue
				}
				if purpose == api.PurposeRPC {
					spec.Peers = append(spec.Peers, at.Addr())
				}
				r.Probes = append(r.Probes, api.PortProbe{From: "this machine", To: at.Addr().String(), Addr: addr,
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
	return inspect(ctx, a, spec)
}

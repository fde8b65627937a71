package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/capped"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/upgrade"
)

// leaveTimeout limits how long an agent may take to leave the cluster after a signal.
const leaveTimeout = 30 * time.Second

func runAgent(ctx context.Context, a *cli.App, src config.Sources, membership *agent.Membership) error {
	reloads := holdReloads(a)
	if !awaitDataDir(ctx, a, src, membership) {
		return nil
	}

	cfg, err := loadConfig(a, src, membership != nil)
	if err != nil {
		return err
	}
	log := hclog.NewInterceptLogger(&hclog.LoggerOptions{
		Name: "drover", Level: hclog.LevelFromString(cfg.LogLevel), JSONFormat: cfg.LogJSON, Output: a.Err,
	})
	opts := agent.Options{Logger: log, Membership: membership}
	if cfg.Dev {
		return serve(ctx, a, cfg, src, opts, reloads)
	}

	installer, err := openInstaller(cfg.DataDir, src, membership != nil, log)
	if err != nil {
		return err
	}
	opts.Installer, opts.CheckRestart = installer, installer.CheckReexec
	switch err = serve(ctx, a, cfg, src, opts, reloads); {
	case mustRestart(err) && ctx.Err() != nil:
		err = nil // it was stopped in the meantime, and continues an upgrade when it starts
	case errors.Is(err, upgrade.ErrRestart):
		return installer.Restart()
	case errors.Is(err, agent.ErrAddressChanged):
		if reloads != nil {
			signal.Ignore(syscall.SIGHUP) // unlike a handler, this lasts until the next agent calls holdReloads
		}
		err = installer.Reexec()
	}
	installer.Close(err)
	return err
}

// holdReloads keeps SIGHUP from ending an agent that is starting or closing, which systemd would take for a clean exit.
// It returns the channel in which such a signal waits, or nil in a terminal.
func holdReloads(a *cli.App) chan os.Signal {
	if cli.IsTerminal(a.In) {
		return nil
	}

	held := make(chan os.Signal, 1)
	a.Notify(held, syscall.SIGHUP)
	return held
}

func mustRestart(err error) bool {
	return errors.Is(err, upgrade.ErrRestart) || errors.Is(err, agent.ErrAddressChanged)
}

// serve runs an agent until it is stopped, fails, or must restart.
func serve(
	ctx context.Context, a *cli.App, cfg config.Config, src config.Sources, opts agent.Options, reloads chan os.Signal,
) error {
	log := opts.Logger
	endStartup := a.AnnounceStart()
	defer endStartup()
	stopChecks, err := checkStart(ctx, a, cfg, opts.Membership)
	if err != nil {
		return err
	}
	defer stopChecks()
	temporary := cfg.DataDir == ""
	discard, err := cfg.MakeDataDir()
	if err != nil {
		return err
	}
	capped.FollowCgroup()
	manager := newNotifier(a.Getenv, log)
	opts.Version, _ = cli.BuildVersion()
	opts.Drivers, opts.Ready, opts.ConfineTemplates = drivers(a), manager.ready, a.Drivers == nil
	ag, err := agent.Open(ctx, cfg, opts)
	if err != nil {
		return errors.Join(err, discard()) // no task has used the directory yet
	}
	saveEnrollment(a, cfg, false)
	if ag.Secured() {
		defer a.LinkSocket(ag.Socket())()
	}
	stopAnnouncing, err := a.Announce("http://"+ag.LocalAddr(), func() string {
		if ag.Secured() { // the cluster may have been secured since startup
			return ag.Socket()
		}
		return ""
	})
	if err != nil {
		log.Warn("commands on this machine cannot discover this agent automatically", "error", err)
		stopAnnouncing = func() error { return nil }
	}
	endStartup()
	printBanner(a, cfg, ag)
	sup := &supervisor{app: a, src: src, agent: ag, log: log, manager: manager, terminal: cli.IsTerminal(a.In)}
	ctx, release := sup.handleSignals(ctx, reloads)
	var inviting sync.WaitGroup
	if ag.Founded() {
		inviting.Go(func() {
			if err := printInvitation(ctx, a, "unix://"+ag.Socket()); err != nil && ctx.Err() == nil {
				log.Warn("failed to create the first invitation", "error", err)
			}
		})
	}
	err = ag.Run(ctx)
	if !mustRestart(err) { // the process continues, and systemd must not start its stop timeout
		manager.stopping()
	}
	release()
	inviting.Wait()
	if err = errors.Join(err, stopAnnouncing()); err != nil {
		return errors.Join(err, ag.Close())
	}
	if !temporary {
		discard = nil
	}
	return sup.finish(cfg, discard)
}

// vacateTimeout limits how long the embedded containerd may take to stop.
const vacateTimeout = 10 * time.Second

// finish closes an agent that has stopped and prints how to restart it. If the agent left its cluster or ran in
// development mode, and has no tasks, finish also stops the runtime's helper processes. It removes a temporary data
// directory unless a job remains that would run again.
func (s *supervisor) finish(cfg config.Config, discard func() error) error {
	if s.agent.Left() {
		saveEnrollment(s.app, cfg, true)
	}

	vacant, unused := false, false
	if cfg.Dev || s.agent.Left() {
		ctx, cancel := context.WithTimeout(context.Background(), vacateTimeout)
		defer cancel()
		var err error
		if vacant, err = s.agent.Vacate(ctx); err != nil {
			s.log.Warn("failed to stop the node's runtime processes", "error", err)
		}
		unused = vacant && !s.agent.HasJobs()
	}
	if err := s.agent.Close(); err != nil {
		return err
	}
	if unused && discard != nil {
		if err := discard(); err != nil {
			return err
		}
		_, err := fmt.Fprintln(s.app.Out, "\nAgent stopped. Nothing was running, so its data was removed.")
		return err
	}
	if s.agent.Removed() {
		_, err := fmt.Fprintf(s.app.Out, "\nAgent stopped: this node was removed from its cluster.\n%s\n",
			s.agent.RemovalAdvice())
		return err
	}
	tasks := "Its tasks keep running; restart"
	if vacant || s.tasksStopped {
		tasks = "Start"
	}
	_, err := fmt.Fprintf(s.app.Out, "\nAgent stopped. %s it with:\n  --data-dir %s\n", tasks, cfg.DataDir)
	return err
}

// supervisor handles the signals of a running agent.
type supervisor struct {
	app      *cli.App
	src      config.Sources
	agent    *agent.Agent
	log      hclog.Logger
	manager  *notifier
	terminal bool

	tasksStopped bool
}

// handleSignals returns the context to run the agent with, and a function that stops signal handling. The context is
// canceled after ctx, so that the agent can first leave the cluster if it is configured to.
//
// SIGHUP reloads the configuration, or stops an agent that runs in a terminal. SIGHUP must not be ignored, because
// tasks would inherit that disposition.
func (s *supervisor) handleSignals(ctx context.Context, held chan os.Signal) (runCtx context.Context, release func()) {
	runCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	signals := make(chan os.Signal, 4)
	s.app.Notify(signals, syscall.SIGHUP, os.Interrupt, syscall.SIGTERM, agent.ShutdownSignal)
	var wg sync.WaitGroup
	wg.Go(func() {
		defer cancel()
		if len(held) > 0 {
			s.reload()
		}

		for {
			select {
			case <-runCtx.Done():
				return
			case <-ctx.Done():
				// The signal that canceled ctx is also delivered to this channel.
				select {
				case sig := <-signals:
					s.leaveIfConfigured(runCtx, sig)
				case <-time.After(100 * time.Millisecond):
				}
				return
			case sig := <-signals:
				if sig == agent.ShutdownSignal {
					s.stopTasks(ctx)
					sig = syscall.SIGTERM
				}
				if sig != syscall.SIGHUP || s.terminal {
					s.leaveIfConfigured(runCtx, sig)
					return
				}
				s.reload()
			}
		}
	})
	return runCtx, func() {
		cancel()
		wg.Wait()
		signal.Stop(signals)
	}
}

// stopTasks stops the node's tasks because the machine is shutting down.
func (s *supervisor) stopTasks(ctx context.Context) {
	s.manager.stoppingTasks()
	s.tasksStopped = s.agent.StopTasks(ctx) == nil // the agent has logged the error
}

// leaveIfConfigured leaves the cluster if the configuration requests that for the signal. The agent stops even if
// leaving fails.
func (s *supervisor) leaveIfConfigured(ctx context.Context, sig os.Signal) {
	cfg := s.agent.Config()
	switch {
	case sig == os.Interrupt && cfg.LeaveOnInterrupt, sig == syscall.SIGTERM && cfg.LeaveOnTerminate:
	default:
		return
	}
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	if _, err := s.agent.Leave(ctx, true); err != nil {
		s.log.Error("failed to leave the cluster", "signal", sig, "error", err)
	}
}

// reload reloads the configuration. An invalid configuration changes nothing.
func (s *supervisor) reload() {
	s.manager.reloading()
	defer s.manager.ready()
	cfg, warnings, err := config.Load(s.src)
	if err == nil {
		err = s.agent.Reload(cfg)
	} else {
		s.agent.RefuseReload(err)
	}
	if err != nil {
		return // the agent has logged the error
	}

	cfg.Secure = s.agent.Secured() // a member gets its role and its peers from its keys, not from the files
	for _, w := range append(warnings, cfg.Warnings()...) {
		s.log.Warn("configuration", "warning", w)
	}
}

// printBanner prints the agent's identity, its listen addresses and suggested next commands.
func printBanner(a *cli.App, cfg config.Config, ag *agent.Agent) {
	w := a.Out
	name, _ := cli.BuildVersion()
	_, peer, gossip := ag.Addrs()
	var roles []string
	self := ag.Self()
	if self.Server {
		roles = append(roles, "server")
	}
	if self.Client {
		roles = append(roles, "client")
	}
	mode := strings.Join(roles, " and ")
	if cfg.Dev {
		mode += " (development)"
	}
	ui := ag.URL() + "/ui/"
	if ag.Secured() {
		ui += "  (log in with: drover ui)"
	}
	fmt.Fprintf(w, `Drover %s

        Node  %s  (%s)
        Mode  %s
         API  %s
          UI  %s
       Peers  %s
      Gossip  %s
        Data  %s
`, name, cfg.Name, ag.NodeID(), mode, ag.URL(), ui, peer, gossip, cfg.DataDir)
	if addr := ag.NomadAddr(); addr != "" {
		fmt.Fprintf(w, "       Nomad  http://%s  (for Nomad API clients)\n", addr)
	}
	if ag.Secured() {
		fmt.Fprint(w, "      Access  root on this machine, users with a token, invited agents\n")
	}
	fmt.Fprint(w, "\nNext, in another terminal:\n")
	local := "http://" + ag.LocalAddr()
	if ag.Secured() {
		local = "unix://" + ag.Socket()
	}
	// commands would select a different agent
	if t, _ := a.ChooseAgent(a.LocalAgents()); t.URL != "http://"+ag.LocalAddr() {
		fmt.Fprintf(w, "  export DROVER_ADDR=%s\n", local)
	}
	if cfg.Dev {
		fmt.Fprint(w, "  drover job init && drover job run hello.nomad.hcl\n  drover job status hello\n\n")
		return
	}
	fmt.Fprint(w, "  drover server members\n  drover node status\n\n")
}

// runForeground runs `drover agent`.
func runForeground(a *cli.App, cmd *cobra.Command, src config.Sources) error {
	return runAgent(cmd.Context(), a, src, nil)
}

// drivers returns the drivers that a test has set, or nil.
func drivers(a *cli.App) map[string]runtime.Driver {
	set, _ := a.Drivers.(map[string]runtime.Driver)
	return set
}

// loadConfig reads and checks a configuration, and prints its warnings.
func loadConfig(a *cli.App, src config.Sources, member bool) (config.Config, error) {
	cfg, warnings, err := config.Load(src)
	cfg.Secure = member || agent.WillHaveKeys(cfg)
	for _, w := range warnings {
		fmt.Fprintln(a.Err, "Warning:", w)
	}
	if err != nil {
		return cfg, err
	}
	if err := cfg.Validate(); err != nil {
		return cfg, err
	}
	for _, w := range cfg.Warnings() {
		fmt.Fprintln(a.Err, "Warning:", w)
	}
	return cfg, nil
}

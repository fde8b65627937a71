package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// leaveWithin bounds how long an agent may take to leave when it is told to end.
const leaveWithin = 30 * time.Second

func runAgent(ctx context.Context, a *cli.App, src config.Sources, how *agent.Membership) error {
	cfg, err := loadConfig(a, src, how != nil)
	if err != nil {
		return err
	}
	started := a.AnnounceStart()
	defer started()
	stopChecks, err := checkStart(ctx, a, cfg, how)
	if err != nil {
		return err
	}
	defer stopChecks()
	temporary := cfg.DataDir == ""
	discard, err := cfg.MakeDataDir()
	if err != nil {
		return err
	}
	log := hclog.NewInterceptLogger(&hclog.LoggerOptions{
		Name: "drover", Level: hclog.LevelFromString(cfg.LogLevel), JSONFormat: cfg.LogJSON, Output: a.Err,
	})
	manager := newNotifier(a.Getenv, log)
	name, _ := cli.BuildVersion()
	ag, err := agent.Open(ctx, cfg, agent.Options{
		Version: name, Logger: log, Drivers: a.Drivers, Ready: manager.ready,
		Membership: how, ConfineTemplates: a.Drivers == nil,
	})
	if err != nil {
		return errors.Join(err, discard()) // nothing has run in it
	}
	if ag.Secured() {
		defer a.LinkSocket(ag.Socket())()
	}
	hush, err := a.Announce("http://"+ag.LocalAddr(), func() string {
		if ag.Secured() { // since a moment ago, maybe
			return ag.Socket()
		}
		return ""
	})
	if err != nil {
		log.Warn("commands on this machine will not find this agent by themselves", "error", err)
		hush = func() error { return nil }
	}
	started()
	printScreen(a, cfg, ag)
	k := &keeper{app: a, src: src, agent: ag, log: log, manager: manager, terminal: cli.IsTerminal(a.In)}
	ctx, release := k.keep(ctx)
	var inviting sync.WaitGroup
	if ag.Founded() {
		inviting.Go(func() {
			if err := invites(ctx, a, "unix://"+ag.Socket()); err != nil && ctx.Err() == nil {
				log.Warn("nobody is invited yet", "error", err)
			}
		})
	}
	err = ag.Run(ctx)
	manager.stopping()
	release()
	inviting.Wait()
	if err = errors.Join(err, hush()); err != nil {
		return errors.Join(err, ag.Close())
	}
	if !temporary {
		discard = nil
	}
	return k.retire(cfg, discard)
}

// vacateWithin bounds how long the end of the containerd of our own may take.
const vacateWithin = 10 * time.Second

// retire closes an agent that has stopped, and says how to start it again. One that left its cluster, or was a cluster
// of its own, takes along what served its tasks when there are none, and its temporary directory when no job is left
// that would run there again.
func (k *keeper) retire(cfg config.Config, discard func() error) error {
	vacant, over := false, false
	if cfg.Dev || k.agent.Left() {
		ctx, cancel := context.WithTimeout(context.Background(), vacateWithin)
		defer cancel()
		var err error
		if vacant, err = k.agent.Vacate(ctx); err != nil {
			k.log.Warn("cannot end what served this node's tasks", "error", err)
		}
		over = vacant && !k.agent.HasJobs()
	}
	if err := k.agent.Close(); err != nil {
		return err
	}
	if over && discard != nil {
		if err := discard(); err != nil {
			return err
		}
		_, err := fmt.Fprintln(k.app.Out, "\nAgent stopped. Nothing was running, so its data is removed.")
		return err
	}
	if k.agent.Removed() {
		_, err := fmt.Fprintf(k.app.Out, "\nAgent stopped: this node was removed from its cluster.\n%s\n",
			k.agent.RemovalAdvice())
		return err
	}
	tasks := "Its tasks keep running; start"
	if vacant || k.tasksStopped {
		tasks = "Start"
	}
	_, err := fmt.Fprintf(k.app.Out, "\nAgent stopped. %s it again with:\n  --data-dir %s\n", tasks, cfg.DataDir)
	return err
}

// keeper handles the signals of a running agent.
type keeper struct {
	app      *cli.App
	src      config.Sources
	agent    *agent.Agent
	log      hclog.Logger
	manager  *notifier
	terminal bool

	tasksStopped bool
}

// keep returns the context to run the agent with, and a function that releases the signals. The agent first leaves
// the cluster if it is configured to, so its context ends after ctx. SIGHUP reloads the configuration, or ends an
// agent whose terminal is closed. It must not be ignored: tasks would inherit that.
func (k *keeper) keep(ctx context.Context) (run context.Context, release func()) {
	run, end := context.WithCancel(context.WithoutCancel(ctx))
	signals := make(chan os.Signal, 4)
	k.app.Notify(signals, syscall.SIGHUP, os.Interrupt, syscall.SIGTERM, agent.ShutdownSignal)
	var wg sync.WaitGroup
	wg.Go(func() {
		defer end()
		for {
			select {
			case <-run.Done():
				return
			case <-ctx.Done():
				// The signal that ended ctx is on its way here, too.
				select {
				case s := <-signals:
					k.ended(run, s)
				case <-time.After(100 * time.Millisecond):
				}
				return
			case s := <-signals:
				if s == agent.ShutdownSignal {
					k.stopTasks(ctx)
					s = syscall.SIGTERM
				}
				if s != syscall.SIGHUP || k.terminal {
					k.ended(run, s)
					return
				}
				k.reload()
			}
		}
	})
	return run, func() {
		end()
		wg.Wait()
		signal.Stop(signals)
	}
}

// stopTasks stops the node's tasks because the machine is shutting down.
func (k *keeper) stopTasks(ctx context.Context) {
	k.manager.stoppingTasks()
	k.tasksStopped = k.agent.StopTasks(ctx) == nil // the agent has logged the error
}

// ended leaves the cluster if the configuration asks for it on this signal. An agent that may not leave ends all the
// same.
func (k *keeper) ended(ctx context.Context, s os.Signal) {
	cfg := k.agent.Config()
	switch {
	case s == os.Interrupt && cfg.LeaveOnInterrupt, s == syscall.SIGTERM && cfg.LeaveOnTerminate:
	default:
		return
	}
	ctx, cancel := context.WithTimeout(ctx, leaveWithin)
	defer cancel()
	if _, err := k.agent.Leave(ctx, true); err != nil {
		k.log.Error("could not leave the cluster", "signal", s, "error", err)
	}
}

// reload reads the configuration again. An invalid one changes nothing.
func (k *keeper) reload() {
	k.manager.reloading()
	defer k.manager.ready()
	cfg, warnings, err := config.Load(k.src)
	if err == nil {
		err = k.agent.Reload(cfg)
	} else {
		k.agent.RefuseReload(err)
	}
	if err != nil {
		return // the agent has said so
	}
	for _, w := range append(warnings, cfg.Warnings()...) {
		k.log.Warn("configuration", "warning", w)
	}
}

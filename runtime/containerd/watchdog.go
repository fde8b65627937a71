package containerd

import (
	"context"
	"sync"
	"time"

	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/errdefs"
	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/proc"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

// The watchdog counts ticks instead of reading a clock, so that time during which the agent itself did not run is not
// held against the daemon. In an agent, a tick is one second.
const (
	probeTicks = 5   // between a response and the next probe
	idleTicks  = 30  // without a response while the daemon does no work: it is stopped or deadlocked
	busyTicks  = 600 // without a response, whatever the daemon does
)

// watchdog restarts the built-in containerd when it hangs. Containers keep running: they are children of their shims.
type watchdog struct {
	tick time.Duration
	log  hclog.Logger

	find    func() (processID, bool)               // the daemon, if it is running
	probe   func(context.Context) bool             // sends a request and reports whether a response arrived
	busy    func(processID) bool                   // whether there is a reason for the daemon to be slow
	restart func(context.Context, processID) error // kills the daemon and starts a new one
}

// watchdog returns the driver's watchdog. It finds the process through the PID file in the data directory, which only
// the built-in daemon has. It does not use the driver's connection, which a hung daemon may block.
func (d *Driver) watchdog(tick time.Duration) *watchdog {
	daemon := NewDaemon(DaemonConfig{Dir: d.cfg.dir()})
	return &watchdog{
		tick: tick, log: d.log,
		find: func() (processID, bool) {
			pid := daemon.PID()
			start, _, err := processStart(pid)
			return processID{pid, start}, err == nil
		},
		probe: func(ctx context.Context) bool {
			return probeDatabase(namespaces.WithNamespace(ctx, d.cfg.Namespace), daemon.Address())
		},
		busy: func(p processID) bool { return isBusy(p.pid, daemon.Address()) },
		restart: func(ctx context.Context, p processID) error {
			ctx, cancel := context.WithTimeout(ctx, startTimeout)
			defer cancel()
			if err := p.kill(ctx); err != nil {
				return err
			}
			_, _, err := d.session(ctx)
			return err
		},
	}
}

func (w *watchdog) run(ctx context.Context) {
	for pause.Aligned(ctx, probeTicks*w.tick) == nil {
		p, ok := w.find()
		if !ok {
			continue // the next request starts it
		}
		start := time.Now()
		if !w.hangs(ctx, p) {
			continue
		}
		w.log.Error("the built-in containerd is not responding; restarting it, containers keep running", "pid", p.pid,
			"for", time.Since(start).Round(time.Second))
		if err := w.restart(ctx, p); err != nil && ctx.Err() == nil {
			// The fingerprint reports this as DriverFailing.
			w.log.Error("cannot restart the built-in containerd", "error", err)
		}
	}
}

// hangs probes the daemon until it responds, exits or reaches a limit. Probes have no timeout: any response counts,
// however late.
func (w *watchdog) hangs(ctx context.Context, p processID) bool {
	ctx, stop := context.WithCancel(ctx)
	var probing sync.WaitGroup
	defer probing.Wait()
	defer stop()
	probing.Go(func() {
		defer stop()
		for !w.probe(ctx) && pause.For(ctx, w.tick) == nil {
		}
	})
	for idle, all := 0, 0; idle < idleTicks && all < busyTicks; all++ {
		if pause.For(ctx, w.tick) != nil {
			return false
		}
		if now, ok := w.find(); !ok || now != p {
			return false
		}
		if !w.busy(p) {
			idle++
		}
	}
	return ctx.Err() == nil
}

// probeDatabase sends a request that reads the daemon's database, and reports whether the daemon responded.
func probeDatabase(ctx context.Context, address string) bool {
	if !isListening(address) {
		return false
	}
	cl, err := dialClient(address, busyTicks*time.Second)
	if err != nil {
		return false
	}
	defer cl.Close()
	_, err = cl.ContainerService().Get(ctx, "drover-probe")
	return err == nil || errdefs.IsNotFound(err) || ctx.Err() == nil && !images.IsDaemonUnavailable(err)
}

// isBusy reports whether a daemon is running, is waiting for a CPU or a disk, or has not finished starting. A restart
// would not help such a daemon.
func isBusy(pid int, address string) bool {
	now := proc.ReadSample(pid)
	return now.Runnable || !now.Stopped && !isListening(address) // it listens once it has reconnected to all shims
}

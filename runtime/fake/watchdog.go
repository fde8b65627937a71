package fake

import (
	"maps"
	"syscall"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// watchdog is a machine's runtime.Watchdog. Like the real one, it works without an agent. Its fields are guarded by
// Machine.mu.
type watchdog struct {
	m      *Machine
	rate   float64       // speed of the machine's clock; 1 is correct
	base   time.Duration // the clock's reading at since
	since  time.Time
	leases map[string]time.Duration
	timer  *time.Timer // fires at the next deadline; nil if there is none
}

// Watchdog returns the watchdog of the driver's machine.
func (d *Driver) Watchdog() runtime.Watchdog { return d.m.watchdog }

// SetClockRate sets the speed of the clock with which the machine measures leases. At 0.9 it loses 10%.
func (m *Machine) SetClockRate(rate float64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	w := m.watchdog
	w.base, w.since = w.now(), time.Now()
	w.rate = rate
	w.enforce()
}

func (w *watchdog) now() time.Duration {
	return w.base + time.Duration(w.rate*float64(time.Since(w.since)))
}

// Now implements runtime.Watchdog.
func (w *watchdog) Now() time.Duration {
	w.m.mu.Lock()
	defer w.m.mu.Unlock()
	return w.now()
}

// Leases implements runtime.Watchdog.
func (w *watchdog) Leases() map[string]time.Duration {
	w.m.mu.Lock()
	defer w.m.mu.Unlock()
	return maps.Clone(w.leases)
}

// Set implements runtime.Watchdog.
func (w *watchdog) Set(renewed map[string]time.Duration) error {
	w.m.mu.Lock()
	defer w.m.mu.Unlock()
	next := map[string]time.Duration{}
	for id, t := range w.m.tasks {
		if at, ok := w.leases[id.AllocID]; ok && t.running(time.Now()) {
			next[id.AllocID] = at
		}
	}
	maps.Copy(next, renewed)
	w.leases = next
	w.enforce()
	return nil
}

// Check implements runtime.Watchdog.
func (w *watchdog) Check() error { return nil }

// enforce signals the tasks whose deadlines have passed, and sets the timer for the next deadline.
func (w *watchdog) enforce() {
	if w.timer != nil {
		w.timer.Stop()
		w.timer = nil
	}
	now, next := w.now(), time.Duration(0)
	for alloc, renewed := range w.leases {
		deadline := renewed + state.LeaseStopAfter
		switch {
		case now >= renewed+state.LeaseKillAfter:
			w.signal(alloc, syscall.SIGKILL)
			continue
		case now >= deadline:
			w.signal(alloc, syscall.SIGTERM)
			deadline = renewed + state.LeaseKillAfter
		}
		if next == 0 || deadline < next {
			next = deadline
		}
	}
	if next != 0 {
		w.timer = time.AfterFunc(time.Duration(float64(next-now)/w.rate)+time.Microsecond, func() {
			w.m.mu.Lock()
			defer w.m.mu.Unlock()
			w.enforce()
		})
	}
}

func (w *watchdog) signal(alloc string, sig syscall.Signal) {
	for id, t := range w.m.tasks {
		if id.AllocID == alloc && t.running(time.Now()) {
			t.signal(sig)
		}
	}
}

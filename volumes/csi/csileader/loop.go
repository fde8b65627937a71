package csileader

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/csi/csiplan"
)

const (
	// passInterval is the minimum time between passes, each of which reads all jobs, nodes and volumes.
	passInterval = 100 * time.Millisecond
	// maxCallsPerPlugin limits concurrent calls, so that a plugin that hangs delays no other.
	maxCallsPerPlugin = 16
	minRetryDelay     = time.Second
	maxRetryDelay     = time.Minute
)

// Config is what the loop needs from a leader during one term.
type Config struct {
	Store  *state.Store
	Term   uint64
	Now    func() int64 // cluster time
	Commit func(context.Context, state.Command) error
	Dial   Dialer
	Open   func(key []byte, name string, sealed []byte) ([]byte, error) // decrypts secrets
	Log    hclog.Logger
}

// callKey identifies a call across passes.
type callKey struct{ volume, step, node string }

func keyOf(c csiplan.Call) callKey {
	k := callKey{volume: c.Volume.CSI.ID, step: c.Step}
	if c.Claim != nil {
		k.node = c.Claim.NodeID
	}
	return k
}

// retry is the delay of a call that has failed.
type retry struct {
	backoff pause.Backoff
	at      time.Time
	inputs  string // see inputsOf
}

// inputsOf summarizes what an operator can change to make a failing call succeed. A change ends the delay.
func inputsOf(c csiplan.Call) string {
	return fmt.Sprint(c.Controller.AllocID, c.Volume.CSI.Sealed, c.Volume.CapacityMinMB)
}

// outcome is the end of a call.
type outcome struct {
	call   csiplan.Call
	failed bool
	err    error // the result could not be committed
}

type loop struct {
	Config
	wg      sync.WaitGroup
	done    chan outcome
	running map[string]csiplan.Call // by state.CSIVolume.ID
	retries map[callKey]*retry
}

// Run advances all CSI volumes until ctx is canceled or a command cannot be committed.
func Run(ctx context.Context, cfg Config) error {
	l := &loop{Config: cfg, done: make(chan outcome), running: map[string]csiplan.Call{},
		retries: map[callKey]*retry{}}
	defer l.wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for {
		keys := []state.Key{state.KeyVolumes()}
		had := hasCSIVolumes(l.Store.Snapshot())
		if had {
			keys = append(keys, state.KeyNodes(), state.KeyAllocs(), state.KeyJobs())
		}
		changed := l.Store.Watch(keys...)
		wake, err := l.pass(ctx)
		if err == nil && had == hasCSIVolumes(l.Store.Snapshot()) {
			err = l.wait(ctx, changed, wake)
		}
		changed.Stop()
		if err = errors.Join(err, pause.For(ctx, passInterval)); err != nil {
			return err
		}
	}
}

func hasCSIVolumes(snap *state.Snapshot) bool {
	for v := range snap.Volumes() {
		if v.CSI != nil {
			return true
		}
	}
	return false
}

func hasForcedDetach(snap *state.Snapshot) bool {
	forced := func(c state.CSIClaim) bool { return c.Forced && c.State == state.CSIClaimDetaching }
	for v := range snap.Volumes() {
		if v.CSI != nil && slices.ContainsFunc(v.CSI.Claims, forced) {
			return true
		}
	}
	return false
}

// pass commits the steps that need no plugin and starts the calls that are due. It returns when the next delay ends.
func (l *loop) pass(ctx context.Context) (wake time.Time, err error) {
	snap := l.Store.Snapshot()
	commands, calls := csiplan.Decide(snap, l.Now())
	if hasForcedDetach(snap) { // its time limits pass without a change of the state
		wake = time.Now().Add(time.Second)
	}
	due := map[callKey]bool{}
	for _, c := range calls {
		due[keyOf(c)] = true
		if r := l.retries[keyOf(c)]; r != nil && r.inputs == inputsOf(c) && time.Now().Before(r.at) {
			if wake.IsZero() || r.at.Before(wake) {
				wake = r.at
			}
		} else if l.mayStart(c) {
			l.start(ctx, snap, c)
		}
	}
	maps.DeleteFunc(l.retries, func(k callKey, _ *retry) bool { return !due[k] })
	for _, cmd := range commands {
		if err := l.Commit(ctx, cmd); err != nil {
			return wake, fmt.Errorf("advance a CSI volume: %w", err)
		}
	}
	return wake, nil
}

// mayStart allows one call at a time for each volume, and one attach or detach for each node of a plugin. Cloud
// providers assign the same device name to concurrent attachments.
func (l *loop) mayStart(c csiplan.Call) bool {
	if _, busy := l.running[c.Volume.CSI.ID]; busy {
		return false
	}
	calls := 0
	for _, other := range l.running {
		if other.Controller.ID != c.Controller.ID {
			continue
		}
		calls++
		if c.Claim != nil && other.Claim != nil && c.Claim.NodeID == other.Claim.NodeID {
			return false
		}
	}
	return calls < maxCallsPerPlugin
}

func (l *loop) start(ctx context.Context, snap *state.Snapshot, c csiplan.Call) {
	l.running[c.Volume.CSI.ID] = c
	l.wg.Go(func() {
		result := outcome{call: c}
		result.failed, result.err = l.perform(ctx, snap, c)
		select {
		case l.done <- result:
		case <-ctx.Done():
		}
	})
}

// wait returns when the state has changed, a delay is over or a call has ended.
func (l *loop) wait(ctx context.Context, changed *state.Watch, wake time.Time) error {
	var timeout <-chan time.Time
	if !wake.IsZero() {
		timeout = time.After(time.Until(wake))
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-changed.C():
	case <-timeout:
	case o := <-l.done:
		if err := l.record(o); err != nil {
			return err
		}
	}
	for {
		select {
		case o := <-l.done:
			if err := l.record(o); err != nil {
				return err
			}
		default:
			return nil
		}
	}
}

func (l *loop) record(o outcome) error {
	delete(l.running, o.call.Volume.CSI.ID)
	if o.failed {
		k := keyOf(o.call)
		if l.retries[k] == nil {
			l.retries[k] = &retry{backoff: pause.Backoff{Initial: minRetryDelay, Max: maxRetryDelay}}
		}
		r := l.retries[k]
		r.at, r.inputs = time.Now().Add(r.backoff.Next()), inputsOf(o.call)
	}
	return o.err
}

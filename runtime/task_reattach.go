package runtime

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/drover-io/drover/state"
)

// reattach reconciles the recorded phase with the driver's state. It runs once per agent process.
func (t *task) reattach(ctx context.Context) {
	tr := t.record()
	if tr.Phase == phaseDead || t.driver == nil {
		t.markStateKnown()
		return
	}
	t.inheritLease()

	queryCtx := t.killCtx
	if tr.Phase == phaseStarting {
		queryCtx = ctx // the task may be running, so query even if it was killed, to stop it gracefully
	}
	var run RunState
	var found Found
	ok := t.a.retry(queryCtx, "cannot list the driver's tasks", func(ctx context.Context) (err error) {
		run, found, err = t.runState(ctx, tr)
		return err
	})
	if !ok {
		return // the task was killed, or the agent is stopping
	}

	// A poststop task cleans up on this node, so it runs even if the allocation was rescheduled.
	t.needsConfirmation = t.a.restored && run != RunRunning && t.a.record().task(t.name).Hook() != state.HookPoststop
	switch {
	case run == RunAbsent && tr.Phase != phaseRunning:
		if tr.Phase == phaseStarting {
			t.a.updateInMemory(t.change(func(tr *taskRecord) { tr.Phase = phasePending }))
		}
	case run == RunCreated:
		// Persisted before prepare removes the run, because an interrupted removal can look like an exit. Older agents
		// recorded such a task as running.
		t.persist(ctx, func(tr *taskRecord) { tr.Phase, tr.Runs = phasePending, max(tr.Runs, 1) },
			newEvent(EventSetup, "the agent stopped before the task had started; starting it again"))
	case run == RunRunning:
		t.persist(ctx, func(tr *taskRecord) {
			if tr.Phase != phaseRunning || tr.State.StartedAt == 0 {
				tr.State.StartedAt = time.Now().UnixNano()
				port, _ := strconv.ParseUint(found.Labels[LabelExposedPort], 10, 16) // only containers have the label
				tr.State.ExposedPort = uint16(port)
			}
			tr.Phase, tr.Runs = phaseRunning, max(tr.Runs, 1)
		}, newEvent(EventReattached, "still running after the agent restarted"))
		t.a.updateCgroup() // an older agent may have started the task without a weight
		t.a.thaw()
	default: // the task exited or vanished in the meantime; Wait returns the result or reports it as lost
		t.persist(ctx, func(tr *taskRecord) { tr.Phase, tr.Runs = phaseRunning, max(tr.Runs, 1) })
		return
	}
	t.markStateKnown()
}

// runState returns the state of the run that tr describes.
func (t *task) runState(ctx context.Context, tr taskRecord) (RunState, Found, error) {
	found, exists, err := t.driver.find(ctx, t.id)
	awaitsRestart := tr.Phase == phasePending && tr.Runs > 0 // the driver has at most an old run, which prepare removes
	if err != nil || !exists || awaitsRestart {
		return RunAbsent, found, err
	}

	confirmed := found.Running && tr.Phase == phaseRunning
	if reader, ok := t.driver.driver.(StateReader); ok && !confirmed {
		run, err := reader.State(ctx, t.id)
		if err != nil {
			return RunAbsent, found, fmt.Errorf("task %q: %w", t.name, err)
		}
		return run, found, nil
	}

	if found.Running {
		return RunRunning, found, nil
	}
	return RunExited, found, nil
}

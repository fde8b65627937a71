package dockermove

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/docker"
	"github.com/drover-io/drover/state"
)

// move is a move in progress.
type move struct {
	*Survey
	apply  Applier
	home   string // see placement
	ports  handover
	record *record

	stopped   []docker.Container // the project's, when the copy began
	tookPorts bool               // the node may have the ports
	submitted bool               // the cluster may have the job
}

// Move shows the plan, asks, and moves a project for which Check has passed. After a failure or a signal, it returns
// the project to Docker.
func (s *Survey) Move(ctx context.Context, apply Applier) error {
	// The scheduler places nothing on a volume that waits for its files, so only the next plan can tell.
	isLeftover := func(v *volumeCopy) bool { return v.existing != absent }
	isFinal := !slices.ContainsFunc(s.copies, isLeftover)
	p, err := s.plan(ctx, apply, isFinal)
	if err != nil {
		return err
	}
	if p.home == "" && len(s.nodes) == 1 {
		p.home = s.nodes[0].ID
	}

	ports, err := s.planPorts(ctx)
	if err != nil {
		return err
	}
	fmt.Fprint(s.App.Out, s.describe(p, ports))
	if err := s.checkPlacement(ctx, p); err != nil || s.DryRun {
		return err
	}

	if !s.Yes {
		s.Release(ctx) // the answer may never come
		if err := s.App.Confirm(fmt.Sprintf("Move project %q?", s.Job.ID)); err != nil {
			return fmt.Errorf("%w; nothing was moved", err)
		}
	}

	m := &move{Survey: s, apply: apply, home: p.home, ports: ports, record: s.newRecord()}
	return m.run(ctx)
}

// Finish completes a move in the stage Submitted. The job may have served since, so nothing is copied again, and
// only the user can decide to go back.
func (s *Survey) Finish(ctx context.Context, apply Applier) error {
	fmt.Fprintf(s.App.Out, "The data of project %q was copied before the interruption. It remains to wait until the "+
		"job is healthy.\n", s.Job.ID)
	if s.DryRun {
		return nil
	}

	m := &move{Survey: s, apply: apply, record: s.earlier}
	if err := m.await(ctx); err != nil {
		fmt.Fprintf(s.App.Err, "The move has not finished. Job %q stays on Drover, where it may have written data.\n"+
			"Repeat the command once it is healthy, or go back to Docker's older data with: %s\n", s.Job.ID,
			s.backCommand(s.Job.Namespace, s.Job.ID))
		return err
	}

	m.conclude(ctx)
	return nil
}

// SayInterrupted tells the user if an earlier move has left Docker's project stopped.
func (s *Survey) SayInterrupted() {
	if s.earlier.holdsDocker() && s.earlier.Phase != moved {
		fmt.Fprintf(s.App.Err, "An earlier move of project %q was interrupted. To go back instead, run: %s\n", s.Job.ID,
			s.backCommand(s.Job.Namespace, s.Job.ID))
	}
}

// run takes the steps, and goes back if they fail.
func (m *move) run(ctx context.Context) error {
	running, release := m.holdSignals(ctx)
	defer release()
	defer m.Release(ctx)

	err := m.steps(running)
	if err == nil {
		m.conclude(ctx)
		return nil
	}

	if ctx.Err() != nil {
		err = ctx.Err()
	} else if running.Err() != nil {
		err = context.Cause(running)
	}

	// Docker's project need not wait for the cluster, which may be what has failed.
	if !m.tookPorts && !m.earlier.holdsDocker() {
		m.record.Ports = nil
	}
	if m.submitted {
		m.record.Aborted = true
	}
	if backErr := m.goBack(context.WithoutCancel(ctx), m.record, m.submitted, m.App.Err); backErr != nil {
		// An exit code in err would keep backErr from being printed.
		return fmt.Errorf("the move has failed (%s), and %w", cli.FirstLine(err.Error()), backErr)
	}
	return err
}

// conclude cleans up after a move that has succeeded, and reports it.
func (m *move) conclude(ctx context.Context) {
	m.removeOldReaders(context.WithoutCancel(ctx))
	fmt.Fprintf(m.App.Out, "Project %q has moved to Drover.\nTo go back: %s\n", m.Job.ID,
		m.backCommand(m.Job.Namespace, m.Job.ID))
}

// removeOldReaders deletes the readers of a killed move, which would keep Docker from deleting its volumes.
func (m *move) removeOldReaders(ctx context.Context) {
	var readers []string
	for _, c := range m.all {
		if c.Config.Labels[docker.ReaderLabel] == m.Job.ID {
			readers = append(readers, c.ID)
		}
	}
	_ = m.Engine.Remove(ctx, readers) // they do no other harm, and may be gone
}

// holdSignals keeps signals from ending the process until release is called, so that it can go back first. All but
// SIGPIPE cancel the context. A closed connection raises that one too, so lost output is noticed by its write error.
func (m *Mover) holdSignals(parent context.Context) (ctx context.Context, release func()) {
	ending := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // nohup asks for the move to continue
		ending = append(ending, syscall.SIGHUP)
	}

	signals, broken := make(chan os.Signal, 1), make(chan os.Signal, 1)
	m.App.Notify(signals, ending...)
	m.App.Notify(broken, syscall.SIGPIPE)

	ctx, cancel := context.WithCancelCause(parent)
	go func() { // ends with ctx
		select {
		case received := <-signals:
			cancel(fmt.Errorf("the move was interrupted by the signal %q", received))
		case <-ctx.Done():
		}
	}()
	return ctx, func() {
		cancel(nil)
		signal.Stop(signals)
		signal.Stop(broken)
	}
}

func (m *move) steps(ctx context.Context) error {
	steps := []struct {
		title string
		take  func(context.Context) error
	}{
		{"Importing the images", func(ctx context.Context) error { return m.Import(ctx, m.apply, m.home) }},
		{"Creating the volumes", m.createVolumes},
		{"Stopping the project on Docker", m.stop},
		{"Copying the data", m.copyData},
		{"Keeping Docker from starting the project again", m.disarm},
		{"Taking over the ports", m.takePorts},
		{"Starting the project on Drover", m.start},
	}

	for i, step := range steps {
		if _, err := fmt.Fprintf(m.App.Out, "[%d/%d] %s.\n", i+1, len(steps), step.title); err != nil {
			return fmt.Errorf("print the progress: %w", err)
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := step.take(ctx); err != nil {
			return err
		}
	}
	return nil
}

// stop records the way back, and stops the containers in the reverse order of their dependencies.
func (m *move) stop(ctx context.Context) error {
	now, err := m.Engine.Containers(ctx)
	if err != nil {
		return err
	}
	same := func(a, b docker.Container) bool { return a.ID == b.ID && a.Restart() == b.Restart() }
	if !slices.EqualFunc(m.servicesIn(now), m.containers, same) {
		return errors.New("the containers in Docker have changed since the plan was made; run the command again")
	}

	m.record.Ports = sortedSet(m.record.Ports, m.ports.reserved)
	if err := m.save(context.WithoutCancel(ctx), m.record, moving); err != nil {
		return err
	}
	fmt.Fprintf(m.App.Out, "If this command is killed, repeat it, or go back with: %s\n",
		m.backCommand(m.Job.Namespace, m.Job.ID))

	// The engine continues a stop whose client has gone, and would then stop a container that was started again.
	lasting := context.WithoutCancel(ctx)
	for _, wave := range slices.Backward(m.record.waves()) {
		if err := insist(lasting, 0, func() error { return m.Engine.Stop(lasting, idsOf(wave)) }); err != nil {
			return err
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	return nil
}

// copyData copies the volumes, and meanwhile does what else needs the project to be stopped.
func (m *move) copyData(ctx context.Context) error {
	work, ctx := errgroup.WithContext(ctx)
	work.Go(func() error { return m.copyVolumes(ctx) })
	work.Go(func() error { return m.apply.Reread(ctx) })
	work.Go(func() error { return m.checkStopped(ctx) })
	return work.Wait()
}

// checkStopped returns an error if a container may have written to the data since the first call.
func (m *move) checkStopped(ctx context.Context) error {
	all, err := m.Engine.Containers(ctx)
	if err != nil {
		return err
	}

	now, before := m.servicesIn(all), m.stopped
	for _, c := range now {
		same := func(o docker.Container) bool { return o.ID == c.ID && o.State.StartedAt == c.State.StartedAt }
		if c.State.Running || (before != nil && !slices.ContainsFunc(before, same)) {
			return fmt.Errorf("something has started container %s during the copy", c.Title())
		}
	}
	for _, v := range m.copies {
		for _, p := range v.parts {
			if c := m.writer(all, p.Source); c != nil {
				return fmt.Errorf("container %s writes to %s during the copy", c.Title(), p)
			}
		}
	}

	m.stopped = now
	return nil
}

// disarm keeps the containers stopped when Docker restarts. Before this step, a reboot would start the project again.
func (m *move) disarm(ctx context.Context) error {
	armed := slices.DeleteFunc(slices.Clone(m.record.Containers), func(c original) bool { return c.Restart == "no" })
	lasting := context.WithoutCancel(ctx)
	if err := insist(lasting, 0, func() error { return m.Engine.SetRestart(lasting, "no", idsOf(armed)) }); err != nil {
		return err
	}
	return m.checkStopped(ctx)
}

func (m *move) start(ctx context.Context) error {
	// A canceled request could register the job after going back has found none.
	err := m.apply.Submit(context.WithoutCancel(ctx))
	refused := errors.Is(err, api.ErrConflict) || errors.Is(err, api.ErrInvalid) || errors.Is(err, api.ErrForbidden)
	m.submitted = !refused
	if err != nil {
		return err
	}
	return m.await(ctx)
}

// await waits until the job is healthy on the right nodes, and records that.
func (m *move) await(ctx context.Context) error {
	// From now on the volumes may have the only copy of something, even if this command is killed.
	if !m.record.Used {
		m.record.Used = true
		if err := m.save(context.WithoutCancel(ctx), m.record, moving); err != nil {
			return err
		}
	}
	if err := m.apply.Wait(ctx); err != nil {
		return err
	}

	allocs, err := m.allocations(ctx, m.record)
	if err != nil {
		return err
	}
	for _, a := range allocs {
		reason := m.needsDocker(a.TaskGroup)
		if reason != "" && a.Index == 0 && a.DesiredStatus == state.DesiredRun && a.NodeID != m.node.ID {
			return fmt.Errorf("service %q has started on node %s instead of %s: %s", a.TaskGroup, a.NodeName,
				m.node.Name, reason)
		}
	}

	if err := m.awaitDeployment(ctx, allocs); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	m.record.Aborted = false
	return m.save(context.WithoutCancel(ctx), m.record, moved)
}

// awaitDeployment waits until the deployment has succeeded, because a service without a health check is ready as soon
// as it runs. ready has the allocations at that time. Earlier crashes are usual while a dependency starts.
func (m *move) awaitDeployment(ctx context.Context, ready []api.AllocListItem) error {
	fmt.Fprintln(m.App.Out, "The project is up. Waiting until its deployment has succeeded.")
	return retry(ctx, m.Timeout, func() (bool, error) {
		j, _, err := m.Cluster.Job(ctx, m.Job.ID, api.QueryOptions{Namespace: m.Job.Namespace})
		if err != nil {
			return cli.IsNotFound(err), err
		}
		now, err := m.allocations(ctx, m.record)
		if err != nil {
			return false, err
		}
		if service := crashedSince(ready, now); service != "" {
			return true, fmt.Errorf("service %q has crashed on Drover after it had started", service)
		}

		switch r := j.Rollout; {
		case r == nil || r.Status == state.RolloutSuccessful || r.Proven:
			return true, nil
		case r.Ended():
			return true, fmt.Errorf("the deployment has not succeeded: %s", cmp.Or(r.Description, r.Status))
		}
		return false, fmt.Errorf("the deployment has not succeeded within %s", m.Timeout)
	})
}

// crashedSince returns a task that has failed or restarted between two listings, or "".
func crashedSince(before, now []api.AllocListItem) string {
	earlier := map[string]map[string]state.TaskState{}
	for _, a := range before {
		earlier[a.ID] = a.TaskStates
	}

	for _, a := range now {
		for name, t := range a.TaskStates {
			if was := earlier[a.ID][name]; t.Restarts > was.Restarts || (t.Failed && !was.Failed) {
				return name
			}
		}
	}
	return ""
}

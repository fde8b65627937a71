package dockermove

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/docker"
	"github.com/drover-io/drover/state"
)

const (
	// stopTime is how long going back waits for the job to stop, which includes waiting for the cluster to respond.
	stopTime = 5 * time.Minute
	// startTime is how long a container may fail to start, because Drover is still closing its ports.
	startTime = 20 * time.Second
	// healthTime is how long containers wait for the health check of a dependency.
	healthTime = 2 * time.Minute
	// deleteTime is how long going back tries to delete a volume.
	deleteTime = 10 * time.Second
)

// Consent has the flags of going back.
type Consent struct {
	Yes   bool // do not ask
	Prune bool // go back although Docker has lost containers or data
}

// GoBack undoes the move of a project, however far it has come.
func (m *Mover) GoBack(ctx context.Context, project string, consent Consent) error {
	all, err := m.Engine.Containers(ctx)
	if err != nil {
		return err
	}
	r, err := readRecord(all, project)
	switch {
	case err != nil:
		return err
	case r == nil:
		return fmt.Errorf("no move of project %q is recorded in Docker\n  Select the engine that it has moved from "+
			"with DOCKER_HOST. If its containers were deleted, run `drover job delete %[1]s` and "+
			"`docker compose up -d`", project)
	case r.Phase == returned:
		m.sayWhereItRuns(ctx, project, m.App.Out)
		return nil
	case !m.isDestination(ctx, r):
		return fmt.Errorf("project %q has moved to another cluster; select it with --context or --address", project)
	}

	if !consent.Prune {
		if err := m.checkIntact(ctx, r, all); err != nil {
			return fmt.Errorf("nothing was stopped because %w\n  To delete the job anyway, add --prune, and then run "+
				"`docker compose up -d`", err)
		}
	}
	if !consent.Yes && m.mayHaveServed(ctx, r) {
		fmt.Fprintf(m.App.Out, "Job %q is deleted, and Docker continues with its data from before the move. What was "+
			"written on Drover is not copied back.\n", project)
		if err := m.App.Confirm(fmt.Sprintf("Return project %q to Docker?", project)); err != nil {
			return fmt.Errorf("%w; nothing was stopped", err)
		}
	}

	r.Aborted = false // the job may have run for any time since
	_, release := m.holdSignals(ctx)
	defer release()
	return m.goBack(context.WithoutCancel(ctx), r, true, m.App.Out)
}

// isDestination reports whether the project has moved to this cluster. If an ID is unknown, the volumes tell.
func (m *Mover) isDestination(ctx context.Context, r *record) bool {
	id := m.clusterID(ctx)
	if id != "" && r.Cluster != "" {
		return id == r.Cluster
	}

	for name := range r.Volumes {
		// A cluster that does not respond is waited for later.
		if v, err := m.volume(ctx, r.Namespace, name); err != nil || r.made(v) {
			return true
		}
	}
	return len(r.Volumes) == 0 || !r.Used
}

// mayHaveServed reports whether the job was submitted, or that is unknown.
func (m *Mover) mayHaveServed(ctx context.Context, r *record) bool {
	if r.Used {
		return true
	}
	_, _, err := m.Cluster.Job(ctx, r.Project, api.QueryOptions{Namespace: r.Namespace})
	return !cli.IsNotFound(err)
}

// checkIntact returns an error if Docker has lost data that was copied, or a container that ran.
func (m *Mover) checkIntact(ctx context.Context, r *record, all []docker.Container) error {
	defer m.Release(ctx)
	volumes, err := m.Engine.Volumes(ctx)
	if err != nil {
		return err
	}

	for _, source := range r.Sources {
		// Reading a volume would create it.
		isSource := func(v docker.Volume) bool { return v.Name == source.Volume }
		if source.Volume != "" && !slices.ContainsFunc(volumes, isSource) {
			return fmt.Errorf("the project's data is gone from Docker, which no longer has %s", source)
		}

		if contents, err := m.Engine.Peek(ctx, source); err != nil {
			return fmt.Errorf("the project's data in Docker's %s cannot be read: %w", source, err)
		} else if contents.Empty {
			return fmt.Errorf("the project's data is gone from Docker, where %s is empty", source)
		}
	}

	for _, c := range r.Containers {
		if c.Running && find(all, c.ID) == nil {
			return fmt.Errorf("the engine no longer has container %s", c.Name)
		}
	}
	return nil
}

// sayWhereItRuns reports the outcome of going back. A project that was down stays so.
func (m *Mover) sayWhereItRuns(ctx context.Context, project string, out io.Writer) {
	runs := func(c docker.Container) bool { return c.State.Running && c.Config.Labels[projectLabel] == project }
	switch all, err := m.Engine.Containers(ctx); {
	case err != nil:
		fmt.Fprintf(out, "Project %q has left Drover. It is unknown whether Docker runs it: %v\n", project, err)
	case slices.ContainsFunc(all, runs):
		fmt.Fprintf(out, "Project %q is back on Docker.\n", project)
	default:
		fmt.Fprintf(out, "Project %q has left Drover, and Docker is not running it. To start it, run `docker compose "+
			"up -d` in its directory.\n", project)
	}
}

func find(all []docker.Container, id string) *docker.Container {
	if i := slices.IndexFunc(all, func(c docker.Container) bool { return c.ID == id }); i >= 0 {
		return &all[i]
	}
	return nil
}

// goBack deletes the job, if the cluster may have it, and restores Docker's project. It ignores errors of out.
func (m *Mover) goBack(ctx context.Context, r *record, submitted bool, out io.Writer) error {
	fmt.Fprintf(out, "Returning project %q to Docker.\n", r.Project)
	again := "Try again with: " + m.backCommand(r.Namespace, r.Project)

	if submitted {
		if err := m.deleteJob(ctx, r, out); err != nil {
			return fmt.Errorf("job %q may still be running, so Docker's project was not started: %w\n  %s\n  If "+
				"the cluster is gone, run:%s", r.Project, err, again, r.manualCommands())
		}
	}
	if r.holdsDocker() {
		if err := m.returnPorts(ctx, r); err != nil {
			m.App.Warnf("%s may still be Drover's: %v", describePorts(r.Ports), err)
		}
		if err := m.restore(ctx, r); err != nil {
			return fmt.Errorf("the project has not started on Docker: %w\n  %s", err, again)
		}
	}

	if err := m.forget(ctx, r); err != nil {
		m.App.Warnf("%v; to clean up, run: %s", err, m.backCommand(r.Namespace, r.Project))
	}
	if r.Used && len(r.Volumes) > 0 {
		fmt.Fprintf(out, "What was written on Drover is not copied back. It stays in these volumes until you delete "+
			"them or move again: %s.\n", strings.Join(slices.Sorted(maps.Keys(r.Volumes)), ", "))
	}
	m.sayWhereItRuns(ctx, r.Project, out)
	return nil
}

// manualCommands returns the commands that do what restore does, each on a new line.
func (r *record) manualCommands() (text string) {
	for _, c := range r.Containers {
		if c.Restart != "no" {
			text += fmt.Sprintf("\n    docker update --restart %s %s", c.Restart, c.Name)
		}
	}
	for _, c := range slices.Concat(r.waves()...) {
		text += "\n    docker start " + c.Name
	}
	return text
}

func (m *Mover) allocations(ctx context.Context, r *record) ([]api.AllocListItem, error) {
	list := func(ctx context.Context, q api.QueryOptions) ([]api.AllocListItem, api.QueryMeta, error) {
		return m.Cluster.JobAllocations(ctx, r.Project, q)
	}
	allocs, _, err := api.All(ctx, list, api.QueryOptions{Namespace: r.Namespace})
	return allocs, err
}

// deleteJob stops the job, waits until its tasks have ended, and deletes it with its routes.
func (m *Mover) deleteJob(ctx context.Context, r *record, out io.Writer) error {
	waits := false
	return retry(ctx, stopTime, func() (bool, error) {
		err := m.deleteJobStep(ctx, r)
		if cli.IsNotFound(err) {
			return true, nil
		}
		if errors.Is(err, api.ErrUnreachable) && !waits {
			fmt.Fprintf(out, "Waiting up to %s for the cluster to respond.\n", stopTime)
			waits = true
		}
		return errors.Is(err, api.ErrForbidden) || errors.As(err, new(EngineError)), err
	})
}

// deleteJobStep does what the job's state calls for. Only api.ErrNotFound means that nothing is left to do.
func (m *Mover) deleteJobStep(ctx context.Context, r *record) error {
	w := api.WriteOptions{Namespace: r.Namespace}
	j, _, err := m.Cluster.Job(ctx, r.Project, api.QueryOptions{Namespace: r.Namespace})
	if err != nil {
		return err
	}

	// This also shows that the engine responds, without which the job had better keep running.
	if r.Phase != returning {
		r.Used = true
		if err := insist(ctx, 0, func() error { return m.save(ctx, r, returning) }); err != nil {
			return EngineError{err}
		}
	}
	if !j.Stop {
		if _, err := m.Cluster.StopJob(ctx, r.Project, false, w); err != nil {
			return err
		}
	}

	// A purge would hide an allocation whose node is silent. On another machine, one does no harm.
	allocs, err := m.allocations(ctx, r)
	if err != nil {
		return err
	}
	for _, a := range allocs {
		hasEnded := a.ClientStatus == state.ClientComplete || a.ClientStatus == state.ClientFailed
		isSilent := a.ClientStatus == state.ClientLost || a.ClientStatus == state.ClientUnknown
		if !hasEnded && (!isSilent || a.NodeID == r.Node) {
			return fmt.Errorf("allocation %s on node %s is %s", a.Name, a.NodeName, a.ClientStatus)
		}
	}

	if !j.Purge {
		if _, err := m.Cluster.StopJob(ctx, r.Project, true, w); err != nil {
			return err
		}
	}
	return errors.New("it is being deleted")
}

// restore gives the containers their restart policies, and starts those that ran. It continues after a failure, so that
// as much as possible runs.
func (m *Mover) restore(ctx context.Context, r *record) error {
	var all []docker.Container
	err := insist(ctx, startTime, func() (err error) {
		all, err = m.Engine.Containers(ctx)
		return err
	})
	if err != nil {
		return err
	}

	var errs []error
	byPolicy := map[string][]string{}
	for _, c := range r.Containers {
		if now := find(all, c.ID); now != nil && now.Restart() != c.Restart {
			byPolicy[c.Restart] = append(byPolicy[c.Restart], c.ID)
		}
	}
	for policy, ids := range byPolicy {
		errs = append(errs, insist(ctx, 0, func() error { return m.Engine.SetRestart(ctx, policy, ids) }))
	}

	waves := r.waves()
	for i, wave := range waves {
		wave = slices.DeleteFunc(wave, func(c original) bool { return find(all, c.ID) == nil })
		errs = append(errs, insist(ctx, startTime, func() error { return m.Engine.Start(ctx, idsOf(wave)) }))
		if i < len(waves)-1 {
			m.awaitHealth(ctx, wave)
		}
	}
	return errors.Join(errs...)
}

// awaitHealth waits for the first result of the health checks that other containers depend on.
func (m *Mover) awaitHealth(ctx context.Context, wave []original) {
	awaited := slices.DeleteFunc(slices.Clone(wave), func(c original) bool { return !c.Awaited })
	if len(awaited) == 0 {
		return
	}

	// The others start whatever the result is.
	_ = retry(ctx, healthTime, func() (bool, error) {
		all, err := m.Engine.Containers(ctx)
		return !slices.ContainsFunc(awaited, func(o original) bool {
			c := find(all, o.ID)
			return c != nil && c.State.Running && c.State.Health.Status == "starting"
		}), err
	})
}

// forget deletes the volumes that no task has used. The record stays for as long as one is left, because it is stale.
func (m *Mover) forget(ctx context.Context, r *record) error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(r.Volumes)) {
		if r.Used {
			break
		}

		v, err := m.volume(ctx, r.Namespace, name)
		if err == nil && r.made(v) {
			err = m.deleteVolume(ctx, r.Namespace, name, deleteTime)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("volume %q was not deleted: %w", name, err))
		} else {
			delete(r.Volumes, name)
		}
	}

	// The readers of a killed command would keep Docker from deleting the volumes.
	m.Release(ctx)
	all, err := m.Engine.Containers(ctx)
	var unneeded []string
	for _, c := range all {
		isRecord := c.Config.Labels[recordProjectLabel] == r.Project
		if c.Config.Labels[docker.ReaderLabel] == r.Project || (isRecord && len(r.Volumes) == 0) {
			unneeded = append(unneeded, c.ID)
		}
	}
	errs = append(errs, err, m.Engine.Remove(ctx, unneeded))

	if len(r.Volumes) > 0 {
		errs = append(errs, m.save(ctx, r, returned))
	}
	return errors.Join(errs...)
}

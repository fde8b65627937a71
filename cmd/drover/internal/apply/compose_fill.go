package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// fillPoll is the time between two looks at a volume that its node or another apply is working on.
const fillPoll = 250 * time.Millisecond

// quietFillPolls is the number of looks after which the wait is explained.
const quietFillPolls = 20

// filler copies a project's files into its new volumes before its job is registered. The cluster keeps jobs off such a
// volume until one import is complete, so any apply can continue where another one stopped.
type filler struct {
	a       *cli.App
	c       *api.Client
	set     *jobSet
	job     *state.Job
	timeout time.Duration // for the wait for a node or another apply
	fromGit bool          // the files have no owners
}

// fills omits those of filled volumes. It also omits those that only add owners if these mean nothing to containers, as
// with Docker Desktop and Git.
func (o *applyOptions) fills() []compose.Fill {
	ignoresOwners := runtime.GOOS != "linux" || o.git != nil
	return slices.DeleteFunc(slices.Clone(o.project.Fills), func(f compose.Fill) bool {
		return slices.Contains(o.filled, f.Volume) || (f.InJob && ignoresOwners)
	})
}

// fillVolumes fills the new volumes of the Compose project, if the set has one.
func (o *applyOptions) fillVolumes(ctx context.Context, a *cli.App, c *api.Client, s *jobSet) error {
	if len(s.fills) == 0 {
		return nil
	}
	plan, err := s.plan(ctx, c) // a refused apply must leave no volume
	if err != nil {
		return err
	}

	f := filler{a: a, c: c, set: s, job: s.project, timeout: o.timeout, fromGit: o.git != nil}
	for _, fill := range s.dueFills(plan.Plan) {
		switch err := f.fill(ctx, fill); {
		case fill.InJob && errors.Is(err, api.ErrForbidden):
			a.Warnf("%s will belong to the service's user, because copying its owner and mode "+
				"requires the capabilities of `drover volume create` and `drover volume import`.", fill.Source)
		case err != nil:
			return fmt.Errorf("no job was changed because volume %q cannot be filled from %s: %w", fill.Volume,
				fill.Source, err)
		}
	}
	return nil
}

// dueFills returns the fills of the volumes that are new, or wait for their files.
func (s *jobSet) dueFills(plan api.Plan) []compose.Fill {
	return slices.DeleteFunc(slices.Clone(s.fills), func(f compose.Fill) bool {
		v := plannedVolume(plan, f.Volume)
		return v.Action != api.PlanCreate && !v.Unfilled
	})
}

// plannedVolume returns a volume of a set with a project, which is in one namespace.
func plannedVolume(plan api.Plan, name string) api.PlannedVolume {
	for _, v := range plan.Volumes {
		if v.Name == name && v.Action != api.PlanRemove {
			return v
		}
	}
	return api.PlannedVolume{}
}

// printFills lists the volumes that fillVolumes would fill.
func (s *jobSet) printFills(w io.Writer, plan api.Plan) {
	for _, fill := range s.dueFills(plan) {
		if s.mayFill || !fill.InJob {
			fmt.Fprintf(w, "Volume %q would be filled from %s.\n", fill.Volume, fill.Source)
		}
	}
}

// volume returns nil if the volume does not exist.
func (f filler) volume(ctx context.Context, name string) (*api.VolumeView, error) {
	v, _, err := f.c.Volume(ctx, name, api.QueryOptions{Namespace: f.job.Namespace})
	if cli.IsNotFound(err) {
		return nil, nil
	}
	return v, err
}

func (f filler) fill(ctx context.Context, fill compose.Fill) error {
	status := wording.InlineCommand("volume status", f.job.Namespace, fill.Volume)
	deadline := time.Now().Add(f.timeout)
	for polls := 0; ; polls++ {
		done, err := f.step(ctx, fill)
		if done || err != nil {
			return err
		}

		if polls == quietFillPolls {
			f.set.planned = nil // its node may be down
			fmt.Fprintf(f.a.Err, "Waiting for the node of the new volume %q, or for another apply. If %s shows a "+
				"node that is down, run %s to use another.\n", fill.Volume, status,
				wording.InlineCommand("volume delete --force", f.job.Namespace, fill.Volume))
		}
		if f.timeout > 0 && time.Now().After(deadline) {
			return fmt.Errorf("it is not ready after %s; see %s, and apply again", f.timeout, status)
		}
		if err := pause.For(ctx, fillPoll); err != nil {
			return err
		}
	}
}

// step does what the state of a volume calls for, and reports whether nothing is left to do.
func (f filler) step(ctx context.Context, fill compose.Fill) (done bool, err error) {
	switch v, err := f.volume(ctx, fill.Volume); {
	case err != nil:
		return false, err
	case v == nil:
		return f.create(ctx, fill.Volume)
	case v.Status == api.VolumeDeleting:
		return false, nil
	case !v.Unfilled:
		return true, nil
	case v.Status == api.VolumeFailed:
		return false, fmt.Errorf("%s; fix that, run %s, and apply again", v.Problem,
			wording.InlineCommand("volume delete", f.job.Namespace, fill.Volume))
	case v.Status == api.VolumePending:
		return false, nil
	}
	return f.upload(ctx, fill)
}

// create creates a volume on the node that the plan has for it.
func (f filler) create(ctx context.Context, name string) (done bool, err error) {
	plan, err := f.set.plan(ctx, f.c)
	if err != nil {
		return false, err
	}
	planned := plannedVolume(plan.Plan, name)

	switch {
	case planned.Unfilled: // it has been deleted since
		f.set.planned = nil
		return false, nil
	case planned.Action != api.PlanCreate: // the job waits for its lost data
		return true, nil
	case planned.NodeID == "":
		i := slices.IndexFunc(f.set.Jobs, func(j api.ApplyJob) bool { return j.Job == f.job })
		for _, g := range cmp.Or(plan.Jobs[i].Explanation, &state.Explanation{}).Groups {
			alloc.WriteReasons(f.a.Err, g.Reasons)
		}
		return false, errors.New("no node can run all services that are connected to it by volumes; " +
			"check their resources, ports and constraints")
	}

	req := api.VolumeCreateRequest{Name: name, Namespace: f.job.Namespace, NodeID: planned.NodeID, Unfilled: true}
	if !f.job.StoresData(name) {
		req.Type = api.VolumeTypeCreated
	}
	if _, err = f.c.CreateVolume(ctx, req, api.WriteOptions{Namespace: f.job.Namespace}); err == nil {
		return false, nil
	}

	if v, _ := f.volume(ctx, name); v != nil { // another apply has created it
		return false, nil
	}
	return false, err
}

func (f filler) upload(ctx context.Context, fill compose.Fill) (done bool, err error) {
	// The volume will have the checkout's files, so the leader must not take them for an edit.
	for _, j := range f.set.Jobs {
		if j.Project != nil {
			j.Project.KeepFiles = append(j.Project.KeepFiles, fill.Volume)
		}
	}

	var owner *fileOwner
	if f.fromGit {
		owner = writerOf(f.job, fill.Volume)
	}

	r, w := io.Pipe()
	packed := make(chan error, 1)
	go func() { // ends when r is closed
		err := pack(w, fill, owner)
		w.CloseWithError(err)
		packed <- err
	}()

	progress := f.a.NewProgressReader(r, 0)
	res, err := f.c.ImportVolume(ctx, fill.Volume, progress, api.WriteOptions{Namespace: f.job.Namespace})
	progress.Done()
	r.Close()
	if err := <-packed; err != nil && !errors.Is(err, io.ErrClosedPipe) {
		return false, fmt.Errorf("%w\n  Stop the containers that use the files, and apply again as a user who can "+
			"read them all", err)
	}
	if err == nil {
		_, err = fmt.Fprintf(f.a.Out, "Filled volume %q with %s.\n", fill.Volume, cli.Bytes(res.Bytes))
		return true, err
	}

	if refusal, ok := errors.AsType[*api.Error](err); ok && refusal.Cause == cause.Importing {
		return false, nil
	}
	if v, _ := f.volume(ctx, fill.Volume); v != nil && !v.Unfilled { // another import has finished
		return true, nil
	}
	return false, err
}

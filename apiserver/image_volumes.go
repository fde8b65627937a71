package apiserver

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/images/pinning"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/volumes/imagevolume"
)

const (
	parallelInspections = 32
	maxAskedHolders     = 3 // of an imported image
)

// inspection is a task whose VOLUME directories are being looked up.
type inspection struct {
	job *state.Job
	imagevolume.Candidate
	declared     imagevolume.Declared
	imported     bool // a node has answered for the task's image
	knowsRunning bool // a node has answered for the container that the task replaces
}

// inspectImages records the platforms of the images that are new to jobs, and gives the jobs the volumes that their
// images declare. It returns the warnings of each job. resolver asks registries only for the jobs that mayAsk accepts.
func (s *Server) inspectImages(ctx context.Context, resolver *pinning.Resolver, mayAsk func(*state.Job) bool,
	jobs ...*state.Job) (warnings map[*state.Job][]string, err error) {
	snap := resolver.Snapshot
	var all []*inspection
	for _, j := range jobs {
		for _, c := range imagevolume.Candidates(snap, j) {
			all = append(all, &inspection{job: j, Candidate: c})
		}
	}

	// Nodes are asked first, so that a silent registry cannot take the time that is needed to save existing data.
	s.inParallel(all, func(in *inspection) { s.askNodes(ctx, snap, in) })
	asking := slices.DeleteFunc(slices.Clone(jobs), func(j *state.Job) bool { return !mayAsk(j) })
	resolver.Describe(ctx, &s.platforms, time.Now(), asking...)
	s.inParallel(all, func(in *inspection) {
		if !in.imported && mayAsk(in.job) {
			in.declared.Image = resolver.Volumes(ctx, &s.platforms, time.Now(), in.job, in.Group, in.Task)
		}
	})

	warnings = map[*state.Job][]string{}
	for _, j := range jobs {
		declared := map[imagevolume.TaskKey]imagevolume.Declared{}
		for _, in := range all {
			if in.job == j {
				declared[imagevolume.TaskKey{Group: in.Group.Name, Task: in.Task.Name}] = in.declared
			}
		}
		if warnings[j], err = keepImageVolumes(snap, j, declared); err != nil {
			return nil, err
		}
	}
	return warnings, nil
}

func (s *Server) inParallel(all []*inspection, fn func(*inspection)) {
	var g errgroup.Group
	g.SetLimit(parallelInspections)
	for _, in := range all {
		g.Go(func() error {
			return s.b.Panics.Do(panics.API, func() error {
				fn(in)
				return nil
			})
		})
	}
	_ = g.Wait() // panics are recorded
}

// askNodes looks up the container that a task replaces, and the task's image if it was imported.
func (s *Server) askNodes(ctx context.Context, snap *state.Snapshot, in *inspection) {
	s.askAboutPredecessor(ctx, snap, in)

	img := pinning.Imported(snap, in.job.Namespace, in.Task)
	if img == nil {
		return
	}

	holders := slices.DeleteFunc(slices.Clone(img.Holders), func(id string) bool { return !inspects(snap.Node(id)) })
	for _, id := range holders[:min(len(holders), maxAskedHolders)] {
		answer := s.askNode(ctx, snap.Node(id), api.ImageQuestion{Local: &api.LocalImage{Digest: img.Digest}})
		if answer.Inspected {
			in.declared.Image, in.imported = answer.VolumePaths(), true
			return
		}
	}
}

func (s *Server) askAboutPredecessor(ctx context.Context, snap *state.Snapshot, in *inspection) {
	if a := in.Predecessor; a != nil && !a.TerminalClient() {
		q := api.ImageQuestion{Local: &api.LocalImage{AllocID: a.ID, Task: in.Task.Name}}
		answer := s.askNode(ctx, snap.Node(a.NodeID), q)
		in.declared.Running, in.knowsRunning = answer.VolumePaths(), answer.Inspected
	}
}

// inspects reports whether a node, which may be nil, answers questions about its local images.
func inspects(n *state.Node) bool {
	return n != nil && n.Level >= feature.KeptImageVolumes && n.Status != state.NodeStatusDown
}

// askNode returns the zero answer if the node, which may be nil, gives none. It uses at most half of the time left.
func (s *Server) askNode(ctx context.Context, n *state.Node, q api.ImageQuestion) api.ImageAnswer {
	if !inspects(n) {
		return api.ImageAnswer{}
	}

	wait := nodeQueryTimeout
	if deadline, limited := ctx.Deadline(); limited {
		wait = min(wait, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	if n.ID == s.self().NodeID {
		return s.queryRegistry(ctx, q)
	}

	node, err := s.nodes.At("http://" + n.PeerAddr)
	if err != nil {
		return api.ImageAnswer{}
	}
	answer, err := node.NodeQueryRegistry(ctx, &api.NodeRegistryRequest{Question: q})
	if err != nil {
		return api.ImageAnswer{}
	}
	return *answer
}

// keepImageVolumes is imagevolume.Keep with the errors of the API. A job that is accepted only without new volumes does
// not get them.
func keepImageVolumes(snap *state.Snapshot, job *state.Job,
	declared map[imagevolume.TaskKey]imagevolume.Declared) (warnings []string, err error) {
	next := *job
	if warnings, err = imagevolume.Keep(snap, &next, declared); err != nil {
		return nil, imageVolumeError(err)
	}

	check := func(j *state.Job) error { return errs.First(j.Validate(), snap.CheckNamespace(j)) }
	hasVolumes := slices.ContainsFunc(next.TaskGroups, func(g state.TaskGroup) bool { return g.HasImageVolumes() })
	if hasVolumes && len(declared) > 0 {
		if refusal := check(&next); refusal != nil && check(job) == nil {
			warnings, err = keepImageVolumes(snap, job, nil)
			return append(warnings, "an image's VOLUME gets no volume, so updates delete its data: "+
				trimErrorKind(refusal)), err
		}
	}

	job.TaskGroups = next.TaskGroups
	return warnings, nil
}

// admitRevertedVolumes refuses to revert a stack to versions that are older than their image volumes.
func admitRevertedVolumes(snap *state.Snapshot, cmd state.Command) error {
	if revert, ok := cmd.(state.RevertStack); ok {
		for _, a := range revertedJobs(snap, revert) {
			if err := imagevolume.CheckKept(snap, a.Job); err != nil {
				return imageVolumeError(err)
			}
		}
	}
	return nil
}

func imageVolumeError(err error) error {
	if r, ok := errors.AsType[*imagevolume.Refusal](err); ok {
		return api.NewError(api.CodeConflict, r.Remedy, "%s", r.Problem)
	}
	return err
}

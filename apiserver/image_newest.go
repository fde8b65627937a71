package apiserver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/auth"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/images/pinning"
	"github.com/drover-io/drover/state"
)

// imageRefreshUser is an optional extension of ImageProtocol.
type imageRefreshUser interface {
	UseImageRefresher(imageshare.Refresher)
	UseImageWatcher(images.Watcher)
}

// ownCall returns the call for the leader's queries outside a request. Only a job's namespace restricts it.
func (s *Server) ownCall(ctx context.Context) *call {
	return &call{s: s, ctx: ctx, grant: grant{Rights: auth.RightsOf()}}
}

func pullJob(c *call, req *api.JobPullRequest) (out *api.JobRegisterResponse, err error) {
	for range maxUpdateAttempts {
		if out, err = c.tryPull(req); !errors.Is(err, state.ErrIndexMismatch) {
			break
		}
	}
	return out, err
}

func (c *call) tryPull(req *api.JobPullRequest) (*api.JobRegisterResponse, error) {
	snap := c.s.b.State.Snapshot()
	job, err := c.job(snap)
	if err == nil {
		err = c.checkControl(snap, job)
	}
	if err != nil {
		return nil, err
	}
	if first, duplicate := snap.Registered(c.requestID); duplicate {
		out := c.registerResponse(first)
		out.Pins = changedPins(snap.JobVersion(job.Namespace, job.ID, first.Version-1), job)
		return out, nil
	}

	c.index = snap.Index()
	res := state.RegisterJobResult{
		Namespace: job.Namespace, JobID: job.ID, Version: job.Version, JobModifyIndex: job.JobModifyIndex,
	}
	cmd, pins, warnings, err := c.s.newestVersion(c.ctx, snap, job, *req)
	switch {
	case err != nil:
		return nil, err
	case cmd == nil:
		warnings = append(warnings, pinning.OutdatedBuilds(snap, job, *req)...)
	case state.RunsToEnd(job.Type):
		pins, warnings = nil, append(warnings, fmt.Sprintf("image %s has a newer build, which a restart does not "+
			"deploy because it would repeat finished work; submit the job again", pins[0].Image))
	default:
		cmd.RequestID = c.requestID
		if res, err = propose[state.RegisterJobResult](c, *cmd); err != nil {
			return nil, err
		}
	}

	out := c.registerResponse(res)
	out.Pins, out.Warnings = pins, warnings
	return out, nil
}

// changedPins returns the tasks that have another digest than before, which may be nil.
func changedPins(before, after *state.Job) (pins []api.ImagePin) {
	for _, g := range after.TaskGroups {
		for _, t := range g.Tasks {
			existed := before != nil && before.Group(g.Name) != nil && before.Group(g.Name).Task(t.Name) != nil
			if existed && before.Group(g.Name).Task(t.Name).ImageDigest() != t.ImageDigest() {
				image, _ := t.TaskImage()
				tag, digest, _ := strings.Cut(image, "@")
				pins = append(pins, api.ImagePin{TaskGroup: g.Name, Task: t.Name, Image: tag, Digest: digest})
			}
		}
	}
	return pins
}

// newestVersion returns the command that gives a stored job the newest builds that its tasks ask for, or nil.
func (s *Server) newestVersion(
	ctx context.Context, snap *state.Snapshot, old *state.Job, selected api.JobPullRequest,
) (cmd *state.RegisterJob, pins []api.ImagePin, warnings []string, err error) {
	if old.Stop || snap.Passive() || !imageshare.HasPinnedNewest(old) {
		return nil, nil, nil, nil
	}

	// The wait ends early enough for the write, also in a second attempt.
	wait := newestTimeout
	if deadline, limited := ctx.Deadline(); limited {
		wait = min(wait, time.Until(deadline)-s.b.Limits.LeaderWait/2)
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	tagCtx, cancelTags := context.WithTimeout(ctx, newestTagTimeout)
	defer cancelTags()
	resolver, job := s.ownResolver(ctx, snap), specOf(old)
	if pins, warnings, err = resolver.Newest(tagCtx, job, selected); len(pins) == 0 {
		return nil, nil, warnings, err
	}

	if err := s.describeOwn(ctx, snap, job); err != nil {
		return nil, nil, warnings, err
	}
	job.DropHooks()
	job.Reason = newestReason(pins)
	return &state.RegisterJob{
		Job: job, EnforceIndex: true, JobModifyIndex: old.JobModifyIndex, Time: s.b.Now(),
		Submission: snap.Submission(old.Namespace, old.ID, old.Version),
	}, pins, warnings, nil
}

// newestReason returns the Reason of a version that has new digests.
func newestReason(pins []api.ImagePin) string {
	var images []string
	for _, p := range pins {
		images = append(images, p.Image)
	}
	slices.Sort(images)
	return "took the newest build of " + strings.Join(slices.Compact(images), ", ")
}

// refreshImages implements imageshare.Refresher.
func (s *Server) refreshImages(ctx context.Context, key state.JobKey) (warning string) {
	var warnings []string
	var err error
	for range maxUpdateAttempts {
		if warnings, err = s.registerNewest(ctx, key); !errors.Is(err, state.ErrIndexMismatch) {
			break
		}
	}
	if err != nil {
		warnings = append(warnings, "the job keeps its images, so a newer build is not deployed: "+err.Error())
	}

	if warning = strings.Join(warnings, "; "); warning != "" {
		s.log.Warn("a run uses the recorded build", "namespace", key.Namespace, "job", key.ID, "reason", warning)
	}
	return warning
}

func (s *Server) registerNewest(ctx context.Context, key state.JobKey) (warnings []string, err error) {
	snap := s.b.State.Snapshot()
	old := snap.Job(key.Namespace, key.ID)
	if old == nil || !old.StartsRuns() {
		return nil, nil
	}
	cmd, _, warnings, err := s.newestVersion(ctx, snap, old, api.JobPullRequest{})
	if cmd == nil {
		return warnings, err
	}
	if err := s.admitPlatforms(snap, *cmd); err != nil {
		return warnings, err
	}
	return warnings, s.proposeOwn(ctx, *cmd)
}

// proposeOwn commits a command outside a request.
func (s *Server) proposeOwn(ctx context.Context, cmd state.Command) error {
	value, _, err := s.b.Writer.Propose(ctx, cmd)
	if refused, ok := value.(error); ok {
		return refused
	}
	return err
}

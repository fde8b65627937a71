package job

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// PinOptions holds the flags for pinning image tags to digests.
type PinOptions struct {
	mode string
	off  bool
}

// AddFlags registers the flags on cmd.
func (p *PinOptions) AddFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&p.mode, "pin", api.PinAuto,
		"pin image tags to digests: auto, keep (only new tags), required or off")
	cmd.Flags().BoolVar(&p.off, "no-pin", false, "same as --pin=off")
	cmd.MarkFlagsMutuallyExclusive("pin", "no-pin")
	cli.CompleteFlag(cmd, "pin", []string{api.PinAuto, api.PinKeep, api.PinRequired, api.PinOff})
}

// arguments returns the flags that another command needs to pin images in the same way.
func (p *PinOptions) arguments() []string {
	switch {
	case p.off:
		return []string{"--no-pin"}
	case p.mode != api.PinAuto:
		return []string{"--pin=" + p.mode}
	}
	return nil
}

// Apply is Pin for a single job. It also returns the mode.
func (p *PinOptions) Apply(
	ctx context.Context, a *cli.App, c *api.Client, job *state.Job,
) (mode string, pins []api.ImagePin, err error) {
	all, err := p.Pin(ctx, a, c, &api.JobPinRequest{Jobs: []*state.Job{job}})
	if err != nil {
		return "", nil, err
	}
	return p.Mode(), all[0], nil
}

// Mode returns the pin mode that the flags select.
func (p *PinOptions) Mode() string {
	if p.off {
		return api.PinOff
	}
	return p.mode
}

// Pin writes the digests that the cluster chooses into the jobs of a request, and returns the pins of each job.
func (p *PinOptions) Pin(
	ctx context.Context, a *cli.App, c *api.Client, req *api.JobPinRequest,
) ([][]api.ImagePin, error) {
	req.Pin = p.Mode()
	var tags []api.ImageQuestion
	for _, job := range req.Jobs {
		tags = append(tags, api.ImageQuestions(selectedTasks(req, job))...)
	}
	if req.Pin != api.PinOff && len(tags) == 0 && slices.ContainsFunc(req.Jobs, api.NamesDigest) {
		// The servers then learn the platforms, for which a submission has little time. It reports any error itself.
		_, _ = c.PinJobs(ctx, req)
	}
	if req.Pin == api.PinOff || len(tags) == 0 {
		for _, q := range tags {
			fmt.Fprintf(a.Err, "Image %s is not pinned: each node resolves the tag when a task starts.\n", q.Image)
		}
		return make([][]api.ImagePin, len(req.Jobs)), nil
	}

	resp, err := c.PinJobs(ctx, req)
	if err != nil {
		return nil, err
	}

	for _, w := range resp.Warnings {
		a.Warnf("%s", w)
	}
	for i, job := range req.Jobs {
		api.ApplyPins(job, resp.Pins[i])
	}
	return resp.Pins, nil
}

// Unresolved returns the tags that Pin has left in a job, for UncheckedImages.
func (p *PinOptions) Unresolved(job *state.Job) (pins []api.ImagePin) {
	if p.Mode() == api.PinOff {
		return nil
	}

	for _, q := range api.ImageQuestions(job) {
		pins = append(pins, api.ImagePin{Image: q.Image, Kept: true})
	}
	return pins
}

// selectedTasks returns the part of a job that a request pins.
func selectedTasks(req *api.JobPinRequest, job *state.Job) *state.Job {
	if req.Task == "" {
		return job
	}
	return (&deploy.JobGenerateResponse{Job: job, Group: req.Group, Task: req.Task}).ChangedTask()
}

// register pins the job's images and registers the job.
func (p *PinOptions) register(
	ctx context.Context, a *cli.App, c *api.Client, req *api.JobRegisterRequest, w api.WriteOptions,
) (*api.JobRegisterResponse, error) {
	mode, pins, err := p.Apply(ctx, a, c, req.Job)
	if err != nil {
		return nil, err
	}
	req.Pin = mode
	resp, err := c.RegisterJob(ctx, req, w)
	if err == nil {
		resp.Pins = append(pins, resp.Pins...)
	}
	return resp, err
}

// writePins prints each pinned image once.
func writePins(w io.Writer, pins []api.ImagePin) {
	printed := map[string]bool{}
	for _, p := range pins {
		if printed[p.Image] || p.Kept { // a warning has explained a kept digest
			continue
		}
		printed[p.Image] = true
		source := "from its registry"
		if p.Unchanged {
			source = "unchanged"
		} else if p.Imported {
			source = "imported"
		} else if p.Mirrored {
			source = "from a mirror"
		}
		fmt.Fprintf(w, "Pinned image %s to %s (%s).\n", p.Image, state.ShortDigest(p.Digest), source)
	}
}

// UncheckedImages names the tags that could not be resolved, or returns "".
func UncheckedImages(pins []api.ImagePin) string {
	var images []string
	for _, p := range pins {
		if p.Kept && !slices.Contains(images, p.Image) {
			images = append(images, p.Image)
		}
	}
	if len(images) == 0 {
		return ""
	}
	return strings.Join(images, " and ") + " could not be checked for a newer build"
}

// imageDiff formats an image change with short digests. It returns "" if d does not change a pinned image.
func imageDiff(d deploy.Change) string {
	if d.Kind != deploy.KindImage {
		return ""
	}
	oldName, oldDigest, oldPinned := strings.Cut(d.Old, "@")
	newName, newDigest, newPinned := strings.Cut(d.New, "@")
	switch {
	case !oldPinned && !newPinned:
		return ""
	case oldName == newName && oldPinned && newPinned:
		return fmt.Sprintf("%s (%s => %s)", newName, state.ShortDigest(oldDigest), state.ShortDigest(newDigest))
	}
	format := func(name, digest string) string {
		if digest == "" {
			return name
		}
		return fmt.Sprintf("%s (%s)", name, state.ShortDigest(digest))
	}
	return format(oldName, oldDigest) + " => " + format(newName, newDigest)
}

package job

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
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
	cmd.Flags().StringVar(&p.mode, "pin", api.PinAuto, "pin image tags to digests: auto, required (or fail) or off")
	cmd.Flags().BoolVar(&p.off, "no-pin", false, "same as --pin=off")
	cmd.MarkFlagsMutuallyExclusive("pin", "no-pin")
	cli.CompleteFlag(cmd, "pin", []string{api.PinAuto, api.PinRequired, api.PinOff})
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

// Apply pins the image tags of a job. The cluster knows the digests of imported images, and the agent queries
// registries for the rest. A tag that cannot be resolved is kept with a warning, unless pinning is required.
func (p *PinOptions) Apply(
	ctx context.Context, a *cli.App, c *api.Client, job *state.Job,
) (mode string, pins []api.ImagePin, err error) {
	results, err := p.Resolve(ctx, c, []api.ApplyJob{{Job: job}})
	if err != nil {
		return p.effectiveMode(), nil, err
	}
	return p.Pin(a, job, results[0])
}

func (p *PinOptions) effectiveMode() string {
	if p.off {
		return api.PinOff
	}
	return p.mode
}

// An agent resolves resolveBatch images at a time, and has one timeout for all images of a request.
const (
	resolveBatch    = 8
	resolveRequests = 4 // concurrent ones
)

// Resolve returns the digests of each job's images, for Pin. An image that several jobs use is resolved once.
func (p *PinOptions) Resolve(ctx context.Context, c *api.Client, jobs []api.ApplyJob) ([][]api.ImageAnswer, error) {
	out := make([][]api.ImageAnswer, len(jobs))
	if p.effectiveMode() == api.PinOff {
		return out, nil
	}

	key := func(namespace string, q api.ImageQuestion) string { return fmt.Sprintf("%s %#v", namespace, q) }
	targets := map[string][]*api.ImageAnswer{}
	byNamespace := map[string][]api.ImageQuestion{}
	for i, j := range jobs {
		queries := api.ImageQuestions(j.Job)
		out[i] = make([]api.ImageAnswer, len(queries))
		for n, q := range queries {
			k := key(j.Job.Namespace, q)
			if targets[k] == nil {
				byNamespace[j.Job.Namespace] = append(byNamespace[j.Job.Namespace], q)
			}
			targets[k] = append(targets[k], &out[i][n])
		}
	}

	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(resolveRequests)
	for namespace, queries := range byNamespace {
		for batch := range slices.Chunk(queries, resolveBatch) {
			g.Go(func() error {
				results, err := c.ResolveImagesIn(ctx, namespace, batch)
				for n, result := range results {
					for _, target := range targets[key(namespace, batch[n])] {
						*target = result
					}
				}
				return err
			})
		}
	}
	return out, g.Wait()
}

// Pin is like Apply for a job whose images have been resolved.
func (p *PinOptions) Pin(a *cli.App, job *state.Job, results []api.ImageAnswer) (string, []api.ImagePin, error) {
	mode := p.effectiveMode()
	if mode == api.PinOff {
		for _, q := range api.ImageQuestions(job) {
			fmt.Fprintf(a.Err, "Image %s is not pinned: each node resolves the tag when a task starts.\n", q.Image)
		}
		return mode, nil, nil
	}

	for _, x := range results {
		if x.Digest == "" && mode != api.PinRequired {
			fmt.Fprintf(a.Err, "Warning: image %s is not pinned because its digest cannot be resolved: %s\n  If the "+
				"image is not in a registry, import it: docker save %[1]s | drover image import -\n", x.Image, x.Error)
		}
		if x.Digest == "" && mode == api.PinRequired {
			return mode, nil, fmt.Errorf("cannot resolve the digest of image %s: %s", x.Image, x.Error)
		}
	}
	return mode, api.PinAnswers(job, results), nil
}

// register pins the job's images and registers the job.
func (p *PinOptions) register(
	ctx context.Context, a *cli.App, c *api.Client, req *api.JobRegisterRequest,
) (*api.JobRegisterResponse, error) {
	mode, pins, err := p.Apply(ctx, a, c, req.Job)
	if err != nil {
		return nil, err
	}
	req.Pin = mode
	resp, err := submit(ctx, c, req)
	if err == nil {
		resp.Pins = append(pins, resp.Pins...)
	}
	return resp, err
}

// submit registers a job. If the server rejects the job's source text, submit retries without it.
func submit(ctx context.Context, c *api.Client, req *api.JobRegisterRequest) (*api.JobRegisterResponse, error) {
	resp, err := c.RegisterJob(ctx, req, api.WriteOptions{Namespace: req.Job.Namespace})
	if cli.IsSubmissionRejected(err) {
		req.Submission = nil
		resp, err = c.RegisterJob(ctx, req, api.WriteOptions{Namespace: req.Job.Namespace})
	}
	return resp, err
}

// writePins prints each pinned image once.
func writePins(w io.Writer, pins []api.ImagePin) {
	printed := map[string]bool{}
	for _, p := range pins {
		if printed[p.Image] {
			continue
		}
		printed[p.Image] = true
		source := "from its registry"
		if p.Imported {
			source = "imported"
		}
		fmt.Fprintf(w, "Pinned image %s to %s (%s).\n", p.Image, state.ShortDigest(p.Digest), source)
	}
}

// imageDiff formats an image change with short digests. It returns "" if d does not change a pinned image.
func imageDiff(d state.DiffLine) string {
	if !strings.HasSuffix(d.Path, ".config.image") {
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

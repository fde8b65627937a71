package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/builder"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// buildOptions holds the flags for the build sections of Compose files.
type buildOptions struct {
	never    bool
	imported bool          // set by buildProject
	records  []state.Build // of the new builds
}

func (o *buildOptions) addFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.BoolVar(&o.never, "no-build", false, "use the existing images of Compose services instead of building them")
}

// projectBuilds returns the images that the project builds, each with all tasks that name it.
func (o *applyOptions) projectBuilds() (builds []*builder.Build) {
	if o.project == nil {
		return nil
	}

	for _, spec := range o.project.Builds {
		b := &builder.Build{Build: spec, Job: o.projectJob}
		for i := range b.Job.TaskGroups {
			g := &b.Job.TaskGroups[i]
			for k := range g.Tasks {
				if image, _ := g.Tasks[k].TaskImage(); sameImage(image, spec.Image) {
					b.Tasks = append(b.Tasks, builder.Task{Group: g, Task: &g.Tasks[k]})
				}
			}
		}
		if len(b.Tasks) > 0 {
			builds = append(builds, b)
		}
	}
	return builds
}

// sameImage compares two names without their digests.
func sameImage(a, b string) bool {
	x, errX := state.ParseImage(a)
	y, errY := state.ParseImage(b)
	return errX == nil && errY == nil && x.Name == y.Name
}

// buildProject builds the project's images, and pins its tasks to them.
func (o *applyOptions) buildProject(ctx context.Context, a *cli.App, files []jobFile) error {
	builds := o.projectBuilds()
	if len(builds) == 0 {
		return nil
	}
	c, err := a.Client()
	if err != nil {
		return err
	}
	current := imagesOf(o.storedProject)

	if o.build.never {
		if err := keepBuilds(ctx, c, builds, current); err != nil || o.git == nil {
			return err
		}
		return o.checkUnbuilt(ctx, a, c, builds)
	}
	for _, b := range builds {
		if !b.Pushes() {
			b.Image = "" // an import with that name would replace the image of other jobs, in all namespaces
		}
	}
	assumeBuilds(builds, current)
	if o.dryRun {
		printBuilds(a.Out, builds)
		return nil
	}

	if err := o.checkBeforeBuilds(ctx, c, files); err != nil {
		return err
	}
	if err := builder.Run(ctx, a, c, builds...); err != nil {
		return fmt.Errorf("nothing was applied: %w\n  To use images that are already built, add --no-build", err)
	}
	for _, b := range builds {
		o.build.imported = o.build.imported || !b.Pushes()
		o.build.records = slices.Insert(o.build.records, 0, b.Record)
		setImage(b, b.Pinned())
	}
	return nil
}

// keepBuilds leaves the tasks whose image does not exist with the build that one of them runs.
func keepBuilds(ctx context.Context, c *api.Client, builds []*builder.Build, current map[string]string) error {
	for _, b := range builds {
		i := slices.IndexFunc(b.Tasks, func(t builder.Task) bool { return builder.Generated(current[t.Task.Name]) })
		if i < 0 {
			continue
		}

		if missing, err := isMissing(ctx, c, b); err != nil {
			return err
		} else if missing {
			setImage(b, current[b.Tasks[i].Task.Name])
		}
	}
	return nil
}

// checkUnbuilt warns that a run from Git builds nothing, and rejects a service that has no image without a build.
func (o *applyOptions) checkUnbuilt(ctx context.Context, a *cli.App, c *api.Client, builds []*builder.Build) error {
	for _, b := range builds {
		image, _ := b.Tasks[0].Task.TaskImage()
		if !b.Named && !builder.Generated(image) {
			if missing, err := isMissing(ctx, c, b); err != nil {
				return err
			} else if missing {
				return fmt.Errorf("nothing was applied because service %q has no image, and the cluster builds none\n"+
					"  Push the image to a registry, and name it with `image`", b.Service)
			}
		}
		o.warn(a, fmt.Sprintf("service %q is not built, so changes of its source files have no effect; it runs %s",
			b.Service, image))
	}
	return nil
}

func setImage(b *builder.Build, image string) {
	for _, t := range b.Tasks {
		t.Task.Config["image"] = image
	}
}

// isMissing reports whether an image is neither imported nor in a registry.
func isMissing(ctx context.Context, c *api.Client, b *builder.Build) (bool, error) {
	img, _, err := c.Image(ctx, b.Image, api.QueryOptions{Namespace: b.Job.Namespace})
	isUnknown := errors.Is(err, api.ErrForbidden)
	switch {
	case err == nil && img.UsableBy(b.Job.Namespace):
		return false, nil
	case err != nil && !cli.IsNotFound(err) && !isUnknown:
		return false, err
	case !b.Named:
		return !isUnknown, nil
	}

	answers, err := c.ResolveImagesIn(ctx, b.Job.Namespace, []api.ImageQuestion{{Image: b.Image}})
	missing := func(x api.ImageAnswer) bool { return x.Code == api.CodeNotFound || x.Digest == "" && !b.Pushes() }
	return slices.ContainsFunc(answers, missing), err
}

// imagesOf returns the images of a job, which may be nil, by task.
func imagesOf(j *state.Job) map[string]string {
	images := map[string]string{}
	for _, g := range cmp.Or(j, &state.Job{}).TaskGroups {
		for _, t := range g.Tasks {
			images[t.Name], _ = t.TaskImage()
		}
	}
	return images
}

// checkBeforeBuilds returns the refusal that the files would get, so that no user waits for a build in vain.
func (o *applyOptions) checkBeforeBuilds(ctx context.Context, c *api.Client, files []jobFile) error {
	s, err := o.readSet(ctx, c, files)
	if err != nil {
		return err
	}

	if s.Pin != api.PinOff { // the other tags are resolved after the builds
		s.Pin = api.PinKeep
	}
	_, err = s.plan(ctx, c)
	return err
}

// assumeBuilds lets a plan use the current builds, or a digest of zeros where there is none.
func assumeBuilds(builds []*builder.Build, current map[string]string) {
	for _, b := range builds {
		unknown := cmp.Or(b.Image, builder.Pending) + "@sha256:" + strings.Repeat("0", 64)
		setImage(b, cmp.Or(current[b.Tasks[0].Task.Name], unknown))
	}
}

func printBuilds(w io.Writer, builds []*builder.Build) {
	for _, b := range builds {
		verb := "import it"
		if b.Pushes() {
			verb = "push " + b.Image
		}
		fmt.Fprintf(w, "Would build service %s and %s. The plan does not show changes of the image.\n", b.Service, verb)
	}
}

// pruneBuilds removes the project's obsolete builds, if it has imported new ones.
func (o *applyOptions) pruneBuilds(ctx context.Context, a *cli.App, c *api.Client, j *api.JobRegisterResponse) {
	if o.build.imported && j.ID == o.projectJob.ID {
		builder.Prune(ctx, a, c, j)
	}
}

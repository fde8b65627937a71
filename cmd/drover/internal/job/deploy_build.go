package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/cmd/drover/internal/builder"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

var jobFileName = regexp.MustCompile(`\.(hcl|nomad|json|ya?ml)$`)

// setSource interprets the argument of `deploy`, and returns the default name of the job.
func (o *deployOptions) setSource(arg string) (name string, err error) {
	isPath := strings.HasPrefix(arg, ".") || strings.HasPrefix(arg, "/") || filepath.IsAbs(arg)
	info, err := os.Stat(arg)
	isFile := err == nil && !info.IsDir()

	switch {
	case isFile && jobFileName.MatchString(arg), !isPath && strings.HasSuffix(arg, ".hcl"):
		return "", fmt.Errorf("%s is a file, not an image or a directory\n  Run a job file with `drover job run "+
			"%[2]s`, and a Compose file or manifest with `drover apply -f %[2]s`", arg, wording.ShellQuote(arg))
	case arg == "" || portMapping.MatchString(arg):
		return "", fmt.Errorf("%q is not an image: expected a name such as nginx:1.29", arg)
	case !isPath:
		o.Settings.Image = arg
		return nameFromImage(arg), nil
	case err != nil:
		return "", fmt.Errorf("cannot build %s: %w", arg, errors.Unwrap(err))
	case isFile:
		return "", fmt.Errorf("%s is a file: expected the directory that has the Dockerfile", arg)
	}
	return o.setDirectory(arg)
}

func (o *deployOptions) setDirectory(arg string) (name string, err error) {
	if ref, err := state.ParseImage(o.image); o.image != "" && (err != nil || ref.Digest != "") {
		return "", fmt.Errorf("invalid --image %q: expected a name such as registry.example.com/shop:7", o.image)
	}

	b := &builder.Build{}
	if b.Context, err = filepath.Abs(arg); err != nil {
		return "", err
	}
	for _, file := range []string{"Containerfile", "Dockerfile"} { // the last takes precedence
		if _, err := os.Stat(filepath.Join(b.Context, file)); err == nil {
			b.Dockerfile = filepath.Join(b.Context, file)
		}
	}
	if b.Dockerfile == "" {
		return "", fmt.Errorf("%s has no Dockerfile or Containerfile\n  Add one. To run the job files or the Compose "+
			"project of a directory, use `drover apply -f %s`", b.Context, wording.ShellQuote(arg))
	}

	b.Image = o.image
	o.build, o.Settings.Image = b, cmp.Or(o.image, builder.Pending)
	return nameFromImage(filepath.Base(b.Context)), nil
}

// setBuildArgs passes --build-arg to the builder, which reads a value that is not given from its environment.
func (o *deployOptions) setBuildArgs() error {
	for _, arg := range o.buildArgs {
		switch name, _, _ := strings.Cut(arg, "="); {
		case o.build == nil:
			return errors.New("--build-arg applies only to a directory, as in `drover deploy . --build-arg NAME=value`")
		case name == "":
			return errors.New("--build-arg has no name: expected NAME=value, or NAME")
		}
		o.build.Flags = append(o.build.Flags, "--build-arg", arg)
	}
	return nil
}

// checkProject keeps a directory from replacing another project's job only because it has the same name.
func (o *deployOptions) checkProject(ctx context.Context, a *cli.App, draft *deploy.JobGenerateResponse) error {
	if o.build == nil || o.named {
		return nil
	}
	if o.Job == nil {
		fmt.Fprintf(a.Out, "Creating the new job %q, named after the directory. To update another job, add --name.\n",
			o.Name)
		return nil
	}

	group := o.Job.Group(draft.Group)
	image, _ := group.Task(draft.Task).TaskImage()
	built, _ := o.stored.Build(image) // without a record, nothing matches
	if built.Same(o.build.Origin(ctx).Project) {
		return nil
	}

	what, _, _ := strings.Cut(image, "@")
	return fmt.Errorf("job %q (%s) was not built from %s or a clone of it, so nothing was deployed\n  To create a "+
		"separate job, choose another --name. To update this one, add --name %[1]s",
		o.Name, cmp.Or(strings.Join(hostsOf(group), ", "), what), o.build.Context)
}

// buildRecords returns the record of the new build, if there is one, and then those of the existing job.
func (o *deployOptions) buildRecords() []state.Build {
	records := slices.Clone(o.stored.Builds)
	if o.build == nil {
		return records
	}

	r := o.build.Record
	for _, old := range records {
		// A shallow or local clone knows less than the next clone may need.
		if old.Same(r.Project) && r.Commit != "" {
			r.Root, r.Remote = cmp.Or(r.Root, old.Root), cmp.Or(r.Remote, old.Remote)
		}
	}
	return slices.Insert(records, 0, r)
}

func hostsOf(g *state.TaskGroup) (hosts []string) {
	for _, s := range g.AllServices() {
		if s.Ingress != nil {
			hosts = append(hosts, s.Ingress.Hosts...)
		}
	}
	return hosts
}

// buildAndStore builds the image for the nodes that may run a draft of the job, stores the env file, and names both in
// the settings. A failed build stores nothing, and no image is pushed unless the env file was accepted.
func (o *deployOptions) buildAndStore(
	ctx context.Context, a *cli.App, c *api.Client, draft *deploy.JobGenerateResponse,
) error {
	store := func() error { return o.storeEnvValues(ctx, a, c) }
	if o.build == nil {
		return store()
	}

	g := draft.Job.Group(draft.Group)
	o.build.Job, o.build.Tasks = draft.Job, []builder.Task{{Group: g, Task: g.Task(draft.Task)}}
	o.build.Built = store
	if err := builder.Run(ctx, a, c, o.build); err != nil {
		return err
	}
	o.Settings.Image = o.build.Pinned()
	return nil
}

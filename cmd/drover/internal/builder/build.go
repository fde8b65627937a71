package builder

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/image"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
)

// Build is an image to build for a job. If Image is empty, Run names it after its content.
type Build struct {
	compose.Build
	Job    *state.Job
	Tasks  []Task // that run the image
	Digest string // set by Run

	Record state.Build  // set by Run
	Built  func() error // if set, Run calls it before it delivers any image

	arches, ids []string // in the same order
	generated   bool     // Run has chosen Image
}

// Task is a task of Build.Job with its group.
type Task struct {
	Group *state.TaskGroup
	Task  *state.Task
}

// Pinned returns the reference by which a job version keeps running this build.
func (b *Build) Pinned() string { return b.Image + "@" + b.Digest }

// Pushes reports whether the image's name starts with a registry, by Docker's rule.
func (b *Build) Pushes() bool {
	host, _, found := strings.Cut(b.Image, "/")
	return found && host != localDomain && (strings.ContainsAny(host, ".:") || host == "localhost")
}

// localDomain starts generated names. Imported names take precedence in all namespaces, so the build of a job named
// nginx must not be called nginx.
const localDomain = imageimport.Domain

// Pending stands for an image that has not been built yet.
const Pending = localDomain + "/not-built:0"

func (b *Build) repository() string {
	name := localDomain
	for _, part := range []string{b.Job.Namespace, b.Job.ID, b.Service} {
		if part = imageimport.Slug(part); part != "" {
			name += "/" + part
		}
	}
	return name
}

// source marks the imported builds of a job.
func source(namespace, job string) string { return imageimport.BuildMark + namespace + "/" + job }

// Generated reports whether Run has chosen an image's name.
func Generated(image string) bool { return strings.HasPrefix(image, localDomain+"/") }

// Run builds the images, and delivers them only if all have been built.
func Run(ctx context.Context, a *cli.App, c *api.Client, builds ...*Build) error {
	name, err := findTool(ctx)
	if err != nil {
		return err
	}
	nodes, err := containerNodes(ctx, c)
	if err != nil {
		return fmt.Errorf("look up the nodes' architectures: %w", err)
	}

	dir, err := os.MkdirTemp("", "drover-build-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }() // the result does not depend on it
	t := tool{name: name, dir: dir, log: cli.RawWriter(a.Err)}

	for _, b := range builds {
		pool, err := poolOf(ctx, c, b.Job)
		if err != nil {
			return err
		}
		b.arches, b.Record = b.architectures(nodes, pool), b.Origin(ctx)
		if err := b.build(ctx, t); err != nil {
			return err
		}
		if b.Built != nil {
			if err := b.Built(); err != nil {
				return err
			}
		}
	}
	for _, b := range builds {
		if b.Pushes() {
			err = b.push(ctx, a, t)
		} else {
			err = b.upload(ctx, a, c, t)
		}
		if err != nil {
			return err
		}
		b.Record.Digest = state.ShortDigest(b.Digest)
	}
	return nil
}

func (b *Build) build(ctx context.Context, t tool) error {
	if b.Kept != "" {
		return fmt.Errorf("%s.build: %s needs a secret that this checkout lacks, and the cluster gives none to "+
			"builds\n  Set its variable in the environment", b.Service, b.Kept)
	}
	if b.Secret != "" {
		return fmt.Errorf("%s.build: %s looks like a secret, and other users can see the builder's arguments\n  "+
			"Pass it in args or secrets, or rename it if it is not secret", b.Service, b.Secret)
	}
	if len(b.arches) == 0 {
		return fmt.Errorf("no node can run the containers of job %q, so there is no architecture to build for\n  "+
			"Compare its platform, node pool and constraints with `drover node status`", b.Job.ID)
	}

	for _, arch := range b.arches {
		fmt.Fprintf(t.log, "Building %s for linux/%s with %s.\n", b.Context, arch, t.name)
		id, err := t.build(ctx, b, arch)
		if err != nil && arch != runtime.GOARCH {
			return fmt.Errorf("%w\n  Building for %s needs a base image for it, and may need emulation (QEMU)\n  "+
				"To use only the nodes of one architecture, set --platform, or platform in a Compose file", err, arch)
		}
		if err != nil {
			return err
		}
		b.ids = append(b.ids, id)
	}

	switch {
	case b.Image == "":
		sum := sha256.Sum256([]byte(strings.Join(b.ids, "")))
		b.Image, b.generated = fmt.Sprintf("%s:%x", b.repository(), sum[:6]), true
	case strings.LastIndex(b.Image, ":") <= strings.LastIndex(b.Image, "/"):
		b.Image += ":latest"
	}
	return nil
}

func (b *Build) push(ctx context.Context, a *cli.App, t tool) error {
	digits, err := t.push(ctx, b)
	if err != nil {
		return fmt.Errorf("%w\n  Check the name %s, and log in with `%s login`. An image whose name has no registry "+
			"is imported instead", err, b.Image, t.name)
	}

	b.Digest = "sha256:" + digits
	fmt.Fprintf(a.Out, "Pushed %s as %s.\n", b.Image, state.ShortDigest(b.Digest))
	return nil
}

func (b *Build) upload(ctx context.Context, a *cli.App, c *api.Client, t tool) error {
	archive, err := b.archive(ctx, t)
	if err != nil {
		return err
	}
	return b.importArchive(ctx, a, c, archive)
}

func (b *Build) importArchive(ctx context.Context, a *cli.App, c *api.Client, archive string) error {
	img, err := image.ImportBuild(ctx, a, c, archive, b.Image, source(b.Job.Namespace, b.Job.ID))
	if errors.Is(err, api.ErrForbidden) && b.generated { // a user with image:write may have imported the same build
		b.Image += "-ns"
		img, err = image.ImportBuild(ctx, a, c, archive, b.Image, source(b.Job.Namespace, b.Job.ID))
	}
	if errors.Is(err, api.ErrForbidden) {
		return fmt.Errorf("%w\n  To push the image instead of importing it, name a registry in --image; for a "+
			"Compose file, name it in image\n  Without that setting, the build is named %s", err, b.repository())
	}
	if err == nil {
		b.Digest = img.Digest
	}
	return err
}

// generatedFor returns the source of an imported build, or "" if a user has chosen one of its names.
func generatedFor(img *state.Image) string {
	origin, _ := imageimport.SplitSource(img.Source)
	chosen := func(name string) bool { return !Generated(name) }
	if slices.ContainsFunc(img.Names, chosen) {
		return ""
	}
	return origin
}

// graceVersions is the number of job versions that must follow a build before Prune removes it. A concurrent command
// may be about to register a more recent one.
const graceVersions = 6

// Prune removes the imported builds of a job that no stored version of any job needs. It keeps those with a name that
// a user has chosen, because job files may refer to it.
func Prune(ctx context.Context, a *cli.App, c *api.Client, job *api.JobRegisterResponse) {
	history, _, err := c.JobVersions(ctx, job.ID, api.QueryOptions{Namespace: job.Namespace})
	var unused []*state.Image
	if err == nil && len(history.Versions) >= graceVersions {
		unused, err = c.UnusedImagesOlderThan(ctx, 0, api.QueryOptions{})
	}

	for _, img := range unused {
		recent := img.ModifyIndex > history.Versions[graceVersions-1].JobModifyIndex
		if recent || generatedFor(img) != source(job.Namespace, job.ID) {
			continue
		}
		if _, failure := c.RemoveImage(ctx, img.Digest, false, api.WriteOptions{}); !cli.IsNotFound(failure) {
			err = errors.Join(err, failure)
		}
	}

	if err != nil {
		fmt.Fprintf(a.Err, "Warning: earlier builds were not removed: %v\n", err)
	}
}

package dockermove

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/cmd/drover/internal/builder"
	"github.com/drover-io/drover/cmd/drover/internal/docker"
	"github.com/drover-io/drover/images/pinning"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
)

// build is the image of Docker that a service keeps.
type build struct {
	*docker.Image
	task  task
	name  string         // in the files
	built *compose.Build // nil unless the project builds it
}

// findBuilds finds the image that each service runs on Docker, or would start with.
func (s *Survey) findBuilds(ctx context.Context) error {
	known := map[string]*docker.Image{}
	for _, t := range s.tasks() {
		b := &build{task: t}
		b.name, _ = t.TaskImage()
		isBuilt := func(spec compose.Build) bool { return sameName(spec.Image, b.name) }
		if i := slices.IndexFunc(s.Builds, isBuilt); i >= 0 {
			b.built = &s.Builds[i]
		}

		c, ref := s.containerWith(b), b.name
		if c != nil {
			ref = c.Image
		} else if b.built != nil && !b.built.Named {
			ref = s.Job.ID + "-" + b.built.Service // as Compose names it
		}

		var err error
		if b.Image = known[ref]; b.Image == nil {
			if b.Image, err = s.Engine.Image(ctx, ref); err != nil {
				return err
			}
			known[ref] = b.Image
		}

		if keeps, err := s.checkBuild(ctx, b, c); err != nil {
			return err
		} else if keeps {
			s.builds = append(s.builds, b)
		}
	}
	return nil
}

// containerWith returns the container whose build a service keeps, or nil. A service that is new or renamed gets that
// of another with the same image.
func (s *Survey) containerWith(b *build) *docker.Container {
	if own := s.containersOf(b.task.Name); len(own) > 0 {
		return &own[0]
	}

	i := slices.IndexFunc(s.containers, func(c docker.Container) bool { return sameName(c.Config.Image, b.name) })
	if i < 0 {
		return nil
	}
	return &s.containers[i]
}

// checkBuild reports whether a service can keep its build. c may be nil.
func (s *Survey) checkBuild(ctx context.Context, b *build, c *docker.Container) (keeps bool, err error) {
	const update = "Bring Docker up to date with `docker compose up -d`"
	switch {
	case b.Image == nil && c != nil:
		s.refuse(update, "Docker no longer has the image of container %s", c.Title())
		return false, nil
	case b.Image == nil:
		s.note("Service %q gets the current build of %s, because Docker has none", b.task.Name, b.name)
		return false, nil
	case c == nil, b.built != nil, sameName(c.Config.Image, b.name), state.ValidDigest(c.Config.Image):
		return true, nil
	}

	named, err := s.Engine.Image(ctx, b.name)
	if keeps = named != nil && named.ID == b.ID; !keeps {
		s.refuse(update+", or undo the edit of the files", "Docker runs service %q with %s, but the files have %s",
			b.task.Name, c.Config.Image, b.name)
	}
	return keeps, err
}

// sameName reports whether two references are equal, apart from Docker's defaults.
func sameName(a, b string) bool {
	x, errX := state.ParseImage(a)
	y, errY := state.ParseImage(b)
	return errX == nil && errY == nil && x == y
}

// declares reports whether a container's image has a VOLUME at a path.
func (s *Survey) declares(c docker.Container, target string) bool {
	for _, b := range s.builds {
		for name := range b.Config.Volumes {
			if b.task.Name == serviceOf(c) && path.Join("/", name) == target {
				return true
			}
		}
	}
	return false
}

// runsHere reports whether a node has the architecture of a build.
func (s *Survey) runsHere(b *build) bool {
	return slices.ContainsFunc(s.nodes, func(n *state.Node) bool { return n.Attributes["cpu.arch"] == b.Architecture })
}

// pinToRegistry gives a service the digest under which its registry has the build, and reports whether it has it.
func (s *Survey) pinToRegistry(ctx context.Context, b *build) bool {
	repository := func(image string) string {
		ref, _ := state.ParseImage(image) // an invalid name matches no other
		return ref.Name[:max(strings.LastIndex(ref.Name, ":"), 0)]
	}

	name, _, _ := strings.Cut(b.name, "@")
	for _, pulled := range b.RepoDigests {
		if b.built != nil || repository(pulled) != repository(b.name) {
			continue
		}

		_, digest, _ := strings.Cut(pulled, "@")
		pinned := pinning.StandIn(name, digest)
		if name != b.name { // the files have a digest
			pinned = b.name
		}
		question := []api.ImageQuestion{{Image: pinned, Platforms: true}}
		answers, _ := s.Cluster.ResolveImagesIn(ctx, s.Job.Namespace, question) // the caller has another way
		if len(answers) == 1 && answers[0].Platforms != "" {
			b.task.Config["image"] = pinned
			return true
		}
	}
	return false
}

// Unbuilt returns those of Project.Builds for which Docker has no image.
func (s *Survey) Unbuilt() []compose.Build {
	return slices.DeleteFunc(slices.Clone(s.Builds), func(spec compose.Build) bool {
		replaces := func(b *build) bool { return b.built != nil && b.built.Image == spec.Image }
		return slices.ContainsFunc(s.builds, replaces)
	})
}

// assumeImports lets the job be planned before its images are imported.
func (s *Survey) assumeImports() {
	for _, b := range s.builds {
		b.task.Config["image"] = builder.Pending + "@sha256:" + strings.Repeat("0", 64)
	}
}

func (b *build) describe() string {
	id := strings.TrimPrefix(b.ID, "sha256:")
	return fmt.Sprintf("Service %q keeps Docker's build of %s (%.12s)", b.task.Name, b.name, id)
}

// Import imports Docker's builds, and gives them to the job's tasks. nodeID may be "".
func (s *Survey) Import(ctx context.Context, to Importer, nodeID string) error {
	imported := map[string]string{} // references below imageimport.Domain, by ID
	for _, b := range s.builds {
		if imported[b.ID] == "" {
			ref, err := s.importBuild(ctx, to, b, nodeID)
			if err != nil {
				return fmt.Errorf("import Docker's build of %s: %w", b.name, err)
			}
			imported[b.ID] = ref
		}

		// The name stays that of the files, so that later applies keep the build.
		_, digest, _ := strings.Cut(imported[b.ID], "@")
		b.task.Config["image"] = pinning.StandIn(b.name, digest)
		if b.built != nil && !(&builder.Build{Build: *b.built}).Pushes() {
			b.task.Config["image"] = imported[b.ID]
		}
	}
	return nil
}

// importBuild names the image like a build of the job, because its own name would replace the image of other jobs.
func (s *Survey) importBuild(ctx context.Context, to Importer, b *build, nodeID string) (ref string, err error) {
	repository := imageimport.Domain
	for _, part := range []string{s.Job.Namespace, s.Job.ID, b.task.Name} {
		repository = path.Join(repository, imageimport.Slug(part))
	}
	name := fmt.Sprintf("%s:%s%.12s", repository, pinning.DockerTag, strings.TrimPrefix(b.ID, "sha256:"))
	source := imageimport.BuildMark + s.Job.Namespace + "/" + s.Job.ID

	// A user with image:write may have imported the same build under the first name.
	for _, name := range []string{name, name + "-ns"} {
		var img *state.Image
		save := func(w io.Writer) error { return s.Engine.Save(ctx, b.ID, w) }
		err = upload(ctx, 0, save, func(r io.Reader) (err error) {
			img, err = to.Import(ctx, api.ImageImportRequest{Name: name, Source: source, NodeID: nodeID}, r)
			return err
		})

		if err == nil {
			return name + "@" + img.Digest, nil
		} else if !errors.Is(err, api.ErrForbidden) {
			break
		}
	}
	return "", err
}

// upload is pipe for a request to the cluster. It starts again while the agent is busy with other uploads, as when
// several projects move at once. limit is that of retry.
func upload(ctx context.Context, limit time.Duration, write func(io.Writer) error, send func(io.Reader) error) error {
	return retry(ctx, limit, func() (bool, error) {
		err := pipe(write, send)
		return !errors.Is(err, api.ErrBusy), err
	})
}

// pipe passes what write writes to read, and returns the error of the side that has failed first.
func pipe(write func(io.Writer) error, read func(io.Reader) error) error {
	r, w := io.Pipe()
	written := make(chan error, 1)
	go func() { // ends when r is closed
		err := write(w)
		written <- err
		w.CloseWithError(err)
	}()

	err := read(struct{ io.Reader }{r})
	select {
	case writeErr := <-written:
		return cmp.Or(writeErr, err)
	default:
	}

	r.Close()
	<-written
	return err
}

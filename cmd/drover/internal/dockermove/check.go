package dockermove

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/docker"
	"github.com/drover-io/drover/internal/wording"
)

// Stage tells what is left to do for a project.
type Stage int

// The stages of a move.
const (
	Due       Stage = iota // all steps, with a fresh copy
	Submitted              // the job has its data, and an interruption has kept it from being found healthy
	Done                   // nothing
)

// Stage returns the stage of the project's move, or why it can have none.
func (s *Survey) Stage() (Stage, error) {
	r := s.previous
	if !s.Found() {
		return 0, s.notFound()
	}
	if r.holdsDocker() && s.earlier == nil {
		return 0, fmt.Errorf("project %q has moved to another cluster or namespace\n  First go back from there: %s",
			s.Job.ID, s.backCommand(r.Namespace, r.Project))
	}

	back := s.backCommand(s.Job.Namespace, s.Job.ID)
	switch {
	case s.Stored == nil:
		return Due, nil
	case s.Stored.Purge:
		return 0, fmt.Errorf("job %q is being deleted; try again when it has stopped", s.Job.ID)
	case !r.holdsDocker():
		return 0, fmt.Errorf("nothing was moved because the cluster already has job %q\n  To update it, omit "+
			"--from-docker. To replace it with Docker's project, first run %s", s.Job.ID,
			wording.InlineCommand("job delete --volumes", s.Job.Namespace, s.Job.ID))
	case slices.ContainsFunc(s.containers, isRunning):
		return 0, fmt.Errorf("project %q has moved to Drover, but Docker runs it again\n  To continue with Drover's "+
			"data, run `docker compose stop`. To continue with Docker's, and move it again, first run: %s",
			s.Job.ID, back)
	case r.Phase == moved:
		return Done, nil
	case r.Phase == moving && !s.Stored.Stop:
		return Submitted, nil
	}
	return 0, fmt.Errorf("project %q was on its way back to Docker\n  Finish that first: %s", s.Job.ID, back)
}

// existing tells what the cluster has under the name of a volume.
type existing int

const (
	absent   existing = iota
	unfilled          // it has never had files, or is being deleted
	stale             // a move has filled it, and Docker has had the project since
	shared            // it is an external volume that belongs to something else
	filled            // it may have the only copy of something
)

// readExisting compares the copies with the cluster's volumes.
func (s *Survey) readExisting(ctx context.Context) error {
	for _, c := range s.copies {
		v, err := s.volume(ctx, s.Job.Namespace, c.name)
		switch {
		case err != nil:
			return fmt.Errorf("read volume %q: %w", c.name, err)
		case v == nil:
			c.existing = absent
		case v.Volume != nil && (v.Unfilled || v.Deleted):
			c.existing = unfilled
		case c.isExternal() && (len(v.Allocations) > 0 || !isOnDisk(v)):
			c.existing = shared
		case s.earlier.made(v) && s.earlier.Phase != moved:
			c.existing = stale
		default:
			c.existing = filled
		}
	}
	return nil
}

func isOnDisk(v *api.VolumeView) bool {
	return slices.Contains([]string{api.VolumeTypeCreated, api.VolumeTypePool, api.VolumeTypeNamed}, v.Type)
}

// Check returns why the project cannot move, as far as that does not depend on the cluster's plan.
func (s *Survey) Check(ctx context.Context) error {
	s.checkContainers()
	if err := s.readExisting(ctx); err != nil {
		return err
	}

	for _, v := range s.copies {
		switch v.existing {
		case shared:
			s.note("Volume %q is not copied: it is external, and the cluster already has it", v.name)
		case filled:
			remove := wording.InlineCommand("volume delete", s.Job.Namespace, v.name)
			s.refuse("To keep its data, which may be older than Docker's, omit --from-docker. To replace it with "+
				"Docker's, first run "+remove,
				"the cluster already has volume %q", v.name)
		default:
			s.checkReplaced(v)
			if err := s.checkParts(ctx, v); err != nil {
				return err
			}
		}
	}
	s.copies = slices.DeleteFunc(s.copies, func(v *volumeCopy) bool {
		return v.existing == shared || len(v.parts) == 0
	})

	if err := s.checkLeft(ctx); err != nil {
		return err
	}
	s.checkPlaced()
	s.checkArchitectures(ctx)
	return s.refusal()
}

// checkReplaced refuses to delete an earlier copy that the project has run on, unless that was a failed attempt.
func (s *Survey) checkReplaced(v *volumeCopy) {
	hasServed := v.existing == stale && s.earlier.Used && !s.earlier.Aborted
	if hasServed && s.storesData(v) && !s.Prune {
		s.refuse("To lose that, and copy Docker's data, add --prune. To continue with it instead, run `docker compose "+
			"stop`, and replace --from-docker with --start-empty",
			"volume %q has what the project wrote on Drover before it went back", v.name)
	}
}

// peek is Engine.Peek for a part. found is false if it was guessed wrongly.
func (s *Survey) peek(ctx context.Context, p part) (contents docker.Contents, found bool, err error) {
	if _, err := os.Lstat(p.Path); p.guessed && s.info.Local && errors.Is(err, os.ErrNotExist) {
		return contents, false, nil
	}

	contents, err = s.Engine.Peek(ctx, p.Source)
	switch {
	case err == nil:
		return contents, true, nil
	case p.guessed && !s.info.Local && ctx.Err() == nil: // the program fails alike for a path that does not exist
		return contents, false, nil
	}
	return contents, false, fmt.Errorf("read Docker's %s: %w", p, err)
}

// checkParts drops the parts of a volume that Docker lacks, and refuses those that cannot be copied.
func (s *Survey) checkParts(ctx context.Context, v *volumeCopy) error {
	others := slices.DeleteFunc(slices.Clone(s.all), s.isOwn)
	var kept []part
	for _, p := range v.parts {
		contents, found, err := s.peek(ctx, p)
		switch writer := s.writer(others, p.Source); {
		case err != nil:
			return err
		case !found && !s.info.Local && len(s.containers) == 0:
			s.refuseLoss("Run `docker compose create` in the project's directory on that machine",
				"no container shows where %s is on %s", v.origin(), s.info.Name)
		case !found:
			s.note("Volume %q is not copied: Docker has no %s", v.name, p)
		case contents.IsFile && p.at == ".":
			s.refuse("Copy it into this checkout", "%s is a file on Docker, but not here", p)
		case writer != nil:
			s.refuse("Stop that container. It will not see what the project writes on Drover",
				"container %s of another project writes to %s", writer.Title(), p)
		default:
			p.hasData = !contents.Empty
			kept = append(kept, p)
		}
	}

	v.parts = kept
	return nil
}

// checkLeft refuses to start a service without data that it has on Docker.
func (s *Survey) checkLeft(ctx context.Context) error {
	for _, m := range s.left {
		contents, _, err := s.peek(ctx, part{Source: m.Source})
		switch {
		case err != nil:
			return err
		case contents.Empty:
		case m.declared:
			s.refuseLoss(fmt.Sprintf("Add `- %s` to the service's volumes", m.target),
				"service %q has data in its image's VOLUME %s, which would get no volume", m.service, m.target)
		default:
			s.refuseLoss("Restore the mount in the files", "service %q has data from %s in %s, which the files lack",
				m.service, m.Source, m.target)
		}
	}
	return nil
}

// checkPlaced refuses to mount a path of Docker's machine on another.
func (s *Survey) checkPlaced() {
	for _, m := range s.inPlace {
		switch {
		case s.node == nil:
			s.refuseLoss("Join that machine to the cluster, or copy the directory with --host-paths volumes",
				"%s is on %s, which is not a node", m.path, s.info.Name)
		case m.writable:
			s.note("%s stays in place: what the services write there on Drover remains if you go back", m.path)
		default:
			s.note("%s stays in place", m.path)
		}
	}
}

// checkArchitectures finds another way for the builds that no node can run.
func (s *Survey) checkArchitectures(ctx context.Context) {
	s.builds = slices.DeleteFunc(s.builds, func(b *build) bool {
		switch {
		case s.runsHere(b):
			return false
		case b.built != nil:
			s.note("Service %q is built again, because Docker's build is for %s", b.task.Name, b.Architecture)
		case s.pinToRegistry(ctx, b):
			s.note("%s, from its registry", b.describe())
		default:
			s.refuseLoss("Add a node of that architecture", "Docker's build of %s is for %s, which no node has",
				b.name, b.Architecture)
		}
		return true
	})
	s.assumeImports()
}

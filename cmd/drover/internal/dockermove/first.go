package dockermove

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/docker"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
)

// choices ends the refusal of a first apply.
const choices = "To move the project with its data, add --from-docker. To start it without that data, add --start-empty"

// Refusal is the reason why a first apply would lose or damage data.
type Refusal struct{ Problem, Remedy string }

// Error returns the problem and the remedy.
func (r *Refusal) Error() string {
	return "nothing was applied because " + r.Problem + "\n  " + r.Remedy
}

// CheckFirst returns a *Refusal if a first apply without --from-docker would start without Docker's data, unless
// startEmpty is set, or with an unusable copy of it.
func (s *Survey) CheckFirst(ctx context.Context, startEmpty bool) error {
	if r := s.earlier; r.holdsDocker() && r.Phase != moved {
		return &Refusal{
			fmt.Sprintf("the move of project %q from Docker was interrupted", s.Job.ID),
			"To finish it, add --from-docker. To go back, run: " + s.backCommand(r.Namespace, r.Project),
		}
	}
	if err := s.readExisting(ctx); err != nil {
		return err
	}

	if err := s.checkOutdated(ctx, startEmpty); err != nil {
		return err
	}
	if !startEmpty {
		if err := s.checkMissed(ctx); err != nil {
			return err
		}
	}
	return s.checkFills(ctx)
}

// checkOutdated refuses the volumes that may lack what Docker has written since they were copied. With startEmpty,
// the project continues with them, as after a mistaken return.
func (s *Survey) checkOutdated(ctx context.Context, startEmpty bool) error {
	const resume = "To continue with the cluster's data instead, run `docker compose stop`, and add --start-empty"
	isWritten := func(p part) bool { return s.writer(s.containers, p.Source) != nil }

	resumes := false
	for _, v := range s.copies {
		remove := wording.InlineCommand("volume delete", s.Job.Namespace, v.name)
		earlier := fmt.Sprintf("volume %q is an earlier copy, and Docker has had the project since", v.name)
		switch {
		case v.existing == filled && !startEmpty && slices.ContainsFunc(v.parts, isWritten):
			return &Refusal{
				fmt.Sprintf("volume %q may be outdated, as Docker still writes to the original", v.name),
				"To copy Docker's data, run " + remove + ", and add --from-docker. " + resume,
			}
		case v.existing != stale:
		case !s.earlier.Used: // that move may not have copied everything
			return &Refusal{earlier, "To copy Docker's data again, add --from-docker. To start without it, first run " +
				remove}
		case !startEmpty || slices.ContainsFunc(s.containers, isRunning):
			return &Refusal{earlier, "To copy Docker's data again, add --from-docker. " + resume}
		default:
			fmt.Fprintf(s.App.Out, "Volume %q keeps the data that it had on Drover.\n", v.name)
			resumes = true
		}
	}

	if !resumes || s.DryRun {
		return nil
	}
	return s.resume(ctx, s.earlier)
}

// resume prepares a project that has gone back for running on Drover's copies again.
func (m *Mover) resume(ctx context.Context, r *record) error {
	for ports := range slices.Chunk(r.Ports, portsPerRequest) {
		if _, err := m.Cluster.TakePorts(ctx, api.AgentRef{Node: r.Node}, ports); err != nil {
			return fmt.Errorf("nothing was applied because the node cannot take over %s: %w", describePorts(ports), err)
		}
	}

	// The volumes are about to hold more than a failed attempt has written.
	if !r.Aborted {
		return nil
	}
	r.Aborted = false
	return m.save(ctx, r, returned)
}

// checkMissed refuses new volumes for which Docker has data that the checkout does not supply.
func (s *Survey) checkMissed(ctx context.Context) error {
	var missed []string
	check := func(p part, what string) error {
		contents, found, err := s.peek(ctx, p)
		if found && !contents.Empty && !slices.Contains(missed, what) {
			missed = append(missed, what)
		}
		return err
	}

	var errs []error
	for _, v := range s.copies {
		for _, p := range v.parts {
			if (v.existing == absent || v.existing == unfilled) && !s.suppliedByCheckout(v, p) {
				errs = append(errs, check(p, fmt.Sprintf("volume %q", v.name)))
			}
		}
	}
	for _, m := range s.left {
		if m.Volume != "" {
			errs = append(errs, check(part{Source: m.Source}, fmt.Sprintf("%s of service %q", m.target, m.service)))
		}
	}

	if len(missed) > 0 {
		return &Refusal{fmt.Sprintf("Docker on %s has project %q, and %s would start without its data", s.info.Name,
			s.Job.ID, strings.Join(missed, ", ")), choices}
	}
	if err := errors.Join(errs...); err != nil {
		return EngineError{err}
	}
	return nil
}

// suppliedByCheckout reports whether an ordinary apply gives a volume the files of a part.
func (s *Survey) suppliedByCheckout(v *volumeCopy, p part) bool {
	fill := s.fillOf(v.name)
	if fill == nil || p.Volume != "" {
		return false
	}

	// What no service writes comes from a checkout on Docker too. Docker Desktop prefixes the paths that it shares.
	return !s.Job.StoresData(v.name) || (s.info.Local && strings.HasSuffix(p.Path, s.sourceOfFill(*fill).Path))
}

func (s *Survey) sourceOfFill(fill compose.Fill) docker.Source {
	return s.pathSource(filepath.ToSlash(strings.TrimPrefix(fill.Source, filepath.VolumeName(fill.Source))))
}

// checkFills refuses to copy a directory while a container of any project can write to it.
func (s *Survey) checkFills(ctx context.Context) error {
	for _, fill := range s.Fills {
		c := s.writer(s.all, s.sourceOfFill(fill))
		if c == nil || !s.info.Local || !s.Job.StoresData(fill.Volume) {
			continue
		}

		v, err := s.volume(ctx, s.Job.Namespace, fill.Volume)
		if err != nil {
			return err
		}
		if v == nil || (v.Volume != nil && v.Unfilled) {
			return &Refusal{
				fmt.Sprintf("Docker's container %s can write to %s while it is being copied", c.Title(), fill.Source),
				"To move the project with its data, add --from-docker. Otherwise stop that container first",
			}
		}
	}
	return nil
}

// KeepBuilds selects the builds of Docker that a first apply takes, and prints them. It pins those that their
// registries have. Import delivers the others. What the project builds is always built again, because
// Docker's image may be of older code.
func (s *Survey) KeepBuilds(ctx context.Context) (needsImport bool) {
	hasMovedOn := s.earlier != nil && s.earlier.Phase == moved // the volumes may be those of later builds
	s.builds = slices.DeleteFunc(s.builds, func(b *build) bool {
		if hasMovedOn || b.built != nil {
			return true
		}

		isPinned := s.pinToRegistry(ctx, b)
		if isPinned || s.runsHere(b) {
			fmt.Fprintf(s.App.Out, "%s.\n", b.describe())
		} else {
			s.App.Warnf("service %q gets the current build of %s, because Docker's is for %s, which no node has.",
				b.task.Name, b.name, b.Architecture)
		}
		return isPinned || !s.runsHere(b)
	})

	s.assumeImports()
	return len(s.builds) > 0
}

// CoversCluster reports whether the survey has seen every Docker in which a node has found the project.
func (s *Survey) CoversCluster() bool {
	isOther := func(n *state.Node) bool { return n != s.node && s.isListedBy(n) }
	return s.Found() && !slices.ContainsFunc(s.nodes, isOther)
}

// WarnOfRestarts names the stopped containers that Docker would start at a node's next boot, before the job.
func (s *Survey) WarnOfRestarts() {
	var names []string
	for _, c := range s.containers {
		if s.node != nil && !c.State.Running && c.Restart() == "always" {
			names = append(names, c.Title())
		}
	}
	if len(names) > 0 {
		s.App.Warnf("Docker starts the old containers again when it restarts; to prevent that, run: docker update "+
			"--restart no %s", strings.Join(names, " "))
	}
}

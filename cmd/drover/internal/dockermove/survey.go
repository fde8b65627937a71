package dockermove

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/docker"
	"github.com/drover-io/drover/state"
)

// The labels that Compose gives to containers. Volumes have the first.
const (
	projectLabel   = "com.docker.compose.project"
	serviceLabel   = "com.docker.compose.service"
	numberLabel    = "com.docker.compose.container-number"
	oneOffLabel    = "com.docker.compose.oneoff"
	dependsOnLabel = "com.docker.compose.depends_on"
	dirLabel       = "com.docker.compose.project.working_dir"
	filesLabel     = "com.docker.compose.project.config_files"
	envFilesLabel  = "com.docker.compose.project.environment_file"
)

// Survey relates a project to what Docker has of it.
type Survey struct {
	*Mover
	Project

	info       docker.Info
	all        []docker.Container       // of the engine
	containers []docker.Container       // of the project's services, the running ones first, and then by number
	volumes    map[string]docker.Volume // of the engine

	cluster  string  // its ID, or ""
	previous *record // of the last move, or nil
	earlier  *record // previous, if that move was to this namespace

	nodes []*state.Node
	node  *state.Node // Docker's machine, or nil

	builds  []*build
	copies  []*volumeCopy
	left    []leftMount // the job would start without them
	inPlace []placedMount
	notes   []string // for the plan
	refused []error  // why the project cannot move
}

// task is a service in the job.
type task struct {
	*state.Task
	group *state.TaskGroup
}

func (s *Survey) tasks() (all []task) {
	for i := range s.Job.TaskGroups {
		g := &s.Job.TaskGroups[i]
		for k := range g.Tasks {
			all = append(all, task{&g.Tasks[k], g})
		}
	}
	return all
}

// replicas returns the number of a service's containers that have a counterpart in the job.
func (t task) replicas() int { return max(t.group.Count, 1) }

func serviceOf(c docker.Container) string { return c.Config.Labels[serviceLabel] }

func isRunning(c docker.Container) bool { return c.State.Running }

func (s *Survey) isOwn(c docker.Container) bool { return c.Config.Labels[projectLabel] == s.Job.ID }

func isOneOff(c docker.Container) bool {
	return strings.EqualFold(c.Config.Labels[oneOffLabel], "true")
}

// servicesIn returns the containers of the project's services.
func (s *Survey) servicesIn(all []docker.Container) []docker.Container {
	own := slices.DeleteFunc(slices.Clone(all), func(c docker.Container) bool {
		return !s.isOwn(c) || isOneOff(c) || c.Config.Labels[numberLabel] == "" // an image has only the other labels
	})

	rank := func(c docker.Container) int {
		const stopped = 1 << 20
		n, _ := strconv.Atoi(c.Config.Labels[numberLabel]) // only the order depends on it
		if !c.State.Running {
			n += stopped
		}
		return n
	}
	slices.SortFunc(own, func(a, b docker.Container) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Name, b.Name))
	})
	return own
}

func (s *Survey) containersOf(service string) []docker.Container {
	return slices.DeleteFunc(slices.Clone(s.containers), func(c docker.Container) bool {
		return serviceOf(c) != service
	})
}

// Survey reads what Docker has of a project. It changes nothing.
func (m *Mover) Survey(ctx context.Context, p Project) (*Survey, error) {
	s := &Survey{Mover: m, Project: p, volumes: map[string]docker.Volume{}}
	if m.sizes == nil {
		m.sizes = map[docker.Source]int64{}
	}

	var volumes []docker.Volume
	var reads errgroup.Group
	reads.Go(func() (err error) { s.info, err = m.Engine.Info(ctx); return err })
	reads.Go(func() (err error) { s.all, err = m.Engine.Containers(ctx); return err })
	reads.Go(func() (err error) { volumes, err = m.Engine.Volumes(ctx); return err })
	if err := reads.Wait(); err != nil {
		return nil, EngineError{err}
	}

	for _, v := range volumes {
		s.volumes[v.Name] = v
	}
	s.containers = s.servicesIn(s.all)
	if !s.Found() {
		return s, nil
	}

	var err error
	if s.previous, err = readRecord(s.all, p.Job.ID); err != nil {
		return nil, err
	}
	s.cluster = m.clusterID(ctx)
	if s.previous != nil && s.previous.isFor(s.cluster, p.Job.Namespace) {
		s.earlier = s.previous
	}

	if err := s.findNode(ctx); err != nil {
		return nil, fmt.Errorf("find the node that is Docker's machine: %w", err)
	}
	if err := s.findBuilds(ctx); err != nil {
		return nil, EngineError{err}
	}
	s.findData()
	return s, nil
}

// EngineError means that it is unknown what Docker has.
type EngineError struct{ Err error }

// Error returns the text of Err.
func (e EngineError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e EngineError) Unwrap() error { return e.Err }

// Found reports whether Docker has a container or a volume of the project.
func (s *Survey) Found() bool {
	for _, v := range s.volumes {
		if v.Labels[projectLabel] == s.Job.ID {
			return true
		}
	}

	inDocker := func(use state.VolumeUse) bool { return s.volumes[use.Name].Name != "" }
	return len(s.containers) > 0 || slices.ContainsFunc(s.Job.VolumeUses(), inDocker)
}

// notFound returns the error for a project that Docker lacks.
func (s *Survey) notFound() error {
	hint := "Select the engine with DOCKER_HOST, or the project with -p; `docker compose ls --all` lists them"
	for _, c := range s.all {
		if c.Config.Labels[dirLabel] == s.Dir {
			hint = "It runs this directory under another name; add -p " + c.Config.Labels[projectLabel]
		}
	}
	return fmt.Errorf("the Docker on %s has no project %q\n  %s", s.info.Name, s.Job.ID, hint)
}

// findNode reads the nodes, and finds Docker's machine among them.
func (s *Survey) findNode(ctx context.Context) error {
	items, _, err := api.All(ctx, s.Cluster.Nodes, api.QueryOptions{})
	if err != nil {
		return err
	}

	const parallelReads = 8
	var reads errgroup.Group
	reads.SetLimit(parallelReads)
	s.nodes = make([]*state.Node, len(items))
	for i, item := range items {
		reads.Go(func() error {
			view, _, err := s.Cluster.Node(ctx, item.ID, api.QueryOptions{})
			if err == nil {
				s.nodes[i] = view.Node
			}
			return err
		})
	}
	if err := reads.Wait(); err != nil {
		return err
	}

	same := slices.DeleteFunc(slices.Clone(s.nodes), func(n *state.Node) bool { return !s.mayBeDocker(n) })
	if len(same) > 1 { // machines from one template
		same = slices.DeleteFunc(same, func(n *state.Node) bool { return !s.isListedBy(n) })
	}
	if len(same) == 1 {
		s.node = same[0]
	}
	return nil
}

func (s *Survey) mayBeDocker(n *state.Node) bool {
	if s.info.BootID != "" {
		return n.BootID == s.info.BootID
	}
	return n.Attributes["unique.hostname"] == s.info.Name && n.Attributes["kernel.version"] == s.info.KernelVersion
}

// isListedBy reports whether a node has found the project in its Docker.
func (s *Survey) isListedBy(n *state.Node) bool {
	return slices.Contains(strings.Split(n.Attributes[state.AttrDockerProjects], ","), s.Job.ID)
}

// NodeID returns the ID of the node that is Docker's machine, or "".
func (s *Survey) NodeID() string {
	if s.node == nil {
		return ""
	}
	return s.node.ID
}

// refuse adds a reason why the project cannot move.
func (s *Survey) refuse(hint, format string, args ...any) {
	err := errors.New(fmt.Sprintf(format, args...) + "\n  " + hint)
	if !slices.ContainsFunc(s.refused, func(other error) bool { return other.Error() == err.Error() }) {
		s.refused = append(s.refused, err)
	}
}

// refuseLoss is like refuse for something that the project would lose. With --prune, the plan mentions it instead.
func (s *Survey) refuseLoss(hint, format string, args ...any) {
	if !s.Prune {
		s.refuse(hint+"; to move the project without it, add --prune", format, args...)
		return
	}
	s.note(format+"; the project moves without it", args...)
}

func (s *Survey) note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(s.notes, text) {
		s.notes = append(s.notes, text)
	}
}

// refusal returns all reasons why the project cannot move, or nil.
func (s *Survey) refusal() error {
	if len(s.refused) == 0 {
		return nil
	}
	return fmt.Errorf("nothing was moved:\n%w", errors.Join(s.refused...))
}

// checkContainers refuses what runs on Docker and has no place in the job.
func (s *Survey) checkContainers() {
	for _, c := range s.all {
		switch {
		case !s.isOwn(c) || !c.State.Running:
		case c.State.Paused:
			s.refuse("Run `docker compose unpause`", "container %s is paused", c.Title())
		case isOneOff(c):
			s.refuse("Wait until it has finished, or stop it", "container %s of `docker compose run` is running",
				c.Title())
		}
	}

	tasks := s.tasks()
	for _, c := range s.containers {
		if !s.ran(c) {
			continue
		}

		s.checkFiles(c)
		if i := slices.IndexFunc(tasks, func(t task) bool { return t.Name == serviceOf(c) }); i >= 0 {
			s.checkService(tasks[i], c)
		} else {
			s.refuseLoss("Add its --profile, or its file with -f",
				"Docker runs service %q, which is not in the files or their enabled profiles", serviceOf(c))
		}
	}
}

// ran reports whether a container is running, or an earlier move has stopped it.
func (s *Survey) ran(c docker.Container) bool {
	wasRunning := func(o original) bool { return o.ID == c.ID && o.Running }
	return c.State.Running || (s.previous.holdsDocker() && slices.ContainsFunc(s.previous.Containers, wasRunning))
}

func (s *Survey) checkService(t task, c docker.Container) {
	running := slices.DeleteFunc(s.containersOf(t.Name), func(c docker.Container) bool { return !s.ran(c) })
	if len(running) > t.replicas() {
		s.refuseLoss(fmt.Sprintf("Add --scale %s=%d", t.Name, len(running)),
			"Docker runs %d containers of service %q, which is more than the files have", len(running), t.Name)
	}

	for _, entry := range c.Config.Env {
		name, before, _ := strings.Cut(entry, "=")
		if now, isSet := t.Env[name]; isSet && now == "" && before != "" {
			s.refuseLoss("Set its variable as for `docker compose up`",
				"%s of service %q has a value on Docker, and would be empty", name, t.Name)
		}
	}
}

// checkFiles refuses to move a container without a file that it was created from. The first may have been renamed.
func (s *Survey) checkFiles(c docker.Container) {
	check := func(flag string, paths []string) {
		for _, name := range paths {
			base := path.Base(filepath.ToSlash(name))
			isGiven := slices.ContainsFunc(s.Files, func(given string) bool { return filepath.Base(given) == base })
			if name != "" && !isGiven {
				s.refuseLoss("Name all files with "+flag+", as for `docker compose up`",
					"Docker runs the project with the file %s", name)
			}
		}
	}

	check("-f", strings.Split(c.Config.Labels[filesLabel], ",")[1:])
	check("--env-file", strings.Split(c.Config.Labels[envFilesLabel], ","))
}

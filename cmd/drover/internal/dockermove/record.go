package dockermove

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/docker"
	"github.com/drover-io/drover/state"
)

// The labels of the container that holds a record.
const (
	recordProjectLabel = "drover.move.project"
	recordLabel        = "drover.move.record"
)

// phase is how far a move has come.
type phase string

const (
	moving    phase = "moving"    // Docker's project may be stopped, and the job may be submitted
	moved     phase = "moved"     // the job has become healthy
	returning phase = "returning" // the job is being deleted
	returned  phase = "returned"  // Docker has the project again, and the cluster has stale copies
)

// record holds what it takes to go back. It is a label of a container in the engine, so it survives the machine that
// runs the command, and is at hand wherever going back is possible.
type record struct {
	Project, Namespace string
	Cluster            string // its ID, or "" if that is unknown
	Serial             int    // rises with each change
	Phase              phase

	Containers []original
	// Volumes has the CreateIndex of each volume that the move has created, by name. Used is set once a task may
	// have written to them.
	Volumes map[string]uint64
	Used    bool
	// Aborted is set if the command that has submitted the job has also returned the project, so that a retry may
	// replace the volumes without --prune.
	Aborted bool
	Sources []docker.Source // of the copies, unless they were empty

	Node  string // the ID of the node that is Docker's machine, or ""
	Ports []int  // that it has left to Docker

	notes []string // the containers that hold this record and earlier ones
}

// original is a container as it was before the move.
type original struct {
	ID, Name string
	Restart  string
	Running  bool
	Wave     int  // it starts after those with a lower number, and stops before them
	Awaited  bool // the later ones wait until it is healthy
}

// readRecord returns the newest record of a project, or nil.
func readRecord(all []docker.Container, project string) (*record, error) {
	var newest *record
	var notes []string
	for _, c := range all {
		if c.Config.Labels[recordProjectLabel] != project {
			continue
		}

		r := &record{}
		if err := json.Unmarshal([]byte(c.Config.Labels[recordLabel]), r); err != nil {
			return nil, fmt.Errorf("container %s has an invalid record of a move: %w", c.Title(), err)
		}
		notes = append(notes, c.ID)
		if newest == nil || r.Serial > newest.Serial {
			newest = r
		}
	}

	if newest != nil {
		newest.notes = notes
	}
	return newest, nil
}

// save stores a record in a phase. Labels cannot change, so it creates another container. Its name keeps two commands
// from continuing with the same record.
func (m *Mover) save(ctx context.Context, r *record, p phase) error {
	next := *r
	next.Serial, next.Phase = r.Serial+1, p
	text, _ := json.Marshal(next) // cannot fail for these types

	labels := map[string]string{recordProjectLabel: r.Project, recordLabel: string(text)}
	id, err := m.Engine.CreateNote(ctx, fmt.Sprintf("drover-move-%s-%d", r.Project, next.Serial), labels)
	if err != nil {
		return fmt.Errorf("record the way back in Docker: %w", err)
	}

	if m.Engine.Remove(ctx, r.notes) == nil { // otherwise they do no harm, and go with the next change
		next.notes = nil
	}
	next.notes = append(next.notes, id)
	*r = next
	return nil
}

// isFor reports whether the record is of a move to a namespace of a cluster, whose ID may be unknown.
func (r *record) isFor(cluster, namespace string) bool {
	return r.Namespace == namespace && (r.Cluster == cluster || r.Cluster == "" || cluster == "")
}

// made reports whether the move has created a volume. r may be nil.
func (r *record) made(v *api.VolumeView) bool {
	if r == nil || v == nil || v.Volume == nil {
		return false
	}
	index, found := r.Volumes[v.Name]
	return found && index == v.CreateIndex
}

// holdsDocker reports whether Docker's project may not be as it was. r may be nil.
func (r *record) holdsDocker() bool { return r != nil && r.Phase != returned }

// waves returns the containers that ran, in the order in which they start.
func (r *record) waves() (waves [][]original) {
	byNumber := map[int][]original{}
	for _, c := range r.Containers {
		if c.Running {
			byNumber[c.Wave] = append(byNumber[c.Wave], c)
		}
	}
	for _, n := range slices.Sorted(maps.Keys(byNumber)) {
		waves = append(waves, byNumber[n])
	}
	return waves
}

func idsOf(containers []original) (ids []string) {
	for _, c := range containers {
		ids = append(ids, c.ID)
	}
	return ids
}

// newRecord describes the project's containers as they were before any move that has not been undone.
func (s *Survey) newRecord() *record {
	r := &record{Project: s.Job.ID, Phase: returned}
	if s.previous != nil {
		*r = *s.previous
	}
	if s.earlier == nil {
		r.Volumes, r.Used = nil, false
	}
	if !r.holdsDocker() {
		r.Containers, r.Ports = nil, nil
	}
	r.Namespace, r.Cluster, r.Node = s.Job.Namespace, s.cluster, s.NodeID()

	r.Sources = nil
	for _, v := range s.copies {
		for _, p := range v.parts {
			if p.hasData {
				r.Sources = append(r.Sources, p.Source)
			}
		}
	}

	before, order := r.Containers, s.startOrder()
	r.Containers = nil
	for _, c := range s.containers {
		service := serviceOf(c)
		now := original{
			ID: c.ID, Name: c.Title(), Restart: c.Restart(), Running: c.State.Running,
			Wave: order.wave(service), Awaited: order.awaited[service],
		}

		if i := slices.IndexFunc(before, func(o original) bool { return o.ID == c.ID }); i >= 0 {
			now.Running = now.Running || before[i].Running
			if now.Restart == "no" {
				now.Restart = before[i].Restart
			}
		}
		r.Containers = append(r.Containers, now)
	}
	return r
}

// dependencies relates the services of a project.
type dependencies struct {
	on      map[string][]string
	awaited map[string]bool
	waves   map[string]int
}

// startOrder reads the dependencies from the containers' labels, and from the job, because older versions of Compose
// write none.
func (s *Survey) startOrder() dependencies {
	d := dependencies{on: map[string][]string{}, awaited: map[string]bool{}, waves: map[string]int{}}
	add := func(service, other string, healthy bool) {
		d.on[service] = append(d.on[service], other)
		d.awaited[other] = d.awaited[other] || healthy
	}

	for _, c := range s.containers {
		for entry := range strings.SplitSeq(c.Config.Labels[dependsOnLabel], ",") {
			if other, condition, _ := strings.Cut(entry, ":"); other != "" {
				add(serviceOf(c), other, strings.HasPrefix(condition, "service_healthy"))
			}
		}
	}
	for _, t := range s.tasks() {
		for _, on := range t.group.DependsOn {
			add(t.Name, on.Group, on.Condition == state.DependsHealthy)
		}
	}
	return d
}

// wave returns the length of the longest chain of a service's dependencies.
func (d dependencies) wave(service string) int {
	if n, known := d.waves[service]; known {
		return n
	}

	d.waves[service] = 0 // ends a cycle
	n := 0
	for _, other := range d.on[service] {
		n = max(n, d.wave(other)+1)
	}
	d.waves[service] = n
	return n
}

// backCommand returns the command that undoes a move, with the variables that select its engine.
func (m *Mover) backCommand(namespace, project string) string {
	command := m.App.CommandLine("apply --back-to-docker", namespace, project)
	if flag := m.App.Cmd.Flags().Lookup("context"); flag != nil && flag.Changed {
		command += " --context " + cli.ShellQuote(flag.Value.String())
	}
	if m.App.Address != "" {
		command += " --address " + cli.ShellQuote(m.App.Address)
	}

	for _, name := range []string{"DOCKER_HOST", "DOCKER_CONTEXT"} {
		if value := m.App.Getenv(name); value != "" {
			return name + "=" + cli.ShellQuote(value) + " " + command
		}
	}
	return command
}

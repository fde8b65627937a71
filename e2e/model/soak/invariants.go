package soak

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// An invariant must hold once the faults are healed and the cluster has converged. Its check returns an error while it
// does not hold.
type invariant struct {
	name  string
	check func(ctx context.Context, m *model, v *view) error
}

// invariants returns the invariants, cheapest first, because polling stops at the first violation.
func invariants() []invariant {
	return []invariant{
		{"I5", nothingInProgress}, {"I1", jobsRun}, {"I2", processesMatch}, {"I4", templatesAreCurrent},
		{"I7", nothingLeaked}, // before any request, which may wake an allocation that the view lacks
		{"I2", portsFollowNodes},
		{"I16", countFollowsLoad},
		{"I23", journalIsAttachedOnce},
		{"I27", metricsMatchProcesses},
		{"I14", sleeperSleeps}, {"I3", trafficReachesReady}, {"I6", healthIsOK}, {"I9", recordsAreDurable},
		{"I21", ledgerIsProtected},
		{"I30", catalogListsReady},
		{"I31", tcpRouterReachesReady}, {"I32", fabioRouteIsShared}, {"I33", actionIsCurrent},
		{"I25", identitiesFollowAllocations},
		{"I34", generatedJobsWork}, {"I39", logsAreForwarded}, {"I42", sitesAreConnected},
		{"I43", regionIsKnown}, {"I43", peersAreConnected},
		{"I7", usageWithinLimit}, {"I11", membersAreKnown}, {"I12", loginsAreDurable}, {"I13", trafficIsEncrypted},
	}
}

// jobsRun checks I1.
func jobsRun(_ context.Context, m *model, v *view) error {
	var errs []error
	for _, j := range m.jobs {
		var err error
		switch stored := v.jobs[j]; {
		case j.stopped && !j.purged && stored == nil:
			err = errors.New("was stopped, and has disappeared")
		case j.stopped:
			if len(v.processesOf(j)) > 0 || stored != nil && !stored.Stop {
				err = errors.New("was stopped, but is still running")
			}
		case stored == nil || stored.Stop:
			err = errors.New("is missing or stopped")
		case isLongRunning(j):
			err = m.checkLongRunningJob(j, v)
		case !slices.ContainsFunc(v.allocs, func(a api.AllocListItem) bool { return m.completes(j, a) }):
			err = errors.New("has no completed allocation")
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("job %s: %w", j.id, err))
		}
	}
	return errors.Join(errs...)
}

// completes reports whether a is a completed allocation of a batch job, or of a periodic job's run in this round.
func (m *model) completes(j *job, a api.AllocListItem) bool {
	return a.ClientStatus == state.ClientComplete && a.Namespace == j.namespace &&
		(a.JobID == j.id || strings.HasPrefix(a.JobID, j.id+"/") && a.CreateTime >= m.roundStart.UnixNano())
}

// checkLongRunningJob checks the version and the processes of a service or system job.
func (m *model) checkLongRunningJob(j *job, v *view) error {
	s, count := specOf(v.jobs[j])
	if !j.allows(s, count) {
		return fmt.Errorf("is at %+v with count %d, want %+v with count %d", s, count, j.spec, j.count)
	}
	if j.kind == system {
		count = len(m.nodes)
	}
	slots := map[string]bool{}
	for _, p := range v.processesOf(j) {
		if err := m.checkProcess(j, p, s, v); err != nil {
			return fmt.Errorf("%s %w", m.describe(p), err)
		}
		if j.kind == system {
			slots[m.nodes[p.Node].name] = true
		} else {
			slots[p.Env["NOMAD_ALLOC_INDEX"]] = true
		}
	}
	if len(v.processesOf(j)) != count || len(slots) != count {
		return fmt.Errorf("has %d processes for %v, want %d", len(v.processesOf(j)), slices.Sorted(maps.Keys(slots)),
			count)
	}
	return nil
}

func (m *model) checkProcess(j *job, p Process, s spec, v *view) error {
	_, restarted := m.restarted.Load(p.ID)
	switch status := v.statuses[p.ID]; {
	case !status.Ready:
		return errors.New("is not ready")
	case status.Release != strconv.Itoa(s.Release):
		return fmt.Errorf("runs release %s, want %d", status.Release, s.Release)
	case restarted:
		return errors.New("was not restarted, although `job restart` succeeded")
	}
	for _, task := range j.sidecars {
		if !slices.ContainsFunc(v.processes, func(o Process) bool {
			return o.allocID() == p.allocID() && o.task() == task
		}) {
			return fmt.Errorf("is missing task %s", task)
		}
	}
	return nil
}

// processesMatch checks I2.
func processesMatch(_ context.Context, m *model, v *view) error {
	surplus := map[string]int{}
	for _, p := range v.processes {
		surplus[fmt.Sprintf("task %s of %.8s on %s", p.task(), p.allocID(), m.nodes[p.Node].name)]++
	}
	for _, a := range v.allocs {
		for task, s := range a.TaskStates {
			if s.State == state.TaskRunning && active(a) && a.JobID != csiPluginID { // which is not the workload
				surplus[fmt.Sprintf("task %s of %.8s on %s", task, a.ID, a.NodeName)]--
			}
		}
	}
	var errs []error
	for _, task := range slices.Sorted(maps.Keys(surplus)) {
		if n := surplus[task]; n > 0 {
			errs = append(errs, fmt.Errorf("%s has a process that the API does not list", task))
		} else if n < 0 {
			errs = append(errs, fmt.Errorf("%s is listed as running, but has no process", task))
		}
	}
	return errors.Join(errs...)
}

// trafficReachesReady checks I3.
func trafficReachesReady(ctx context.Context, m *model, v *view) error {
	for _, j := range m.jobs {
		if !isService(j) {
			continue
		}
		if err := m.checkRegistrations(ctx, j, v); err != nil {
			return fmt.Errorf("service %s: %w", j.id, err)
		}
		for _, n := range m.nodes {
			near := m.readyNear(n, j, v)
			paths, err := m.cluster.Backends(ctx, n.index, j.service(), len(near))
			if err != nil {
				return fmt.Errorf("service %s on %s: %w", j.id, n.name, err)
			}
			for path, got := range paths {
				want := near
				if path == "DNS" {
					want = v.ready(j)
				}
				slices.Sort(got)
				if !slices.Equal(got, want) {
					return fmt.Errorf("service %s: the %s of %s uses %v, but %v are ready", j.id, path, n.name,
						shortIDs(got), shortIDs(want))
				}
			}
		}
	}
	return nil
}

// checkRegistrations checks that the API lists exactly the ready allocations of a service, with current tags.
func (m *model) checkRegistrations(ctx context.Context, j *job, v *view) error {
	all, err := m.registrations(ctx, j)
	if err != nil {
		return err
	}
	var got, reasons []string
	for _, r := range all {
		if r.Why != "" {
			reasons = append(reasons, fmt.Sprintf("%.8s: %s", r.AllocID, r.Why))
			continue
		}
		got = append(got, r.AllocID)
		if stored := v.jobs[j]; stored != nil && !slices.Equal(r.Tags, tagsOf(stored, r.AllocID)) {
			return fmt.Errorf("%.8s has the outdated tags %v", r.AllocID, r.Tags)
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, v.ready(j)) {
		return fmt.Errorf("the API lists %v, but %v are ready %q", shortIDs(got), shortIDs(v.ready(j)), reasons)
	}
	return nil
}

// tagsOf returns the tags with which an allocation registers its job's service.
func tagsOf(job *state.Job, allocID string) (tags []string) {
	for _, tag := range job.TaskGroups[0].Services[0].Tags {
		tags = append(tags, strings.ReplaceAll(tag, "${NOMAD_ALLOC_ID}", allocID))
	}
	return tags
}

// registrations returns the allocations of a job's service, including those that get no traffic.
func (m *model) registrations(ctx context.Context, j *job) (all []state.ServiceRegistration, err error) {
	err = m.try(ctx, func(ctx context.Context, c *api.Client) error {
		all, _, err = c.Service(ctx, j.id, true, j.query())
		return err
	})
	if errors.Is(err, api.ErrNotFound) {
		return nil, nil
	}
	return all, err
}

// templatesAreCurrent checks I4.
func templatesAreCurrent(_ context.Context, m *model, v *view) error {
	words := func(text string) []string { return slices.Sorted(strings.FieldsSeq(text)) }
	var errs []error
	for _, j := range m.jobs {
		if j.wantValues == nil {
			continue
		}
		for name, want := range j.wantValues(m, v) {
			for _, p := range v.processesOf(j) {
				if got, ok := v.statuses[p.ID].Sees[name]; !ok || !slices.Equal(words(got), words(want)) {
					errs = append(errs, fmt.Errorf("%s sees %s as %q, want %q", m.describe(p), name, got, want))
				}
			}
		}
	}
	return errors.Join(errs...)
}

// nothingInProgress checks I5.
func nothingInProgress(_ context.Context, m *model, v *view) error {
	var errs []error
	for _, n := range v.nodes {
		if n.Status != state.NodeStatusReady || n.Drain || n.SchedulingEligibility != state.NodeEligible {
			errs = append(errs, fmt.Errorf("node %s is %s and %s (draining: %t)", n.Name, n.Status,
				n.SchedulingEligibility, n.Drain))
		}
	}
	for _, d := range v.deployments {
		if d.Status == state.RolloutRunning || d.Status == state.RolloutPaused {
			errs = append(errs, fmt.Errorf("the deployment of %s version %d is %s: %s %+v", d.JobID, d.JobVersion,
				d.Status, d.StatusDescription, d.TaskGroups))
		}
	}
	for _, a := range v.allocs {
		if active(a) && (a.DesiredStatus != state.DesiredRun || a.ClientStatus != state.ClientRunning) {
			errs = append(errs, fmt.Errorf("%s %.8s on %s is %s, desired: %s", a.Name, a.ID, a.NodeName, a.ClientStatus,
				a.DesiredStatus))
		}
	}
	if v.keys.Step != "" {
		errs = append(errs, fmt.Errorf("the key rotation has not finished: %+v", *v.keys))
	}
	return errors.Join(append(errs, m.checkVolumeLocation(v.volume))...)
}

// checkVolumeLocation checks that the volume is on the node that it was last moved to. In a round with faults, a move
// may have been aborted, and after a drain the cluster has chosen the node.
func (m *model) checkVolumeLocation(v *api.VolumeView) error {
	if v.Status != api.VolumeReady || len(v.Old) > 0 {
		return fmt.Errorf("the volume is %s: %+v", v.Status, *v.Volume)
	}
	if m.volumeLeft {
		return nil
	}

	possible := m.volumeNodes
	if !m.faulty {
		possible = possible[len(possible)-1:]
	}
	if !slices.ContainsFunc(possible, func(n *node) bool { return n.id == v.NodeID }) {
		return fmt.Errorf("the volume is on %s, want %s: %s", v.NodeName, possible[len(possible)-1].name, v.Problem)
	}
	return nil
}

// healthIsOK checks one direction of I6. See detectOutage for the other.
func healthIsOK(ctx context.Context, m *model, _ *view) error {
	problems, err := m.cluster.Health(ctx, m.nextNode())
	problems = slices.DeleteFunc(problems, m.backups.explains) // until backupsRecover
	if err == nil && len(problems) > 0 {
		err = fmt.Errorf("health reports: %s", describeProblems(problems...))
	}
	return err
}

// recordsAreDurable checks the part of I9 that concerns data loss. See singleWriter for the rest.
func recordsAreDurable(ctx context.Context, m *model, v *view) error {
	m.mu.Lock()
	acknowledged := slices.Clone(m.records)
	m.mu.Unlock()
	for _, p := range v.processesOf(m.job("db")) {
		stored, err := storedEntries(ctx, p)
		if err != nil {
			return err
		}
		if err := m.hasRecords(p, acknowledged, stored); err != nil {
			return err
		}
	}
	return nil
}

func (m *model) hasRecords(p Process, acknowledged []entry, stored map[string]bool) error {
	lost := slices.DeleteFunc(slices.Clone(acknowledged), func(e entry) bool { return stored[e.name] })
	if len(lost) > 0 {
		return fmt.Errorf("%s is missing %d of %d acknowledged records, from %s to %s", m.describe(p), len(lost),
			len(acknowledged), lost[0].name, lost[len(lost)-1].name)
	}
	return nil
}

// gcGracePeriod is how long a node may keep the directory of a garbage-collected allocation. The node finds out when it
// next sends its full allocation list to a server, which it does about once a minute.
const gcGracePeriod = 2 * time.Minute

// nothingLeaked checks the part of I7 that concerns resources owned by allocations.
func nothingLeaked(_ context.Context, m *model, v *view) error {
	var errs []error
	for _, n := range m.nodes {
		resources, err := m.cluster.Resources(n.index)
		errs = append(errs, err)
		for _, r := range resources {
			if slices.ContainsFunc(v.allocs, func(a api.AllocListItem) bool {
				return a.ID == r.AllocID && a.NodeID == n.id && (r.UntilGC || active(a))
			}) {
				continue
			}
			if _, seen := m.orphaned[r]; r.UntilGC && !seen {
				m.orphaned[r] = time.Now()
			}
			if !r.UntilGC || time.Since(m.orphaned[r]) > gcGracePeriod {
				errs = append(errs, fmt.Errorf("%s has leaked: %s", n.name, r.Name))
			}
		}
	}
	return errors.Join(errs...)
}

// usageWithinLimit checks the part of I7 that concerns resources that can only be counted. The limit is the usage of
// the busiest node before the first round, plus an allowance for pooled connections and for each task.
func usageWithinLimit(ctx context.Context, m *model, v *view) error {
	const pooled, perTask = 30, 10
	if m.kernel == nil {
		return nil
	}
	for _, n := range m.nodes {
		usage, err := m.kernel.Usage(ctx, n.index)
		if err != nil {
			return err
		}
		tasks := len(slices.DeleteFunc(slices.Clone(v.processes), func(p Process) bool { return p.Node != n.index }))
		for resource, count := range usage {
			if m.round == 0 {
				m.baseline[resource] = max(m.baseline[resource], count)
			}
			if limit := m.baseline[resource] + pooled + perTask*tasks; count > limit {
				return fmt.Errorf("%s holds %d %s for %d tasks, want at most %d", n.name, count, resource, tasks, limit)
			}
		}
	}
	return nil
}

package state

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/state/feature"
)

// ServiceName is the stored registration of a service name. Its number, which determines its virtual IP address, is
// stable across allocations, versions and jobs. From level 3 on.
type ServiceName struct {
	Namespace   string
	Name        string
	Number      int      // see ServiceAddr; 0 if no number was available
	Jobs        []string `json:",omitempty"` // sorted IDs of the jobs that define it in any stored version
	UnusedSince int64    `json:",omitempty"` // cluster time; set while Jobs is empty
	CreateIndex uint64
	ModifyIndex uint64
}

const (
	// MaxServices is the number of service addresses: the last /16 of the range, without its first and last address.
	MaxServices = 1<<16 - 2
	// serviceRetention is how long a number stays reserved after the last job that defined its service is removed.
	serviceRetention = int64(time.Hour)
)

func serviceTable() tableSpec[ServiceName] {
	return tableSpec[ServiceName]{
		name: "services", key: func(s *ServiceName) string { return rowKey(s.Namespace, s.Name) },
		newIndex: newServiceIndex,
		backup:   backupPlain,
		indexes:  func(s *ServiceName) (*uint64, *uint64) { return &s.CreateIndex, &s.ModifyIndex },
		times:    func(s *ServiceName) []int64 { return []int64{s.UnusedSince} },
	}
}

// ServiceName returns a service that a job defines or recently defined, or nil.
func (s *Snapshot) ServiceName(namespace, name string) *ServiceName {
	return tableOf[ServiceName](s).get(rowKey(namespace, name))
}

// ServiceNames yields the defined services of a namespace ("*" means all) whose name starts with prefix, ordered by
// namespace and name.
func (s *Snapshot) ServiceNames(namespace, prefix string) iter.Seq[*ServiceName] {
	rows := tableOf[ServiceName](s).all()
	if namespace != "*" {
		rows = tableOf[ServiceName](s).prefixed(rowKey(namespace, prefix))
	}
	return func(yield func(*ServiceName) bool) {
		for row := range rows {
			if len(row.Jobs) > 0 && !row.isReplica() && strings.HasPrefix(row.Name, prefix) && !yield(row) {
				return
			}
		}
	}
}

// ServiceNamesIndex returns the Raft index at which a service was last added or removed, or that of a later restore.
func (s *Snapshot) ServiceNamesIndex() uint64 { return changedAt[ServiceName](s) }

// serviceNames returns the sorted names of a job's services, except interpolated ones.
func (j *Job) serviceNames() (names []string) {
	for i := range j.TaskGroups {
		for _, s := range j.TaskGroups[i].sharedServices() {
			if !strings.Contains(s.Name, "${") {
				names = append(names, s.Name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// checkServices rejects a job whose services would get no address.
func (t *tx) checkServices(j *Job) error {
	if len(j.replicaNames()) > maxReplicaAddresses {
		return fmt.Errorf("register job %q: network.docker_dns allows %d replicas of services with aliases; lower "+
			"count or scaling.max: %w", j.ID, maxReplicaAddresses, ErrLimit)
	}

	names, taken := j.addressNames(), 0
	if table := tableOf[ServiceName](t.next); len(names) == 0 || table.count()+len(names) <= MaxServices {
		return nil
	}
	for row := range tableOf[ServiceName](t.next).all() {
		foreign := row.Namespace != j.Namespace && t.next.meta.Level >= feature.Docker
		if own := !foreign && inSorted(names, row.Name); !own && !t.expired(row) {
			taken++
		}
	}
	if taken+len(names) > MaxServices {
		return fmt.Errorf("register job %q: no service addresses are left, %d are in use: %w", j.ID,
			taken, ErrLimit)
	}
	return nil
}

// expired reports whether the number of an unused service may be reassigned.
func (t *tx) expired(s *ServiceName) bool {
	return len(s.Jobs) == 0 && t.now-s.UnusedSince > serviceRetention
}

// registerServices records that a job defines its services, and assigns numbers to new ones.
func (t *tx) registerServices(j *Job) { t.registerNames(j, j.addressNames()) }

func (t *tx) registerNames(j *Job, names []string) {
	table := tableOf[ServiceName](t.next)
	for _, name := range names {
		row := ServiceName{Namespace: j.Namespace, Name: name}
		if old := table.get(rowKey(j.Namespace, name)); old != nil {
			row = *old
		} else {
			t.removeExpiredServices()
			row.Number = t.next.serviceIndex().freeNumber(rowKey(j.Namespace, name))
		}
		if at, known := slices.BinarySearch(row.Jobs, j.ID); !known {
			row.Jobs = slices.Insert(slices.Clone(row.Jobs), at, j.ID)
			row.UnusedSince = 0
			table.put(t, &row)
		}
	}
}

// deregisterServices is called with the pruned versions of a job. It removes the job from the services that none of its
// remaining versions defines.
func (t *tx) deregisterServices(pruned []*Job) {
	if !slices.ContainsFunc(pruned, (*Job).hasServices) {
		return
	}
	k := JobKey{pruned[0].Namespace, pruned[0].ID}
	t.releaseNames(k.Namespace, k.ID, t.next.interpolatedNames(k))
}

// releaseNames removes a job from the services that none of its versions defines, except those in keep.
func (t *tx) releaseNames(namespace, id string, keep []string) {
	offered := map[string]bool{}
	for _, name := range keep {
		offered[name] = true
	}
	for _, v := range t.next.JobVersions(namespace, id) {
		for _, name := range v.addressNames() {
			offered[name] = true
		}
	}
	table := tableOf[ServiceName](t.next)
	for _, row := range t.next.servicesOfJob(namespace, id) {
		if at, known := slices.BinarySearch(row.Jobs, id); known && !offered[row.Name] {
			c := *row
			if c.Jobs = slices.Delete(slices.Clone(row.Jobs), at, at+1); len(c.Jobs) == 0 {
				c.Jobs, c.UnusedSince = nil, t.now
			}
			table.put(t, &c)
		}
	}
}

// maxInterpolatedNames limits the service names that the allocations of one job get through interpolation.
const maxInterpolatedNames = 500

// isServiceName reports whether the result of an interpolation can be registered. Unlike a name in a job file, it may
// contain dots and underscores, as the names of nodes do.
func isServiceName(name string) bool {
	return len(name) <= maxServiceName && validDNSName(strings.ReplaceAll(name, "_", "x"))
}

// interpolatesNames reports whether a service of the group has an interpolated name. g may be nil.
func (g *TaskGroup) interpolatesNames() bool {
	has := func(s Service) bool { return isInterpolated(s.Name) }
	return g != nil && (slices.ContainsFunc(g.Services, has) ||
		slices.ContainsFunc(g.Tasks, func(t Task) bool { return slices.ContainsFunc(t.Services, has) }))
}

func (j *Job) interpolatesNames() bool {
	return slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool { return g.interpolatesNames() })
}

// interpolatedOffers yields the instances of a job's services with interpolated names, oldest first. It includes
// allocations on unreachable nodes, so that the result depends on no node's status.
func (s *Snapshot) interpolatedOffers(k JobKey) iter.Seq[Offer] {
	return func(yield func(Offer) bool) {
		if s.meta.Level < 4 || !slices.ContainsFunc(s.JobVersions(k.Namespace, k.ID), (*Job).interpolatesNames) {
			return
		}
		for a := range s.AllocsByJob(k.Namespace, k.ID) {
			g := s.groupOf(a)
			if a.TerminalClient() || !g.interpolatesNames() {
				continue
			}
			for _, def := range g.sharedServices() {
				o := Offer{Alloc: a, Group: g, Service: &def, written: def.Name}
				s.interpolateOffer(&o)
				if isInterpolated(o.written) && !yield(o) {
					return
				}
			}
		}
	}
}

// groupOf returns an allocation's group in the job version that it runs, or nil.
func (s *Snapshot) groupOf(a *Alloc) *TaskGroup {
	if j := s.JobVersion(a.Namespace, a.JobID, a.JobVersion); j != nil {
		return j.Group(a.TaskGroup)
	}
	return nil
}

// interpolatedNames returns the valid service names that a job's allocations get through interpolation.
func (s *Snapshot) interpolatedNames(k JobKey) []string {
	names := map[string]bool{}
	for o := range s.interpolatedOffers(k) {
		if len(names) == maxInterpolatedNames {
			break
		}
		if isServiceName(o.Service.Name) {
			names[o.Service.Name] = true
		}
	}
	return sortedKeys(names)
}

// UnregisteredService explains why an allocation of the job has a service whose interpolated name is not registered. It
// returns "" if there is none.
func (s *Snapshot) UnregisteredService(j *Job) (why string) {
	for o := range s.interpolatedOffers(JobKey{j.Namespace, j.ID}) {
		name := o.Service.Name
		switch row := s.ServiceName(j.Namespace, name); {
		case o.TerminalDesired():
		case !isServiceName(name):
			return fmt.Sprintf("On node %s, the name %q becomes %q. A name has up to %d letters, digits, hyphens, "+
				"underscores and dots.", o.NodeName, truncate(o.written, maxNameBytes), truncate(name, maxNameBytes),
				maxServiceName)
		case row == nil || !inSorted(row.Jobs, j.ID):
			return fmt.Sprintf("The name %q exceeds the limit of %d interpolated service names per job.", name,
				maxInterpolatedNames)
		}
	}
	return ""
}

// updateInterpolatedNames registers the interpolated service names of the given allocations, and releases those that no
// allocation of their jobs has any more. It ignores the allocations for which skip returns true.
func (t *tx) updateInterpolatedNames(allocs iter.Seq[*Alloc], skip func(*Alloc) bool) {
	if t.next.meta.Level < 4 {
		return
	}
	var last *AllocGroup
	var jobs map[string]*Job
	for a := range allocs {
		if a.AllocGroup == last || skip != nil && skip(a) {
			continue
		}
		last = a.AllocGroup
		// An update in place may have removed the last interpolated name.
		if j := t.next.JobVersion(a.Namespace, a.JobID, a.JobVersion); j != nil &&
			(a.InPlace == t.index || j.Group(a.TaskGroup).interpolatesNames()) {
			if jobs == nil {
				jobs = map[string]*Job{}
			}
			jobs[rowKey(j.Namespace, j.ID)] = j
		}
	}
	for _, key := range sortedKeys(jobs) {
		j := jobs[key]
		names := t.next.interpolatedNames(JobKey{j.Namespace, j.ID})
		t.releaseNames(j.Namespace, j.ID, names)
		t.registerNames(j, names)
	}
}

// updateChangedNames calls updateInterpolatedNames for the allocations that this entry has placed, updated or ended.
func (t *tx) updateChangedNames() {
	t.updateInterpolatedNames(slices.Values(t.changes.allocs), func(a *Alloc) bool {
		return a.CreateIndex != t.index && a.InPlace != t.index && !a.TerminalClient()
	})
}

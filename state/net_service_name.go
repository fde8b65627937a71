package state

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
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
		indexes: func(s *ServiceName) (*uint64, *uint64) { return &s.CreateIndex, &s.ModifyIndex },
		times:   func(s *ServiceName) []int64 { return []int64{s.UnusedSince} },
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
			if len(row.Jobs) > 0 && strings.HasPrefix(row.Name, prefix) && !yield(row) {
				return
			}
		}
	}
}

// ServiceNamesIndex returns the Raft index at which a service was last added or removed, or that of a later restore.
func (s *Snapshot) ServiceNamesIndex() uint64 { return changedAt[ServiceName](s) }

// serviceNames returns the sorted names of a job's services, except names that the node interpolates.
func (j *Job) serviceNames() (names []string) {
	for i := range j.TaskGroups {
		for _, s := range j.TaskGroups[i].AllServices() {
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
	names, taken := j.serviceNames(), 0
	if table := tableOf[ServiceName](t.next); len(names) == 0 || table.count()+len(names) <= MaxServices {
		return nil
	}
	for row := range tableOf[ServiceName](t.next).all() {
		if !t.expired(row) && !slices.Contains(names, row.Name) {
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
func (t *tx) registerServices(j *Job) {
	table := tableOf[ServiceName](t.next)
	var taken map[int]bool
	for _, name := range j.serviceNames() {
		row := ServiceName{Namespace: j.Namespace, Name: name}
		if old := table.get(rowKey(j.Namespace, name)); old != nil {
			row = *old
		} else {
			if taken == nil {
				taken = t.serviceNumbers()
			}
			row.Number = freeNumber(taken, rowKey(j.Namespace, name))
			taken[row.Number] = true
		}
		if at, known := slices.BinarySearch(row.Jobs, j.ID); !known {
			row.Jobs = slices.Insert(slices.Clone(row.Jobs), at, j.ID)
			row.UnusedSince = 0
			table.put(t, &row)
		}
	}
}

// serviceNumbers deletes expired services and returns the numbers that remain in use.
func (t *tx) serviceNumbers() map[int]bool {
	table := tableOf[ServiceName](t.next)
	taken := map[int]bool{}
	var expired []string
	for row := range table.all() {
		if t.expired(row) {
			expired = append(expired, table.key(row))
		} else {
			taken[row.Number] = true
		}
	}
	for _, key := range expired {
		table.remove(t, key)
	}
	return taken
}

// freeNumber returns the first free number at or after the hash of key, or 0. A service that is recreated after its
// number expired therefore usually gets the same one.
func freeNumber(taken map[int]bool, key string) int {
	first := int(xxhash.Sum64String(key) % MaxServices)
	for i := range MaxServices {
		if n := 1 + (first+i)%MaxServices; !taken[n] {
			return n
		}
	}
	return 0
}

// deregisterServices is called with the pruned versions of a job. It removes the job from the services that none of its
// remaining versions defines.
func (t *tx) deregisterServices(pruned []*Job) {
	if !slices.ContainsFunc(pruned, (*Job).hasServices) {
		return
	}
	namespace := pruned[0].Namespace
	id := pruned[0].ID
	offered := map[string]bool{}
	for _, v := range t.next.JobVersions(namespace, id) {
		for _, name := range v.serviceNames() {
			offered[name] = true
		}
	}
	table := tableOf[ServiceName](t.next)
	var updated []ServiceName
	for row := range table.prefixed(rowKey(namespace, "")) {
		if at, known := slices.BinarySearch(row.Jobs, id); known && !offered[row.Name] {
			c := *row
			if c.Jobs = slices.Delete(slices.Clone(row.Jobs), at, at+1); len(c.Jobs) == 0 {
				c.Jobs, c.UnusedSince = nil, t.now
			}
			updated = append(updated, c)
		}
	}
	for i := range updated {
		table.put(t, &updated[i])
	}
}

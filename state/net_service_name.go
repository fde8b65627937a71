package state

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
)

// ServiceName is a name under which jobs offer something. Its number, from which its address follows, stays the same
// while allocations, versions and jobs come and go. From level 3 on.
type ServiceName struct {
	Namespace   string
	Name        string
	Number      int      // see ServiceAddr; 0 when all were taken
	Jobs        []string `json:",omitempty"` // IDs of the jobs that offer it in any version that is kept, ascending
	UnusedSince int64    `json:",omitempty"` // cluster time; set while there are no such jobs
	CreateIndex uint64
	ModifyIndex uint64
}

const (
	// MaxServices is how many services have an address: the last /16 of the range, without its first and last.
	MaxServices = 1<<16 - 2
	// serviceKept is how long a number stays taken after the last job that offered its service.
	serviceKept = int64(time.Hour)
)

func serviceTable() tableSpec[ServiceName] {
	return tableSpec[ServiceName]{
		name: "services", key: func(s *ServiceName) string { return rowKey(s.Namespace, s.Name) },
		indexes: func(s *ServiceName) (*uint64, *uint64) { return &s.CreateIndex, &s.ModifyIndex },
		times:   func(s *ServiceName) []int64 { return []int64{s.UnusedSince} },
	}
}

// ServiceName returns a service that jobs offer, or offered within the last hour.
func (s *Snapshot) ServiceName(namespace, name string) *ServiceName {
	return tableOf[ServiceName](s).get(rowKey(namespace, name))
}

// ServiceNames yields the services of a namespace ("*" means all) that jobs offer and whose name starts with prefix, in
// order of namespace and name.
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

// ServiceNamesIndex is the Raft index at which a service last came or went, or a later one: that of the last restore.
func (s *Snapshot) ServiceNamesIndex() uint64 { return changedAt[ServiceName](s) }

// serviceNames are the names of a job's services, ascending. What only a node can complete is none.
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

// checkServices refuses a job whose services would get no address.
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
		return fmt.Errorf("register job %q: %d services have an address, and there are no more addresses: %w", j.ID,
			taken, ErrLimit)
	}
	return nil
}

// expired reports whether the number of a service that nobody offers any more may go to another one.
func (t *tx) expired(s *ServiceName) bool {
	return len(s.Jobs) == 0 && t.now-s.UnusedSince > serviceKept
}

// offer notes that a job offers its services.
func (t *tx) offer(j *Job) {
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

// serviceNumbers are the numbers that services have, once those that expired are forgotten.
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

// freeNumber is the number that the hash of a name asks for, or the next one that is free: a service that comes back
// after its number expired mostly gets the same one.
func freeNumber(taken map[int]bool, key string) int {
	first := int(xxhash.Sum64String(key) % MaxServices)
	for i := range MaxServices {
		if n := 1 + (first+i)%MaxServices; !taken[n] {
			return n
		}
	}
	return 0
}

// unoffer takes a job off the services that no version of it offers any more, now that some are gone.
func (t *tx) unoffer(gone []*Job) {
	if !slices.ContainsFunc(gone, (*Job).hasServices) {
		return
	}
	namespace := gone[0].Namespace
	id := gone[0].ID
	offered := map[string]bool{}
	for _, v := range t.next.JobVersions(namespace, id) {
		for _, name := range v.serviceNames() {
			offered[name] = true
		}
	}
	table := tableOf[ServiceName](t.next)
	var left []ServiceName
	for row := range table.prefixed(rowKey(namespace, "")) {
		if at, known := slices.BinarySearch(row.Jobs, id); known && !offered[row.Name] {
			c := *row
			if c.Jobs = slices.Delete(slices.Clone(row.Jobs), at, at+1); len(c.Jobs) == 0 {
				c.Jobs, c.UnusedSince = nil, t.now
			}
			left = append(left, c)
		}
	}
	for i := range left {
		table.put(t, &left[i])
	}
}

package state

import (
	"fmt"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// serviceIndex lets a change of one job find its services and free numbers without reading the whole table.
type serviceIndex struct {
	numbers orderedMap[int, int]       // how many rows have each number
	unused  orderedMap[string, string] // keys of the rows without jobs, by unusedKey
	byJob   orderedMap[string, string] // keys of the rows, by namespace, job and name
}

func newServiceIndex() rowIndex[ServiceName] {
	return &serviceIndex{newOrderedMap[int, int](), newOrderedMap[string, string](), newOrderedMap[string, string]()}
}

func (s *Snapshot) serviceIndex() *serviceIndex { return tableOf[ServiceName](s).index.(*serviceIndex) }

func (x *serviceIndex) fork() rowIndex[ServiceName] {
	return &serviceIndex{x.numbers.Fork(), x.unused.Fork(), x.byJob.Fork()}
}

func (x *serviceIndex) update(key string, before, after *ServiceName) {
	var left, joined []string
	if before != nil {
		left = before.Jobs
		x.countNumber(before.Number, -1)
		if len(left) == 0 {
			x.unused.Delete(unusedKey(key, before))
		}
	}
	if after != nil {
		joined = after.Jobs
		x.countNumber(after.Number, 1)
		if len(joined) == 0 {
			x.unused.Set(unusedKey(key, after), key)
		}
	}

	// Merge the sorted lists, because thousands of jobs may share a service.
	for len(left) > 0 || len(joined) > 0 {
		switch {
		case len(joined) == 0, len(left) > 0 && left[0] < joined[0]:
			x.byJob.Delete(jobServiceKey(before.Namespace, left[0], before.Name))
			left = left[1:]
		case len(left) == 0, joined[0] < left[0]:
			x.byJob.Set(jobServiceKey(after.Namespace, joined[0], after.Name), key)
			joined = joined[1:]
		default:
			left, joined = left[1:], joined[1:]
		}
	}
}

// unusedKey orders services by the time at which they expire.
func unusedKey(key string, s *ServiceName) string { return fmt.Sprintf("%016x%s", s.UnusedSince, key) }

func jobServiceKey(namespace, job, name string) string { return rowKey(rowKey(namespace, job), name) }

func (x *serviceIndex) countNumber(number, delta int) {
	if n, _ := x.numbers.Get(number); n+delta > 0 {
		x.numbers.Set(number, n+delta)
	} else {
		x.numbers.Delete(number)
	}
}

// freeNumber returns the first free number at or after the hash of key, or 0. A service that is recreated after its
// number expired therefore usually gets the same one.
func (x *serviceIndex) freeNumber(key string) int {
	for _, n := range []int{1 + int(xxhash.Sum64String(key)%MaxServices), 1} {
		x.numbers.Ascend(n, func(taken, _ int) bool {
			if taken != n {
				return false
			}
			n++
			return true
		})
		if n <= MaxServices {
			return n
		}
	}
	return 0
}

// servicesOfJob returns the services that list a job, ordered by name.
func (s *Snapshot) servicesOfJob(namespace, id string) (rows []*ServiceName) {
	table, prefix := tableOf[ServiceName](s), jobServiceKey(namespace, id, "")
	s.serviceIndex().byJob.Ascend(prefix, func(at, key string) bool {
		if !strings.HasPrefix(at, prefix) {
			return false
		}
		rows = append(rows, table.get(key))
		return true
	})
	return rows
}

// removeExpiredServices deletes the services whose numbers may be reassigned.
func (t *tx) removeExpiredServices() {
	table := tableOf[ServiceName](t.next)
	var expired []string
	t.next.serviceIndex().unused.Scan(func(_, key string) bool {
		if !t.expired(table.get(key)) {
			return false
		}
		expired = append(expired, key)
		return true
	})

	for _, key := range expired {
		table.remove(t, key)
	}
}

package state

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"
)

// QuotaLine is the limit and the usage of one resource.
type QuotaLine struct {
	Resource string // as in a quota file: "memory", or "device nvidia/gpu"
	Unit     string `json:",omitempty"` // "MHz" or "MiB"; empty for a count
	Limit    int    // 0 is unlimited, and QuotaNone allows nothing
	Used     int
}

// Allows reports whether usage may grow by an amount.
func (l QuotaLine) Allows(amount int) bool {
	return amount <= 0 || l.Limit == 0 || l.Used+amount <= l.Limit
}

// Format returns an amount of the resource with its unit.
func (l QuotaLine) Format(amount int) string {
	return strings.TrimSpace(fmt.Sprintf("%d %s", max(0, amount), l.Unit))
}

// Shortage describes a request that the line does not allow.
func (l QuotaLine) Shortage(amount int) string {
	return fmt.Sprintf("%s: needs %s, %d of %s in use", l.Resource, l.Format(amount), l.Used, l.Format(l.Limit))
}

// QuotaUsage has a line for each resource that allocations use. An allocation counts for as long as it holds its
// resources on a node, and so also while it is stopping.
type QuotaUsage struct {
	Quota *Quota
	Lines []QuotaLine
}

// QuotaAmount has an amount for each line of a QuotaUsage.
type QuotaAmount []int

// QuotaUsage adds up the allocations of the namespaces that share a quota. Its cost grows with their number.
func (s *Snapshot) QuotaUsage(q *Quota) *QuotaUsage {
	r := q.Resources()
	u := &QuotaUsage{Quota: q, Lines: []QuotaLine{
		{Resource: "allocations", Limit: r.Allocations},
		{Resource: "cpu", Unit: "MHz", Limit: r.CPU},
		{Resource: "cores", Limit: r.Cores},
		{Resource: "memory", Unit: "MiB", Limit: r.MemoryMB},
		{Resource: "memory_max", Unit: "MiB", Limit: cmp.Or(r.MemoryMaxMB, r.MemoryMB)},
		{Resource: "disk", Unit: "MiB", Limit: r.DiskMB},
	}}
	for _, d := range r.Devices {
		u.Lines = append(u.Lines, QuotaLine{Resource: "device " + d.Name, Limit: d.Count})
	}
	for key := range s.QuotaJobs(q) {
		for a := range s.AllocsByJob(key.Namespace, key.ID) {
			if s.Holds(a) {
				u.Add(u.AmountOf(&a.Resources), 1)
			}
		}
	}
	return u
}

// QuotaJobs yields the jobs that have allocations in the namespaces that share a quota.
func (s *Snapshot) QuotaJobs(q *Quota) iter.Seq[JobKey] {
	return func(yield func(JobKey) bool) {
		more := true
		for _, namespace := range s.QuotaNamespaces(q.Name) {
			prefix := rowKey(namespace, "")
			s.allocs.byJob.byKey.Ascend(prefix, func(key string, _ *allocIndex[jobAllocStats]) bool {
				if !strings.HasPrefix(key, prefix) {
					return false
				}
				more = yield(splitKey(key))
				return more
			})
			if !more {
				return
			}
		}
	}
}

// AmountOf returns how much an allocation with the given resources counts against the quota.
func (u *QuotaUsage) AmountOf(r *AllocResources) QuotaAmount {
	amount := QuotaAmount{1, r.CPU, len(r.Cores), r.MemoryMB, max(r.MemoryMB, r.MemoryMaxMB), r.DiskMB}
	for _, limit := range u.Quota.Resources().Devices {
		limited, n := RequestedDevice{Name: limit.Name}, 0
		for _, d := range r.Devices {
			if limited.Matches(&NodeDevice{Vendor: d.Vendor, Type: d.Type, Name: d.Name}) {
				n += len(d.IDs)
			}
		}
		amount = append(amount, n)
	}
	return amount
}

// AmountOn returns the most that an allocation of a group can count on a node. A request for a device counts against
// every limit that a device chosen for it could match.
func (u *QuotaUsage) AmountOn(g *TaskGroup, n *NodeResources, oversubscribed bool) QuotaAmount {
	r := g.ResourcesOn(n)
	if !oversubscribed {
		r.MemoryMaxMB = 0
	}
	r.Cores = make([]int, g.CoreCount())
	amount := u.AmountOf(&r)
	limits := u.Quota.Resources().Devices
	devices := amount[len(amount)-len(limits):]
	for i, limit := range limits {
		limited := RequestedDevice{Name: limit.Name}
		for _, rq := range g.DeviceRequests() {
			both := func(d NodeDevice) bool { return rq.Matches(&d) && limited.Matches(&d) }
			if slices.ContainsFunc(n.Devices, both) {
				devices[i] += rq.Count
			}
		}
	}
	return amount
}

// Add adds a multiple of an amount to the usage.
func (u *QuotaUsage) Add(amount QuotaAmount, times int) {
	for i, n := range amount {
		u.Lines[i].Used += times * n
	}
}

// Exceeded returns the index of the first line that does not allow an amount, or -1.
func (u *QuotaUsage) Exceeded(amount QuotaAmount) int {
	for i, n := range amount {
		if !u.Lines[i].Allows(n) {
			return i
		}
	}
	return -1
}

// quotaUsage returns the quota usage for the job being verified, or nil if it has no quota.
func (v *planVerifier) quotaUsage() *QuotaUsage {
	q := v.tx.next.QuotaOf(v.job.Namespace)
	if q == nil {
		return nil
	}
	if v.quotas[q.Name] == nil {
		v.quotas[q.Name] = v.tx.next.QuotaUsage(q)
	}
	return v.quotas[q.Name]
}

// checkQuota returns why the quota does not allow an allocation, or "".
func (v *planVerifier) checkQuota(holds *AllocResources) string {
	if v.quota == nil {
		return ""
	}
	amount := v.quota.AmountOf(holds)
	if i := v.quota.Exceeded(amount); i >= 0 {
		return fmt.Sprintf("quota %q: %s", v.quota.Quota.Name, v.quota.Lines[i].Shortage(amount[i]))
	}
	return ""
}

// QuotaStorageUsage returns the limits and usage of a quota for variables and volumes.
func (s *Snapshot) QuotaStorageUsage(q *Quota) []QuotaLine {
	variables := QuotaLine{Resource: "variables", Unit: "MiB", Limit: q.Resources().Storage.VariablesMB}
	variables.Used = wholeMB(s.variableBytes(q))
	return []QuotaLine{s.volumeUsage(q), variables}
}

// unsizedVolumeMB is the size that is charged for a volume without a requested capacity.
const unsizedVolumeMB = 1024

// QuotaMB returns what the volume counts against a quota. A pool volume counts once more for each replica.
func (v *Volume) QuotaMB() int {
	if p := v.Pool; p != nil {
		return int(p.CapacityMB) * (1 + p.Policy.Replicas)
	}
	return int(cmp.Or(v.RequestedMB(), unsizedVolumeMB))
}

// volumeUsage adds up the capacity of the volumes that count against a quota.
func (s *Snapshot) volumeUsage(q *Quota) QuotaLine {
	line := QuotaLine{Resource: "host_volumes", Unit: "MiB", Limit: q.Resources().Storage.HostVolumesMB}
	namespaces := s.QuotaNamespaces(q.Name)
	for v := range s.Volumes() {
		if slices.Contains(namespaces, v.Namespace) && (v.NodeID != "" || v.Copy != nil ||
			v.CSI != nil && v.CSI.Step != CSIStepFailed) {
			line.Used += v.QuotaMB()
		}
	}
	return line
}

// checkVolumeQuota refuses a new volume that exceeds the quota of its namespace.
func (s *Snapshot) checkVolumeQuota(v *Volume) error {
	return s.volumeQuotaError(v, "request less with --capacity, or delete a volume")
}

// checkQuotaFits is like checkVolumeQuota for a volume whose size the user cannot choose.
func (s *Snapshot) checkQuotaFits(v *Volume) error {
	return s.volumeQuotaError(v, "delete a volume, or raise storage.host_volumes in the quota")
}

func (s *Snapshot) volumeQuotaError(v *Volume, remedy string) error {
	q := s.QuotaOf(v.Namespace)
	if q == nil {
		return nil
	}
	if line := s.volumeUsage(q); !line.Allows(v.QuotaMB()) {
		return fmt.Errorf("quota %q is exhausted: %s; %s: %w", q.Name, line.Shortage(v.QuotaMB()), remedy, ErrConflict)
	}
	return nil
}

// wholeMB rounds bytes up to MiB.
func wholeMB(bytes int) int { return (bytes + 1<<20 - 1) >> 20 }

// variableBytes returns the size of all stored versions of the variables that count against a quota.
func (s *Snapshot) variableBytes(q *Quota) (bytes int) {
	for _, namespace := range s.QuotaNamespaces(q.Name) {
		for v := range tableOf[Variable](s).prefixed(rowKey(namespace, "")) {
			bytes += len(v.Path) + len(v.Sealed)
		}
	}
	return bytes
}

// checkVariableQuota refuses a new version of a variable that exceeds the quota. dropped is the old version that it
// pushes out, if any.
func (s *Snapshot) checkVariableQuota(v, dropped *Variable) error {
	q := s.QuotaOf(v.Namespace)
	if q == nil || q.Resources().Storage.VariablesMB == 0 {
		return nil
	}
	growth := len(v.Path) + len(v.Sealed)
	if dropped != nil {
		growth -= len(dropped.Path) + len(dropped.Sealed)
	}
	limit := max(0, q.Resources().Storage.VariablesMB)
	if growth <= 0 || wholeMB(s.variableBytes(q)+growth) <= limit {
		return nil
	}
	return fmt.Errorf("write variable %q: quota %q allows %d MiB of variables, old versions included; "+
		"purge some, or raise storage.variables: %w", v.Path, q.Name, limit, ErrConflict)
}

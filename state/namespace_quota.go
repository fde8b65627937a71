package state

import (
	"errors"
	"fmt"
	"iter"
	"strings"
)

// Quota limits the total resources of the namespaces that refer to it. JSON names are those of Nomad's API. From level
// 4 on.
type Quota struct {
	Name        string
	Description string       `json:",omitempty"`
	Limits      []QuotaLimit // exactly one, because a cluster is one region
	CreateIndex uint64
	ModifyIndex uint64
}

// QuotaLimit is the limit of a quota in a region.
type QuotaLimit struct {
	Region      string `json:",omitempty"`
	RegionLimit QuotaResources
}

// QuotaResources are the amounts that a quota allows. 0 is unlimited, and QuotaNone allows nothing.
type QuotaResources struct {
	CPU      int `json:",omitempty"` // MHz
	Cores    int `json:",omitempty"` // reserved cores
	MemoryMB int `json:",omitempty"`
	// MemoryMaxMB limits the sum of the tasks' hard memory limits. If it is 0, MemoryMB applies instead.
	MemoryMaxMB int           `json:",omitempty"`
	DiskMB      int           `json:",omitempty"` // ephemeral disk
	Allocations int           `json:",omitempty"`
	Devices     []QuotaDevice `json:",omitempty"`
	Storage     QuotaStorage  `json:",omitzero"`
}

// QuotaDevice limits the instances of the devices that match a name: "gpu", "nvidia/gpu" or "nvidia/gpu/1080ti".
type QuotaDevice struct {
	Name  string
	Count int
}

// QuotaStorage limits stored data.
type QuotaStorage struct {
	VariablesMB   int `json:",omitempty"` // all stored versions, encrypted
	HostVolumesMB int `json:",omitempty"` // the capacity of volumes
}

// QuotaNone as an amount of a quota allows none of a resource.
const QuotaNone = -1

const (
	maxQuotas       = 10_000
	maxQuotaDevices = 64
	maxQuotaAmount  = 1 << 40
)

func quotaTable() tableSpec[Quota] {
	return tableSpec[Quota]{
		name: "quotas", key: func(q *Quota) string { return q.Name },
		backup:   backupPlain,
		indexes:  func(q *Quota) (*uint64, *uint64) { return &q.CreateIndex, &q.ModifyIndex },
		commands: []commandKind{command[PutQuota](), command[DeleteQuota]()},
	}
}

// Quota returns a quota, or nil.
func (s *Snapshot) Quota(name string) *Quota { return tableOf[Quota](s).get(name) }

// Quotas yields all quotas, ordered by name.
func (s *Snapshot) Quotas() iter.Seq[*Quota] { return tableOf[Quota](s).all() }

// QuotaOf returns the quota of a namespace, or nil if it has none.
func (s *Snapshot) QuotaOf(namespace string) *Quota {
	if n := tableOf[Namespace](s).get(namespace); n != nil && n.Quota != "" {
		return s.Quota(n.Quota)
	}
	return nil
}

// QuotaNamespaces returns the names of the namespaces that share a quota, in order.
func (s *Snapshot) QuotaNamespaces(quota string) []string {
	var names []string
	for n := range tableOf[Namespace](s).all() {
		if n.Quota == quota {
			names = append(names, n.Name)
		}
	}
	return names
}

// QuotaRulesIndex returns the Raft index of the last change to the limit that applies to a namespace, or to how
// allocations count against it.
func (s *Snapshot) QuotaRulesIndex() uint64 {
	index := max(changedAt[Quota](s), changedAt[Namespace](s), changedAt[NodePool](s))
	if c := s.meta.Scheduler; c != nil {
		index = max(index, c.ModifyIndex)
	}
	return index
}

// Resources returns the amounts that the quota allows.
func (q *Quota) Resources() *QuotaResources {
	if len(q.Limits) == 0 {
		return &QuotaResources{}
	}
	return &q.Limits[0].RegionLimit
}

// Validate checks a quota. The error has one problem per line.
func (q *Quota) Validate() error {
	var errs []error
	v := validation{errs: &errs}
	v.name("name", q.Name)
	if len(q.Description) > maxTextBytes {
		v.errorf("description", "must be at most %d bytes, got %d", maxTextBytes, len(q.Description))
	}
	if len(q.Limits) != 1 {
		v.errorf("limit", "must be set exactly once, for the region of this cluster, got %d", len(q.Limits))
		return errors.Join(errs...)
	}
	if region := q.Limits[0].Region; region != "" {
		v.name("limit.region", region)
	}
	v.quotaResources(q.Resources())
	return errors.Join(errs...)
}

func (v validation) quotaResources(r *QuotaResources) {
	amount := func(field string, n int) {
		if n < QuotaNone || n > maxQuotaAmount {
			v.errorf("region_limit."+field,
				"must be a positive amount up to %d, 0 for unlimited or -1 for none, got %d",
				maxQuotaAmount, n)
		}
	}
	amount("cpu", r.CPU)
	amount("cores", r.Cores)
	amount("memory", r.MemoryMB)
	amount("memory_max", r.MemoryMaxMB)
	amount("disk", r.DiskMB)
	amount("allocations", r.Allocations)
	amount("storage.variables", r.Storage.VariablesMB)
	amount("storage.host_volumes", r.Storage.HostVolumesMB)
	if r.MemoryMaxMB != 0 && r.MemoryMaxMB < r.MemoryMB {
		v.errorf("region_limit.memory_max", "must not be less than memory (%d), got %d", r.MemoryMB, r.MemoryMaxMB)
	}
	v.atMost("region_limit.device", len(r.Devices), maxQuotaDevices)
	for _, d := range r.Devices[:min(len(r.Devices), maxQuotaDevices)] {
		if d.Name == "" || len(d.Name) > maxNameBytes || strings.Count(d.Name, "/") > 2 {
			v.errorf("region_limit.device", `must be named like "gpu", "nvidia/gpu" or "nvidia/gpu/1080ti", got %q`,
				truncate(d.Name, maxNameBytes))
		}
		amount("device.count", d.Count)
	}
}

// PutQuota creates or replaces a quota. Allocations that exceed a lowered limit keep running.
type PutQuota struct {
	RequestID string
	Quota     *Quota
	Time      int64
}

func (c PutQuota) info() commandInfo {
	s := commandInfo{kind: "PutQuota", level: 4, at: c.Time, request: c.RequestID}
	if c.Quota != nil {
		s.object = "quota " + c.Quota.Name
	}
	return s
}

func (c PutQuota) validate() error {
	if c.Quota == nil {
		return fmt.Errorf("write quota: quota is missing: %w", ErrInvalid)
	}
	if err := c.Quota.Validate(); err != nil {
		return fmt.Errorf("write quota %q: %w: %w", truncate(c.Quota.Name, maxNameBytes), err, ErrInvalid)
	}
	return nil
}

func (c PutQuota) apply(t *tx) (any, error) {
	if c.Quota == nil || checkName(c.Quota.Name) != nil {
		return nil, fmt.Errorf("write quota: name is missing or invalid: %w", ErrInvalid)
	}
	if t.next.Quota(c.Quota.Name) == nil && tableOf[Quota](t.next).count() >= maxQuotas {
		return nil, fmt.Errorf("write quota %q: the cluster already has %d quotas: %w", c.Quota.Name, maxQuotas,
			ErrLimit)
	}
	t.changes.dirty = true // blocked jobs may fit now
	return upsert(t, c.Quota)
}

// DeleteQuota deletes a quota that no namespace uses.
type DeleteQuota struct {
	RequestID string
	Name      string
	Time      int64
}

func (c DeleteQuota) info() commandInfo {
	return commandInfo{kind: "DeleteQuota", level: 4, at: c.Time, request: c.RequestID, object: "quota " + c.Name}
}

func (c DeleteQuota) apply(t *tx) (any, error) {
	if t.next.Quota(c.Name) == nil {
		return nil, fmt.Errorf("delete quota %q: %w", truncate(c.Name, maxNameBytes), ErrNotFound)
	}
	if users := t.next.QuotaNamespaces(c.Name); len(users) > 0 {
		return nil, fmt.Errorf(`delete quota %q: namespace %q uses it; detach it with `+
			"`drover namespace apply --quota= %s`: %w", c.Name, users[0], users[0], ErrConflict)
	}
	tableOf[Quota](t.next).remove(t, c.Name)
	return Done{Index: t.index}, nil
}

package state

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
)

// Multiregion describes how the CLI expands a job into one ordinary job for each region. It is never stored.
type Multiregion struct {
	Strategy *MultiregionStrategy `json:",omitempty"`
	Regions  []MultiregionRegion  `diff:"region"` // in the order of the rollout
}

// MultiregionStrategy controls a rollout across regions.
type MultiregionStrategy struct {
	MaxParallel int    // regions that are updated at a time; 0 means 1
	OnFailure   string `json:",omitempty"` // "", RegionsFailAll or RegionsFailLocal
}

// Values of MultiregionStrategy.OnFailure. By default, a failure leaves the later regions unchanged.
const (
	RegionsFailAll   = "fail_all"   // also revert the regions that the rollout has updated
	RegionsFailLocal = "fail_local" // continue with the other regions
)

// MultiregionRegion holds what differs in one region.
type MultiregionRegion struct {
	Name        string            `diff:",label"`
	Count       int               // replaces the counts that are 0
	Datacenters []string          `json:",omitempty"`
	NodePool    string            `json:",omitempty"`
	Meta        map[string]string `json:",omitempty"` // merged into the job's
}

// RegionalCopy identifies the multiregion job that a job was expanded from. From level 5 on.
type RegionalCopy struct {
	Regions []string // all of its regions, in order
	Digest  string   // of the unexpanded job
}

// ExpandRegions returns the ordinary job of each region of a multiregion job, in order, or nil for another job. The
// copies share no memory. They must be validated, because a region's count may not suit the rest of the job.
func (j *Job) ExpandRegions() ([]*Job, error) {
	if j.Multiregion == nil {
		return nil, nil
	}

	spec := j.spec()
	spec.Region, spec.RegionalCopy = "", nil
	text := marshal(spec)
	sum := sha256.Sum256(text)

	var names []string
	for _, r := range j.Multiregion.Regions {
		names = append(names, r.Name)
	}

	var copies []*Job
	for _, r := range j.Multiregion.Regions {
		c := new(Job)
		if err := json.Unmarshal(text, c); err != nil {
			return nil, fmt.Errorf("copy job %q for region %q: %w", j.ID, r.Name, err)
		}
		c.Multiregion = nil
		c.RegionalCopy = &RegionalCopy{Regions: slices.Clone(names), Digest: fmt.Sprintf("%x", sum[:8])}
		r.override(c)
		copies = append(copies, c)
	}
	return copies, nil
}

// override applies the region's settings to its copy of the job.
func (r MultiregionRegion) override(j *Job) {
	j.Region = r.Name
	j.NodePool = cmp.Or(r.NodePool, j.NodePool)
	if len(r.Datacenters) > 0 {
		j.Datacenters = slices.Clone(r.Datacenters)
	}

	if j.Meta == nil && len(r.Meta) > 0 {
		j.Meta = map[string]string{}
	}
	maps.Copy(j.Meta, r.Meta)

	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		g.Count = cmp.Or(g.Count, r.Count)
	}
}

func (v validation) multiregion(j *Job) {
	if c := j.RegionalCopy; c != nil {
		v.regionNames("regional_copy.regions", c.Regions)
		v.name("regional_copy.digest", c.Digest)
	}

	m := j.Multiregion
	if m == nil {
		return
	}
	if s := m.Strategy; s != nil {
		v.between("multiregion.strategy.max_parallel", s.MaxParallel, 0, maxCount, "")
		v.oneOf("multiregion.strategy.on_failure", s.OnFailure, "", RegionsFailAll, RegionsFailLocal)
	}
	if len(m.Regions) == 0 {
		v.errorf("multiregion", `requires at least one region block, such as region "eu" {}`)
	}

	var names []string
	for i, r := range m.Regions {
		names = append(names, r.Name)
		v.between(fmt.Sprintf("multiregion.region[%d].count", i), r.Count, 0, maxCount, "")
	}
	v.regionNames("multiregion", names)
}

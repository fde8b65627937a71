package state

import "fmt"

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

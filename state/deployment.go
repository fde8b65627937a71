package state

import (
	"fmt"
	"iter"

	"github.com/cespare/xxhash/v2"
)

// Deployment is a job's version with its roll-out, as users know it by an ID of its own.
type Deployment struct {
	ID      string
	Job     *Job // as it was registered
	Rollout *Rollout
	Current bool // the job is at this version
}

// DeploymentID derives from the job and its version: a UUID that nothing stores.
func (j *Job) DeploymentID() string {
	key := fmt.Sprintf("%s\x00%s\x00%d\x00%d", j.Namespace, j.ID, j.CreateIndex, j.Version)
	id := idKey{xxhash.Sum64String(key), xxhash.Sum64String(key + "\x00")}
	id.hi = id.hi&^0xf000 | 0x8000 // version 8, of its own making
	id.lo = id.lo&^(3<<62) | 2<<62
	return id.String()
}

// Deployments yields the roll-outs that are known of a job, the newest first.
func (s *Snapshot) Deployments(j *Job) iter.Seq[*Deployment] {
	return func(yield func(*Deployment) bool) {
		for _, v := range s.JobVersions(j.Namespace, j.ID) {
			if v.CreateIndex != j.CreateIndex {
				return
			}
			d := &Deployment{Job: v, Rollout: v.Rollout}
			if v.Version == j.Version {
				d.Rollout, d.Current = j.Rollout, true
			}
			if d.Rollout == nil {
				continue
			}
			d.ID = v.DeploymentID()
			if !yield(d) {
				return
			}
		}
	}
}

// DeploymentGroup counts the allocations of one group of a deployment. Those that the job's version took over from an
// older one, because it asks for the same, are its own.
func (s *Snapshot) DeploymentGroup(d *Deployment, group string) (c DeploymentCount) {
	same := map[uint64]bool{}
	for a := range s.AllocsByJob(d.Job.Namespace, d.Job.ID) {
		if a.TaskGroup != group || !s.belongs(d, a, same) {
			continue
		}
		c.Placed++
		if d.Rollout.onTrial(a) && !a.TerminalDesired() {
			c.Canaries = append(c.Canaries, a.ID)
		}
		switch {
		case s.Healthy(a) && s.ClientStatus(a) == ClientRunning:
			c.Healthy++
		case a.Health == HealthUnhealthy || a.ClientStatus == ClientFailed:
			c.Unhealthy++
		}
	}
	return c
}

// belongs reports whether an allocation counts for a deployment. same remembers which versions ask for its work.
func (s *Snapshot) belongs(d *Deployment, a *Alloc, same map[uint64]bool) bool {
	if a.JobVersion == d.Job.Version {
		return true
	}
	if !d.Current || a.TerminalDesired() || a.TerminalClient() {
		return false
	}
	mine, known := same[a.JobVersion]
	if !known {
		then := s.JobVersion(d.Job.Namespace, d.Job.ID, a.JobVersion)
		mine = then != nil && s.Equivalent(then, d.Job, a.TaskGroup)
		same[a.JobVersion] = mine
	}
	return mine
}

// DeploymentCount is how many allocations a deployment has of a group.
type DeploymentCount struct {
	Placed    int
	Healthy   int
	Unhealthy int
	Canaries  []string // their IDs
}

package apiserver

import (
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// Decider holds the scheduler's pure functions, which the agent takes from package sched. now is cluster time.
type Decider struct {
	// Plan returns what registering job would do.
	Plan func(snap *state.Snapshot, job *state.Job, now int64) *state.PlanView
	// PlanApply returns what an apply would do, with one view per job, or the error that would reject it.
	PlanApply func(snap *state.Snapshot, cmd state.ApplyJobs, now int64) ([]*state.PlanView, error)
	// Forecast returns how the deployment of a job that has replaced old in snap would end, or nil. Optional.
	Forecast func(snap *state.Snapshot, job, old *state.Job, now int64) *state.PlanOutcome
	// Prerequisites returns what a set of jobs needs that the cluster lacks. itemNames returns the names of a
	// variable's items, or nil if the caller may not read them. Prerequisites is optional.
	Prerequisites func(snap *state.Snapshot, jobs []*state.Job,
		itemNames func(*state.Variable) []string) []state.Prerequisite
	// Suits returns whether a node has the pool, drivers and attributes that a group requires. Optional.
	Suits func(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) func(*state.Node) bool
	// Explain returns why a job's allocations can or cannot be placed, or nil if the job does not exist.
	Explain func(snap *state.Snapshot, namespace, jobID string, now int64) *state.Explanation
	// ExplainTo is like Explain, but may name jobs in the namespaces for which visible returns true. Optional.
	ExplainTo func(snap *state.Snapshot, namespace, jobID string, visible func(namespace string) bool,
		now int64) *state.Explanation
	// ExplainAlloc returns why an allocation was placed on its node, or nil if the allocation does not exist.
	ExplainAlloc func(snap *state.Snapshot, allocID string, now int64) *state.AllocExplanation
	// ExplainNode returns what still fits on a node, or nil if the node does not exist.
	ExplainNode func(snap *state.Snapshot, nodeID string, now int64) *state.NodeExplanation
	// Overview returns the health of the cluster. cluster is the status of the servers. Only jobs in namespaces for
	// which visible returns true are included.
	Overview func(snap *state.Snapshot, cluster state.ClusterHealth, visible func(namespace string) bool,
		now int64) *state.Overview
	// Topology returns every node with its allocations.
	Topology func(snap *state.Snapshot, now int64) *state.Topology
	// Room returns the free capacity: how many allocations with the requested resources would fit.
	Room func(snap *state.Snapshot, send *state.RoomAsk, now int64) *state.Room
	// PlanDrain returns what a drain would do to a node's allocations, or nil if the node does not exist.
	PlanDrain func(snap *state.Snapshot, nodeID string, how state.Drain, now int64) *state.DrainPlan
	// PlanRebalance returns the allocations of the selected jobs that would be better placed. It is optional.
	PlanRebalance func(snap *state.Snapshot, selected func(*state.Job) bool, now int64) *state.RebalancePlan
	// Standings returns a function that computes the summary status of a job.
	Standings func(snap *state.Snapshot, now int64) func(j *state.Job) state.Standing
	// Warnings returns the settings of a job that the cluster cannot satisfy.
	Warnings func(snap *state.Snapshot, job *state.Job) []string
	// Caveats returns the warnings that only a plan shows. It may be nil.
	Caveats func(snap *state.Snapshot, job *state.Job) []string
	// Garbage returns the commands that remove finished rows regardless of their age, or none if nothing is left.
	Garbage func(snap *state.Snapshot, now int64) []state.Command
	// PlaceVolume chooses the node of a new volume.
	PlaceVolume func(snap *state.Snapshot, pool string, cs []state.Constraint, now int64) (*state.Node, error)
	// PlacePoolVolume chooses the primary node of a new pool volume. It is optional.
	PlacePoolVolume func(snap *state.Snapshot, pool string, cs []state.Constraint, capacityMB, now int64) (*state.Node,
		error)
	// LiveVolume returns a volume with the reports that the leader has not stored, because they change no decision. It
	// is optional.
	LiveVolume func(v *state.Volume) *state.Volume
	// Orphans returns the images that belong to no volume, see api.Client.OrphanedImages. It is optional.
	Orphans func(snap *state.Snapshot) []api.OrphanedImage
	// DeletedVolumes returns what ready nodes have kept of deleted volumes, the latest deletion and the newest copy
	// first. It is optional.
	DeletedVolumes func(snap *state.Snapshot) []api.DeletedCopy
	// Guard returns the state of the eviction guard. It is only used on the leader.
	Guard func() api.EvictionsView
}

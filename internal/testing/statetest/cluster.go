package statetest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// Term is the term of the cluster's leader.
const Term = 1

// Cluster holds rows that a test may modify.
type Cluster struct {
	T *testing.T

	ID         string
	Level      int
	Epoch      string
	Generation uint64
	RestoredAt int64
	Now        int64 // cluster time, and also the date

	// These three are among the rows.
	Job    *state.Job
	Alloc  *state.Alloc
	Volume *state.Volume

	rows    []any
	allocs  int
	passive bool
}

// New returns a cluster of the ready nodes a, b and c, after some changes. The singleton db runs on a. It writes to the
// pool volume data, which is in generation 2 and has an up-to-date replica on b.
func New(t *testing.T, changes ...Change) *Cluster {
	c := &Cluster{T: t, ID: "test", Level: state.MaxLevel, Now: int64(1000 * time.Hour)}
	for _, id := range []string{"a", "b", "c"} {
		c.Add(&state.Node{
			ID: id, Name: id, PeerAddr: id + ":4647", NodePool: state.NodePoolDefault, Level: state.MaxLevel,
			Status: state.NodeStatusReady, Eligibility: state.NodeEligible,
			Resources: state.NodeResources{CPU: 1000, MemoryMB: 1000, DiskMB: 1000, PoolMB: 1000},
		})
	}

	c.Volume = c.AddVolume("data")
	c.Job = c.AddJob("db", "data")
	c.Job.TaskGroups[0].Singleton = true
	c.Alloc = c.AddAlloc(c.Job, "a")

	All(changes...)(c)
	return c
}

// Add adds a pointer to a row. The rows of a table must be added in the order of their keys.
func (c *Cluster) Add(row any) { c.rows = append(c.rows, row) }

// Delete removes a row. The version of a job stays.
func (c *Cluster) Delete(row any) {
	c.rows = slices.DeleteFunc(c.rows, func(other any) bool { return other == row })
}

// AddJob adds a service with one group, main, that writes to some volumes.
func (c *Cluster) AddJob(id string, volumes ...string) *state.Job {
	j := &state.Job{
		Namespace: state.NamespaceDefault, ID: id, Type: state.JobTypeService, SubmitTime: c.Now, CreateIndex: 1,
		TaskGroups: []state.TaskGroup{{
			Name: "main", Count: 1, Tasks: []state.Task{{Name: "main", Driver: "docker"}},
			Volumes: map[string]state.VolumeRequest{},
		}},
	}
	for _, name := range volumes {
		mount(j, name)
	}

	c.Add(j)
	c.Add((*jobVersion)(j))
	return j
}

func mount(j *state.Job, volume string) {
	g := &j.TaskGroups[0]
	g.Volumes[volume] = state.VolumeRequest{Name: volume, Type: "host", Source: volume}
	g.Tasks[0].VolumeMounts = append(g.Tasks[0].VolumeMounts, state.VolumeMount{Volume: volume})
}

// AddAlloc adds a running allocation with index 0.
func (c *Cluster) AddAlloc(j *state.Job, nodeID string) *state.Alloc {
	c.allocs++
	a := &state.Alloc{
		ID: fmt.Sprintf("%08x-0000-8000-8000-000000000000", c.allocs),
		AllocGroup: &state.AllocGroup{
			Namespace: j.Namespace, JobID: j.ID, JobType: j.Type, TaskGroup: "main",
			Singleton: j.TaskGroups[0].Singleton,
		},
		AllocNode:     &state.AllocNode{NodeID: nodeID, NodeName: nodeID},
		DesiredStatus: state.DesiredRun, ClientStatus: state.ClientRunning,
		CreateTime: c.Now, CreateIndex: uint64(c.allocs),
		TaskStates: state.MakeTaskStates(map[string]state.TaskState{"main": {State: state.TaskRunning, StartedAt: 1}}),
	}
	c.Add(a)
	return a
}

// AddVolume adds a pool volume like data. Its ID is its name.
func (c *Cluster) AddVolume(name string) *state.Volume {
	v := &state.Volume{Name: name, Namespace: state.NamespaceDefault, NodeID: "a", Pool: &state.PoolVolume{
		ID: name, Generation: 2, CapacityMB: 100, Created: true, Policy: state.VolumePolicy{Replicas: 1},
		Members: []state.PoolMember{member("a", state.PoolPrimary, 0), member("b", state.PoolReplica, c.Now)},
	}}
	c.Add(v)
	return v
}

func member(nodeID, role string, asOf int64) state.PoolMember {
	status := state.PoolStatus{Epoch: 1, Generation: 2, Ready: true}
	return state.PoolMember{NodeID: nodeID, Role: role, Epoch: 1, Status: status, AsOf: asOf}
}

// Node returns the row of a node.
func (c *Cluster) Node(id string) *state.Node {
	nodes := rowsOf[state.Node](c)
	return nodes[slices.IndexFunc(nodes, func(n *state.Node) bool { return n.ID == id })]
}

// Member returns a member of the pool volume data.
func (c *Cluster) Member(nodeID string) *state.PoolMember { return c.Volume.Pool.Member(nodeID) }

// Claim returns the claim of node a, see CSIVolume.
func (c *Cluster) Claim() *state.CSIClaim { return c.Volume.CSI.Claim("a") }

// Cases lists named changes by the result that they must have. A nil change is the base case.
type Cases[R comparable] map[R]map[string]Change

// Check runs a subtest for each case, on a new cluster to which it applies base and then the case's change.
func Check[R comparable](t *testing.T, base Change, result func(*Cluster) R, cases Cases[R]) {
	for want, changes := range cases {
		for name, change := range changes {
			t.Run(name, func(t *testing.T) {
				if got := result(New(t, base, change)); got != want {
					t.Errorf("got %#v, want %#v", got, want)
				}
			})
		}
	}
}

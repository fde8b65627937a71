package netleader

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// podCluster is a store with nodes that run pods, a server's table, and a node's copy of that.
type podCluster struct {
	testing.TB
	store  *state.Store
	nodes  []string
	placed int
	server *Table
	node   *state.NetTable

	oldAgent bool
}

func newPodCluster(tb testing.TB, nodes int) *podCluster {
	c := &podCluster{TB: tb, store: state.NewStore(), server: New(), node: &state.NetTable{}}
	c.apply(state.InitCluster{ClusterID: "c", Time: 1})
	c.apply(state.Lead{NodeID: "s1", Time: 2})
	c.apply(state.RaiseLevel{Term: 1, Level: state.MaxLevel})

	for i := range nodes {
		c.nodes = append(c.nodes, fmt.Sprintf("11111111-1111-1111-1111-%012d", i))
		c.apply(state.RegisterNode{Node: &state.Node{
			ID: c.nodes[i], Name: fmt.Sprint("n", i), Datacenter: "dc1", NodePool: "default",
			HostIP: fmt.Sprint("192.0.2.", i+1), MTU: 1500, Level: state.MaxLevel, Boot: 1, BootID: "kernel",
			Drivers:   map[string]state.DriverInfo{"docker": {Detected: true, Healthy: true}},
			Resources: state.NodeResources{CPU: 400_000, MemoryMB: 400_000, DiskMB: 1_000_000},
		}})
	}
	return c
}

func (c *podCluster) apply(cmd state.Command) any {
	c.Helper()
	result := c.store.ApplyCommand(c.store.Snapshot().Index()+1, 1, cmd)
	if err, failed := result.(error); failed {
		c.Fatal(err)
	}
	return result
}

// podJob returns a job whose groups have one service each. With meta, it is a Compose project.
func podJob(namespace, id string, groups, count int, meta map[string]string) *state.Job {
	j := &state.Job{Namespace: namespace, ID: id, Name: id, Type: state.JobTypeService, Priority: 50}
	for i := range groups {
		j.TaskGroups = append(j.TaskGroups, state.TaskGroup{
			Name: fmt.Sprint("g", i), Count: count, Networks: []state.Network{{Mode: state.NetworkBridge}},
			Services: []state.Service{{Name: fmt.Sprint(id, "-", i), Provider: "nomad", Meta: meta}},
			Tasks:    []state.Task{{Name: "t", Driver: "docker", Resources: state.Resources{CPU: 1, MemoryMB: 10}}},
		})
	}
	return j
}

// run registers a job and places its allocations.
func (c *podCluster) run(j *state.Job) {
	c.apply(state.RegisterJob{Job: j})
	for _, g := range j.TaskGroups {
		c.place(j, g.Name, g.Count)
	}
}

// place places a group's first allocations, on one node after the other.
func (c *podCluster) place(j *state.Job, group string, count int) {
	snap := c.store.Snapshot()
	record := state.PlanRecord{Namespace: j.Namespace, JobID: j.ID, TaskGroup: group,
		JobModifyIndex: snap.Job(j.Namespace, j.ID).JobModifyIndex}
	for i := range count {
		record.Index, record.Node = append(record.Index, i), append(record.Node, c.placed%len(c.nodes))
		c.placed++
	}

	plan := state.ApplyPlan{Term: 1, Records: []state.PlanRecord{record}}
	binary.LittleEndian.PutUint64(plan.Seed[:], snap.Index())
	for _, id := range c.nodes {
		plan.Nodes = append(plan.Nodes, state.NodeRef{ID: id, Generation: snap.Node(id).Generation})
	}
	if dropped := c.apply(plan).(state.PlanResult).Dropped; len(dropped) > 0 {
		c.Fatal(dropped)
	}
}

// togglePod fails a job's first allocation, or places it again.
func (c *podCluster) togglePod(j *state.Job) {
	snap := c.store.Snapshot()
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		if a.TaskGroup == "g0" && a.Index == 0 && !a.TerminalClient() {
			c.apply(state.Report{Nodes: []state.NodeReport{{NodeID: a.NodeID, Boot: 1, Seq: snap.Index(),
				Allocs: []state.AllocReport{{ID: a.ID, Status: state.ClientFailed}}}}})
			return
		}
	}
	c.place(j, "g0", 1)
}

// send updates the server's table, and returns the node's encoded update, if any.
func (c *podCluster) send() []byte {
	c.server.Update(c.store.Snapshot())
	encode, _, _ := c.server.Poll(&api.NetworkRequest{Since: c.node.Index, Digest: c.node.Digest,
		ImpairedDigest: new(c.node.ImpairedDigest()), JobIsolation: !c.oldAgent})
	if encode == nil {
		return nil
	}

	data, err := encode()
	if err != nil {
		c.Fatal(err)
	}
	return data
}

// receive applies the result of send to the node's table.
func (c *podCluster) receive(data []byte) (u state.NetUpdate) {
	c.Helper()
	if data == nil {
		return u
	}
	if err := json.NewDecoder(flate.NewReader(bytes.NewReader(data))).Decode(&u); err != nil {
		c.Fatal(err)
	}

	var agrees bool
	if c.node, agrees = c.node.With(&u); !agrees || c.node.ImpairedDigest() != u.ImpairedDigest {
		c.Fatal("the node's table differs from the server's")
	}
	return u
}

// BenchmarkOnePodChanges measures the update of the table after one pod on 50 nodes has started or failed.
func BenchmarkOnePodChanges(b *testing.B) {
	project := func(id string) *state.Job {
		return podJob("default", id, 10, 1, map[string]string{state.MetaNetworkPrefix + id + "_default": ""})
	}
	isolated := func(id string) *state.Job { return podJob("bank", id, 1, 100, nil) }

	for _, s := range []struct {
		name string
		jobs int
		job  func(id string) *state.Job
	}{
		{"20 projects", 20, project}, {"200 projects", 200, project},
		{"2000 isolated pods", 20, isolated}, {"20000 isolated pods", 200, isolated},
	} {
		b.Run(s.name, func(b *testing.B) {
			c := newPodCluster(b, 50)
			for i := range s.jobs {
				c.run(s.job(fmt.Sprint("job", i)))
			}
			c.receive(c.send())

			var server, node time.Duration
			size, changed := 0, s.job("job7")
			for b.Loop() {
				c.togglePod(changed)
				start := time.Now()
				data := c.send()
				sent := time.Now()
				c.receive(data)
				server, node, size = server+sent.Sub(start), node+time.Since(sent), size+len(data)
			}
			b.ReportMetric(float64(server.Microseconds())/float64(b.N), "server-µs/op")
			b.ReportMetric(float64(node.Microseconds())/float64(b.N), "node-µs/op")
			b.ReportMetric(float64(size)/float64(b.N), "bytes/node")
		})
	}
}

package server

import (
	"testing"
	"time"

	"github.com/drover-io/drover/consensus"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestOnlyDispensableWorkersExpire(t *testing.T) {
	expired := func(c *st.Cluster) bool {
		return isExpiredWorker(c.Snapshot(), nil, "c", time.Hour, returnGrace, c.Now+int64(time.Hour))
	}
	runs := func(c *st.Cluster) { c.Alloc.NodeID = "c" }
	system := func(c *st.Cluster) { c.Job.Type, c.Alloc.JobType = state.JobTypeSystem, state.JobTypeSystem }
	hostVolume := func(c *st.Cluster) { c.Delete(c.Volume) }
	disconnect := func(c *st.Cluster) { c.Job.TaskGroups[0].Disconnect = &state.Disconnect{} }

	st.Check(t, st.Down("c"), expired, st.Cases[bool]{
		true: {
			"unused":                     nil,
			"stateless":                  st.All(st.Stateless, runs),
			"a system job's host volume": st.All(st.NoSingleton, system, hostVolume, runs),
		},
		false: {
			"recently down":        st.Elapsed(-1),
			"disconnected":         st.Disconnected("c"),
			"passive":              st.Passive,
			"awaited by a restore": st.Row(&state.AwaitedNode{NodeID: "c"}),
			"replica":              st.SecondReplica,
			"data":                 st.All(hostVolume, st.Exited, runs),
			"lease":                st.All(st.Stateless, runs, func(c *st.Cluster) { c.Alloc.Singleton = true }),
			"a system job's claim": st.All(st.NoSingleton, system, runs),
			"disconnect block":     st.All(st.Stateless, disconnect, runs),
		},
	})

	c := st.New(t, st.Down("c"), st.Elapsed(time.Hour))
	if isExpiredWorker(c.Snapshot(), []consensus.Peer{{ID: "c"}}, "c", time.Hour, returnGrace, c.Now) {
		t.Error("a server expires")
	}
	if isExpiredWorker(c.Snapshot(), nil, "c", time.Hour, time.Second, c.Now) {
		t.Error("a worker expires before it could reach the leader")
	}
}

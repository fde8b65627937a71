package apiserver

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestServiceCountsStrandedAllocations(t *testing.T) {
	name := &state.ServiceName{Namespace: state.NamespaceDefault, Name: "db", Jobs: []string{"db"}}
	twoPorts := func(c *st.Cluster) {
		c.Job.TaskGroups[0].Services = []state.Service{{Name: "db", PortLabel: "5432"}, {Name: "db", PortLabel: "80"}}
		c.Add(name)
	}

	stranded := func(c *st.Cluster) int { return serviceItem(c.Snapshot(), name).Stranded }
	st.Check(t, st.All(st.Stateless, twoPorts), stranded, st.Cases[int]{
		0: {"ready": nil, "another node": st.Disconnected("b"), "exited": st.All(st.Exited, st.Disconnected("a"))},
		1: {"disconnected": st.Disconnected("a")},
	})
}

package netnode

import (
	"errors"
	"testing"

	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

func TestTasksWaitForTheirAliases(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		in := runtime.StepInput{
			Alloc: &state.Alloc{AllocGroup: &state.AllocGroup{JobID: "a"}, Slot: 3},
			Group: &state.TaskGroup{
				Networks: []state.Network{{Mode: state.NetworkBridge, DockerDNS: true}},
				Services: []state.Service{{Name: "db", Aliases: []string{"db"}}},
			},
		}
		in.Alloc.CreateIndex = 10
		listing := func(job string) *state.NetTable {
			aliases := []state.NetAliases{{Job: job, Replicas: []state.NetReplica{{Pods: []state.NetPod{{Slot: 3}}}}}}
			return &state.NetTable{Index: 9, Services: []state.NetService{{Name: "db", Aliases: aliases}}}
		}

		for table, want := range map[*state.NetTable]error{
			nil: runtime.ErrUnavailable, listing("b"): runtime.ErrUnavailable, listing("a"): nil, {Index: 10}: nil,
		} {
			if err := (&Pods{table: table}).awaitAliases(t.Context(), in); !errors.Is(err, want) {
				t.Errorf("table %+v: got %v, want %v", table, err, want)
			}
		}
	})
}

package apiserver

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// IngressPorts returns the fixtures of the routes that hand ports over.
func (fixtureSets) IngressPorts() map[string]fixture {
	return map[string]fixture{
		"ingress.take-ports": {body: func(*matrix) any { return api.TakePortsRequest{Ports: []int{80}} }},
	}
}

func (a *agent) TakePorts([]int) ([]api.TakenPort, error) { return nil, nil }
func (a *agent) ReturnPorts([]int, string) error          { return nil }

func TestTakePortsRefusesInvalidPorts(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		for _, ports := range [][]int{nil, {0}, {80, 65536}} {
			_, err := h.client("c1").TakePorts(t.Context(), api.AgentRef{}, ports)
			if !errors.Is(err, &api.Error{Code: api.CodeInvalid}) {
				t.Errorf("ports %v: got %v, want an invalid request", ports, err)
			}
		}
	})
}

func TestForeignPortsOfAJob(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		for id, ports := range map[string]string{"n1": "80/tcp,443/tcp,8080/tcp", "n2": "80/tcp"} {
			n := testNode(id)
			n.Attributes = map[string]string{state.AttrForeignPorts: ports}
			h.must(state.RegisterNode{Node: n})
		}

		web := testJob("web", 1)
		web.TaskGroups[0].Services = []state.Service{{
			Name: "web", PortLabel: "80", Ingress: &state.Ingress{Hosts: []string{"a.example.com"}},
		}}
		h.must(state.RegisterJob{Job: web})
		h.must(state.RegisterJob{Job: testJob("worker", 1)})

		for id, want := range map[string][]api.ForeignPort{
			"web":    {{Port: 80, Protocol: "tcp", AllNodes: true}, {Port: 443, Protocol: "tcp"}},
			"worker": nil,
		} {
			got, _, err := h.client("c1").JobProblems(t.Context(), id, api.QueryOptions{})
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(want, got.ForeignPorts); diff != "" {
				t.Errorf("job %s (-want +got):\n%s", id, diff)
			}
		}
	})
}

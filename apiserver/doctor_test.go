package apiserver

import (
	"context"

	"github.com/drover-io/drover/api"
)

// doctorFake reports no findings. Tests in agent/agenttest and e2e use the real implementation.
type doctorFake struct{}

func (doctorFake) Diagnose(context.Context, bool) *api.Diagnosis { return &api.Diagnosis{} }

func (doctorFake) ProbeNode(context.Context, string) (*api.Diagnosis, error) {
	return &api.Diagnosis{}, nil
}

func (doctorFake) AwaitDatagram(*api.DatagramRequest) (*api.DatagramResponse, error) {
	return &api.DatagramResponse{}, nil
}

func (fixtureSets) Doctor() map[string]fixture {
	return map[string]fixture{
		"agent.doctor":           {},
		"node-protocol.probe-me": {as: "n1", body: func(*matrix) any { return api.ProbeMeRequest{NodeID: "n1"} }},
		"node-protocol.datagram": {as: "n1", body: func(*matrix) any { return api.DatagramRequest{NodeID: "n1"} }},
	}
}

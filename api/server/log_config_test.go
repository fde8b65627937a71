package server

import (
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// LogConfig returns the fixtures of the routes for the log settings.
func (fixtureSets) LogConfig() map[string]fixture {
	return map[string]fixture{
		"operator.logs.set": {body: func(m *matrix) any {
			m.h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
			return api.LogConfigRequest{Endpoint: new("https://otel.test")}
		}},
		"node-protocol.log-destination": {as: "n1", body: func(*matrix) any {
			return api.LogDestinationRequest{NodeID: "n1"}
		}},
	}
}

package server

import (
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func recoveryHandlers() handlers {
	return handlers{
		"operator.recover.survey": respond(surveyRecovery),
		"operator.recover":        withBody(recoverCluster),
	}
}

func surveyRecovery(c *call) (*api.RecoveryView, error) { return c.s.b.Recovery.Survey(c.ctx) }

func recoverCluster(c *call, req *api.RecoverRequest) (*api.RecoverResponse, error) {
	if id := c.s.b.Cluster.Self().NodeID; req.NodeID != id {
		return nil, api.NewError(api.CodeConflict, "use --address http://HOST:4646 of the surviving server",
			"the request is for server %q, but this server is %s", req.NodeID, id)
	}
	return c.s.b.Recovery.Recover(c.ctx, req)
}

func raftConfiguration(c *call, snap *state.Snapshot) (*api.RaftConfiguration, error) {
	return &api.RaftConfiguration{Servers: c.s.b.Cluster.RaftPeers(), Index: snap.Index(),
		WantedServers: snap.WantedServers()}, nil
}

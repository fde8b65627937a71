package apiserver

import (
	"context"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// Recovery recovers a cluster that has permanently lost quorum. It is used on the surviving server.
type Recovery interface {
	// Survey returns the remaining servers, the state of this server's log and the risks of recovering from it.
	Survey(ctx context.Context) (*api.RecoveryView, error)
	// Recover rebuilds the cluster from this server alone.
	Recover(ctx context.Context, req *api.RecoverRequest) (*api.RecoverResponse, error)
}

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

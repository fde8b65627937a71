package agent

import (
	"cmp"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/health/doctor"
	"github.com/drover-io/drover/health/preflight"
)

// newDoctor returns what answers `drover doctor`. The agent's roles must be open.
func (a *Agent) newDoctor() *doctor.Doctor {
	_, gossipPort := splitAddr(a.addrs.gossip)
	_, realNetwork := a.network.(hostNetwork)
	d := &doctor.Doctor{
		Config: a.cfg, NodeID: a.NodeID(),
		Addrs: doctor.Addrs{
			RPC: a.addrs.peer, LocalRPC: a.addrs.local, API: a.addrs.http, HostIP: a.addrs.hostIP,
			Gossip: a.addrs.gossip, GossipPort: cmp.Or(a.cfg.Ports.Serf, gossipPort),
		},
		SimulatedMachine: a.opts.Drivers != nil, SimulatedNetwork: !realNetwork,
		Dial: a.network.Dial, Clock: a.opts.Clock, Peers: a.peers, Panics: a.panics,
		Members: a.members.all, GossipPing: a.members.Ping, Keys: a.peerTLS.keys, NetTable: a.NetTable,
		CheckLeader: a.checkLeader,
	}

	if a.server != nil {
		d.Snapshot = a.server.Store().Snapshot
	}
	if c := a.client; c != nil {
		d.Client = &doctor.Client{
			Tasks: c, Fingerprint: c.LatestFingerprint, ForeignPorts: c.ForeignPorts,
			RedirectedPorts: c.RedirectedPorts, RestrictsForwarding: c.RestrictsForwarding,
		}
	}
	return d
}

func (a *Agent) checkLeader() api.Finding {
	f := api.Finding{Check: preflight.NameLeader, Status: api.FindingFailed,
		Fix: "Start the stopped servers and open the blocked ports until a quorum is connected."}
	id, _, known := a.Leader()
	var disconnected error
	if a.server == nil && a.client != nil {
		disconnected = a.client.Health()
	}
	switch wait := a.machineWait.Load(); {
	case wait != nil:
		f.Message, f.Fix = *wait, "If the cluster has a leader, wait. Otherwise, start the stopped servers."
	case a.server != nil && !known:
		f.Message = a.server.NoLeader()
	case disconnected != nil:
		f.Message = disconnected.Error()
	case !known:
		f.Message = "this node does not know of a leader"
	default:
		f.Status, f.Fix, f.Message = api.FindingOK, "", "the leader is "+cmp.Or(a.members.NameOf(id), id)
	}
	return f
}

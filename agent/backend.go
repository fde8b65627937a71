package agent

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"sort"
	"time"

	"github.com/drover-io/drover/agent/alerts"
	"github.com/drover-io/drover/agent/internal/jobcheck"
	"github.com/drover-io/drover/agent/node"
	"github.com/drover-io/drover/api"
	apiserver "github.com/drover-io/drover/api/server"
	"github.com/drover-io/drover/gossip"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/trust"
	"github.com/drover-io/drover/ui"
)

var (
	_ apiserver.Cluster = (*Agent)(nil)
	_ apiserver.Tools   = (*Agent)(nil)
)

// backend is what the API needs of this agent. Parts that its roles do not have stay nil.
func (a *Agent) backend() apiserver.Backend {
	b := apiserver.Backend{
		Cluster: a, Jobs: apiserver.JobsFunc(parseJob), ParseFile: parseFile,
		Ping: a.ping, Dial: a.dialPeer, Now: a.clusterNow,
		Metrics: a.metrics.Registry, Tools: a, Logger: a.log.Named("http"), Limits: a.apiLimits(),
		NoPrometheus: !a.cfg.Telemetry.PrometheusMetrics, UI: a.ui(), UILabel: a.uiLabel,
		Secure: a.Secured, DialServer: a.dialServer, CheckTransfer: a.checkTransfer,
		Panics: a.panics, Rejected: a.rejections.add, Doctor: doctor{a}, OwnRemoval: a.removal.read,
		CustomCertificate: func() bool { return a.Config().TLS.CertFile != "" },
	}
	resolver := node.ImageResolver{Peers: a.peers}
	if s := a.server; s != nil {
		b.State = s.Store()
		b.Writer = s
		b.Operator = s
		b.Nodes = s
		b.Servers = s
		b.Recovery = s
		b.ImageNodes = s
		b.Trust = s
		b.Audit = s
		b.CheckJob, b.RaisesLevel = jobcheck.CheckResolved, true
		b.CheckQuorum, b.Responds = s.CheckQuorum, s.Responds
		b.Seal, b.Unseal = trust.Seal, trust.Open
		b.Decider = s.Decider()
		b.ExplainName = explainName
		b.Meets = meets
	}
	if a.client != nil {
		b.Owner, b.Inside, b.Images = a.client, a.client, a.client.Images()
		b.Volumes = a.client.Volumes()
		resolver.Drivers = a.client.Drivers()
	}
	b.ResolveImages = resolver.Resolve
	return b
}

// ui serves the web UI.
func (a *Agent) ui() http.Handler {
	files := a.opts.UI
	if files == nil {
		files = ui.Bundle()
	}
	return ui.Handler(files, a.inASentence)
}

// alerts is what tells the webhook of problems.
func (a *Agent) alerts() alerts.Config {
	return alerts.Config{
		URL: func() string { return a.Config().Server.Webhook }, Leads: a.IsLeader, Overview: a.api.Overview,
		Label: func() string { return a.Config().UI.Label }, Home: a.URL() + "/ui/",
		Log: a.log.Named("webhook"),
	}
}

func (a *Agent) uiLabel() (label, color string) {
	c := a.Config().UI
	return c.Label, c.Color
}

// inASentence says how this agent sees its cluster.
func (a *Agent) inASentence() string {
	h := a.Health()
	for _, role := range []*api.RoleHealth{h.Server, h.Client} {
		if role != nil && !role.OK {
			return fmt.Sprintf("Node %s is not well: %s.", a.cfg.Name, role.Message)
		}
	}
	leader := "unknown"
	alive := 0
	members := a.Members()
	for _, m := range members {
		if m.Leader {
			leader = m.Name
		}
		if m.Status == api.MemberAlive {
			alive++
		}
	}
	return fmt.Sprintf("Node %s is well. %d of %d agents are alive; the leader is %s.", a.cfg.Name, alive, len(members),
		leader)
}

// parseJob is the door by which a job enters.
func parseJob(data []byte) (*state.Job, []string, error) {
	job, diags := jobspecs.ParseJSON(data)
	if diags.HasErrors() {
		return nil, nil, fmt.Errorf("%w: %w", state.ErrInvalid, diags)
	}
	var warnings []string
	for _, d := range diags {
		warnings = append(warnings, d.String())
	}
	more, err := jobcheck.CheckResolved(job.WithPrivateNetworks())
	if err != nil {
		return nil, nil, err
	}
	return job, append(warnings, more...), nil
}

func (a *Agent) ping() api.PingResponse {
	return api.PingResponse{NodeID: a.self.id.NodeID, ClusterID: a.self.ClusterID(), Boot: a.self.Boot(),
		Server: a.server != nil, Date: a.opts.Clock().UnixNano()}
}

// clusterNow is cluster time; off the leader it stands still at the newest stamp.
func (a *Agent) clusterNow() int64 {
	if a.server == nil {
		return 0
	}
	return a.server.Now()
}

// Self describes this agent.
func (a *Agent) Self() api.AgentSelf {
	self := api.AgentSelf{
		NodeID: a.self.id.NodeID, Name: a.cfg.Name, Region: a.cfg.Region, Datacenter: a.cfg.Datacenter,
		NodePool:  a.cfg.Client.NodePool,
		ClusterID: a.self.ClusterID(), Version: a.opts.Version, Server: a.server != nil, Client: a.client != nil,
		Leader:   a.IsLeader(),
		HTTPAddr: a.addrs.http, PeerAddr: a.addrs.peer, GossipAddr: a.addrs.gossip, DataDir: a.cfg.DataDir,
		Boot:  a.self.Boot(),
		Stats: map[string]map[string]string{},
	}
	if a.server != nil {
		self.Stats["raft"], self.Stats["state"] = a.server.Stats()
	}
	return self
}

// Health is this agent's judgement of its roles.
func (a *Agent) Health() api.AgentHealth {
	var h api.AgentHealth
	if a.server != nil {
		h.Server = &api.RoleHealth{OK: true, Message: "ok"}
		if _, _, known := a.Leader(); !known {
			h.Server = &api.RoleHealth{Message: a.server.NoLeader()}
		}
	}
	if a.client != nil {
		h.Client = &api.RoleHealth{OK: true, Message: "ok"}
		if err := a.client.Health(); err != nil {
			h.Client = &api.RoleHealth{Message: err.Error()}
		} else if problem := a.client.NamesProblem(); problem != "" {
			h.Client.Message = "ok, but not all names resolve for containers here: " + problem
		} else if problem := a.client.IngressProblem(); problem != "" {
			h.Client.Message = "ok, but not all requests from outside are answered here: " + problem
		}
	}
	if role, problem := cmp.Or(h.Client, h.Server), a.keysProblem(); problem != "" && role.Message == "ok" {
		role.Message = "ok, but " + problem
	}
	if a.Removed() {
		*cmp.Or(h.Client, h.Server) = api.RoleHealth{Message: "this node was removed from its cluster"}
	}
	return h
}

// NetTable is what this agent's node knows of services and other nodes; nil while that is nothing.
func (a *Agent) NetTable() *state.NetTable {
	if a.client == nil {
		return nil
	}
	return a.client.NetTable()
}

// Members are the agents that gossip knows, in the order of their names.
func (a *Agent) Members() []api.Member {
	leader, _, _ := a.Leader()
	var out []api.Member
	for _, m := range a.members.all() {
		if !a.hasTombstone(m.ID) {
			out = append(out, memberView(m, leader))
		}
	}
	sort.Slice(out, func(i, j int) bool { return out[i].Name < out[j].Name })
	return out
}

func memberView(m gossip.Member, leader string) api.Member {
	host, port := splitAddr(m.Addr)
	status := string(m.Status)
	if status == "dead" {
		status = api.MemberFailed
	}
	return api.Member{
		ID: m.Tags.ID, Name: m.Tags.Name, Addr: host, Port: port, Status: status, Server: m.Tags.Server,
		Leader: m.Tags.ID == leader, Datacenter: m.Tags.Datacenter, Region: m.Tags.Region, ClusterID: m.Tags.ClusterID,
		Version: m.Tags.Version, PeerAddr: m.Tags.PeerAddr, HTTPAddr: m.Tags.HTTPAddr, Level: m.Tags.Level,
		Full: m.Tags.Full,
	}
}

// Leader is the leader's node ID and peer address, as far as this agent knows.
func (a *Agent) Leader() (id, peerAddr string, known bool) {
	if a.server != nil {
		id, peerAddr = a.server.Leader()
	} else if a.client != nil {
		id, peerAddr = a.client.Leader()
	}
	return id, peerAddr, id != ""
}

// IsLeader is true once this server leads and its term's Lead entry is applied.
func (a *Agent) IsLeader() bool { return a.server != nil && a.server.Leads() }

// LastContact is how long ago this server heard of the leader.
func (a *Agent) LastContact() time.Duration {
	if a.server == nil {
		return 0
	}
	return a.server.LastContact()
}

// VerifyLeader confirms with a majority that this server still leads, and that its state holds everything committed
// before.
func (a *Agent) VerifyLeader(ctx context.Context) error {
	if !a.IsLeader() {
		return api.ErrNotLeader
	}
	return a.server.VerifyLeader(ctx)
}

// RaftPeers is the Raft configuration as this server knows it.
func (a *Agent) RaftPeers() []api.RaftPeer {
	if a.server == nil {
		return nil
	}
	return a.server.RaftPeers()
}

// Snapshots lists the scheduled snapshots that this server has.
func (a *Agent) Snapshots(context.Context) (*api.SnapshotFiles, error) {
	if a.server == nil {
		return nil, api.NewError(api.CodeInvalid, "name a server; `drover server members` lists them",
			"agent %s is no server: it takes no snapshots", a.cfg.Name)
	}
	return a.server.Snapshots()
}

// CheckJob asks the drivers what they have to say about the config blocks of a job's tasks, before a node has to. It
// knows nothing of any node: what a node allows shows when a task starts there. Drivers that this binary does not have
// are left alone. Containers that name no network mode are checked as having their own network.
func CheckJob(job *state.Job) (problems, warnings []*state.FieldError) {
	return jobcheck.Check(job)
}

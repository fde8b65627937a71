package agent

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"sort"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/apply/prereq"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/gossip"
	"github.com/drover-io/drover/images/imagenode"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/jobspecs/jobcheck"
	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
	"github.com/drover-io/drover/ui"
)

var (
	_ apiserver.Cluster = (*Agent)(nil)
	_ apiserver.Tools   = (*Agent)(nil)
)

// backend returns the API server's dependencies. Those of roles that this agent does not have are nil.
func (a *Agent) backend() apiserver.Backend {
	b := apiserver.Backend{
		Cluster: a, Jobs: apiserver.JobsFunc(parseJob), ParseFile: parseFile, ConvertCompose: a.convertCompose,
		GenerateJob: a.generateJob,
		ParsePolicy: parsePolicy, FormatPolicy: jobspecs.PolicyText,
		Ping: a.ping, Dial: a.dialPeer, Now: a.clusterNow, Links: links{a},
		Metrics: a.metrics.Registry, Tools: a, Logger: a.log.Named("http"), Limits: a.apiLimits(),
		NoPrometheus: !a.cfg.Telemetry.PrometheusMetrics, UI: a.uiHandler(), UILabel: a.uiLabel,
		ExternalAddr: a.externalAddr,
		Secure:       a.Secured, DialServer: a.dialServer, CheckTransfer: a.checkTransfer, CheckPurged: a.checkPurged,
		Panics: a.panics, Rejected: a.rejections.add, Doctor: a.newDoctor(), OwnRemoval: a.removal.read,
		SyncUpgrade: a.syncUpgrade, SiteProbe: a.siteProbe, Region: a.region,
		CustomCertificate: func() bool { return a.Config().TLS.CertFile != "" },
	}
	resolver := imagenode.Resolver{Peers: a.peers, Drivers: a.opts.Drivers}
	if a.opts.Drivers == nil {
		resolver.Pulls = new(a.cfg.Drivers.Containers.Pulls(a.cfg.Drivers.PlainHTTP))
	}
	if s := a.server; s != nil {
		b.State = s.Store()
		b.Date = s.Date
		b.SuggestedRenewal = s.SuggestedRenewal
		b.Writer = s
		b.Operator = s
		b.Nodes = s
		b.Servers = s
		b.Recovery = s
		b.ImageNodes = s
		b.Trust = s
		b.Audit = s
		b.Alerts = a.alerts
		b.CheckJob = jobcheck.CheckResolved
		b.CheckQuorum, b.Responds = s.CheckQuorum, s.Responds
		b.Seal, b.Unseal = trust.Seal, trust.Open
		b.Issuer = a.cfg.Server.OIDCIssuer
		b.Decider, b.ScalingLoad = s.Decider(), s.ScalingLoad
		b.Decider.Prerequisites, b.Decider.Suits = prereq.Check, prereq.Suits
		schedulerWarnings := b.Decider.Warnings
		b.Decider.Warnings = func(snap *state.Snapshot, job *state.Job) []string {
			return slices.Concat(schedulerWarnings(snap, job), prereq.CatalogWarnings(snap, job),
				prereq.AccessWarnings(snap, job))
		}
		b.Render = a.renderTemplate()
		b.Catalog = s.Catalog
		b.Wake, b.RenewSingletons = s.Wake, s.RenewSingletons
		b.CSISnapshots = s.CSISnapshots()
		b.SyncPool = s.SyncPool
		b.Backups, b.BackupGateway = s.Backups(), s.BackupGateway
		b.StoreLogs, b.LogCopies = s.StoreLogs, s.LogCopies
		b.Calls = a.serveCalls
		b.Advice = s.Advice
		b.Upgrades, b.Regions = s.Upgrades(), s.Regions()
		b.Sources = s.Sources()
		b.ExplainName = explainName
		b.Meets = stickyBackend
	}
	if a.client != nil {
		b.Owner, b.Inside, b.Images = a.client, a.client, a.client.Images()
		b.Volumes, b.Load = a.client.Volumes(), a.client.Load
		b.CallCSI, b.Usage = a.client.CallCSI, a.client.JobUsage
		b.SendPoolDelta = a.client.SendPoolDelta
		b.VolumeData = a.client.VolumeData()
		b.VolumeBackups = a.client.VolumeBackups()
		resolver.Local = a.client.Drivers()
	}
	b.ResolveImages = resolver.Resolve
	return b
}

// renderTemplate returns the function with which a server renders templates. It is nil unless they can be confined.
func (a *Agent) renderTemplate() func(
	context.Context, templates.Owner, templates.Template, templates.Read,
) (templates.Rendered, error) {
	if !a.opts.ConfineTemplates {
		return nil
	}

	pool := &templates.Pool{}
	a.closers = append(a.closers, func() error {
		pool.Close()
		return nil
	})
	return pool.Render
}

// uiHandler returns the handler that serves the web UI.
func (a *Agent) uiHandler() http.Handler {
	files := a.opts.UI
	if files == nil {
		files = ui.Bundle()
	}
	return ui.Handler(files, a.statusSummary)
}

func (a *Agent) uiLabel() (label, color string) {
	c := a.Config().UI
	return c.Label, c.Color
}

// statusSummary describes the state of this agent and its cluster in one line.
func (a *Agent) statusSummary() string {
	h := a.Health()
	for _, role := range []*api.RoleHealth{h.Server, h.Client} {
		if role != nil && !role.OK {
			return fmt.Sprintf("Node %s is unhealthy: %s.", a.cfg.Name, role.Message)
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
	return fmt.Sprintf("Node %s is healthy. %d of %d agents are alive; the leader is %s.", a.cfg.Name, alive,
		len(members),
		leader)
}

// parseJob decodes and validates a job submitted as JSON, and returns it with any warnings.
func parseJob(data []byte) (*state.Job, []string, error) {
	job, diags := jobspecs.ParseJSON(data)
	if diags.HasErrors() {
		return nil, nil, fmt.Errorf("%w: %w", state.ErrInvalid, diags)
	}
	var warnings []string
	for _, d := range diags {
		warnings = append(warnings, d.String())
	}
	checkWarnings, err := jobcheck.CheckResolved(job.WithPrivateNetworks())
	if err != nil {
		return nil, nil, err
	}
	return job, append(warnings, checkWarnings...), nil
}

// parsePolicy parses the text of an ACL policy.
func parsePolicy(rules string) (*state.ACLPolicy, error) {
	var capabilities []string
	for _, c := range api.NamespaceCapabilities() {
		capabilities = append(capabilities, string(c))
	}
	policy, diags := jobspecs.ParsePolicy(jobspecs.Source{Name: "rules", Data: []byte(rules)}, capabilities)
	if diags.HasErrors() {
		return nil, diags
	}
	return policy, nil
}

func (a *Agent) ping() api.PingResponse {
	pong := api.PingResponse{NodeID: a.self.id.NodeID, ClusterID: a.self.ClusterID(), Boot: a.self.Boot(),
		Server: a.server != nil, Date: a.opts.Clock().UnixNano(), PeerAddr: a.addrs.peer}
	if a.sites.known.Load() != nil && a.client != nil {
		pong.FloatingIP = a.client.HeldFloatingIP()
	}
	return pong
}

// clusterNow returns the cluster time. On a follower this is the newest timestamp in the state.
func (a *Agent) clusterNow() int64 {
	if a.server == nil {
		return 0
	}
	return a.server.Now()
}

// Self describes this agent.
func (a *Agent) Self() api.AgentSelf {
	self := api.AgentSelf{
		NodeID: a.self.id.NodeID, Name: a.cfg.Name, Region: a.region(), Datacenter: a.cfg.Datacenter,
		NodePool:  a.cfg.Client.NodePool,
		ClusterID: a.self.ClusterID(), Version: a.opts.Version, Server: a.server != nil, Client: a.client != nil,
		Leader:   a.IsLeader(),
		HTTPAddr: a.addrs.http, PeerAddr: a.addrs.peer, GossipAddr: a.addrs.gossip, DataDir: a.cfg.DataDir,
		Boot: a.self.Boot(), Site: a.cfg.Site, PublicAddress: a.cfg.PublicAddress,
		Stats: map[string]map[string]string{},
	}
	if a.server != nil {
		self.Stats["raft"], self.Stats["state"] = a.server.Stats()
	}
	return self
}

// Health returns the health of each of this agent's roles.
func (a *Agent) Health() api.AgentHealth {
	var h api.AgentHealth
	if a.server != nil {
		h.Server = &api.RoleHealth{OK: true}
		if _, _, known := a.Leader(); !known {
			h.Server = &api.RoleHealth{Message: a.server.NoLeader()}
		} else if err := a.server.Outdated(); err != nil {
			h.Server = &api.RoleHealth{Message: err.Error()}
		}
	}
	if a.client != nil {
		h.Client = &api.RoleHealth{OK: true}
		if err := a.client.Health(); err != nil {
			h.Client = &api.RoleHealth{Message: err.Error()}
		} else if problem := a.client.NamesProblem(); problem != "" {
			h.Client.Message = "ok, but DNS for containers is degraded on this node: " + problem
		} else if problem := a.client.IngressProblem(); problem != "" {
			h.Client.Message = "ok, but ingress is degraded on this node: " + problem
		}
	}
	if role, problem := cmp.Or(h.Client, h.Server), a.certificateProblem(); problem != "" && role.Message == "" {
		role.Message = "ok, but " + problem
	}
	if role, problem := cmp.Or(h.Client, h.Server), a.catalogPorts.Fault(); problem != "" && role.Message == "" {
		role.Message = "ok, but the Consul catalog is not fully available: " + problem
	}
	a.addConditions(h)
	if a.Removed() {
		*cmp.Or(h.Client, h.Server) = api.RoleHealth{Message: "this node was removed from its cluster"}
	}

	for _, role := range []*api.RoleHealth{h.Server, h.Client} {
		if role != nil && role.OK {
			role.Message = cmp.Or(role.Message, "ok")
		}
	}
	return h
}

// addConditions adds the agent's conditions to its roles. Only a failing Raft log makes a role unhealthy, because load
// balancers remove unhealthy agents, and the other conditions leave the API and the ingress working.
func (a *Agent) addConditions(h api.AgentHealth) {
	for _, c := range a.conditions.List() {
		message := "this agent " + condition.KindOf(c.Code).Summary + ": " + c.Message
		switch role := cmp.Or(h.Client, h.Server); {
		case c.Code == state.ConditionNotReplicating: // concerns another server
		case condition.VolumeOf(c) != "": // this route needs no token, so it must not name a namespace's volume
		case c.Code == state.ConditionRequestsLimited: // nor a client
		case c.Code == state.ConditionBackupFailing, c.Code == state.ConditionImageRestoreFailing: // nor the backups
		case condition.KindOf(c.Code).InFingerprint && role.Message != "": // the role already describes it
		case c.Code == state.ConditionRaftLogFailing:
			*h.Server = api.RoleHealth{Message: message}
		case role.OK:
			role.Message = "ok, but " + message
		}
	}
}

// NetTable returns this node's table of services and nodes, or nil if it has none.
func (a *Agent) NetTable() *state.NetTable {
	if a.client == nil {
		return nil
	}
	return a.client.NetTable()
}

// Members returns the gossip members, sorted by name.
func (a *Agent) Members() []api.Member {
	leader, _, _ := a.Leader()
	region := a.storedRegion()
	var out []api.Member
	for _, m := range a.members.all() {
		if !a.hasTombstone(m.ID) {
			view := memberView(m, leader)
			view.Region = cmp.Or(region, view.Region) // gossip has the configured one
			polling, _ := a.sites.registry.Member(m.ID)
			view.RoundTrip = polling.RoundTrip
			out = append(out, view)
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
		Full: m.Tags.Full, ACME: m.Tags.ACME, Site: m.Site, PublicAddress: m.PublicAddress,
	}
}

// Leader returns the leader's node ID and peer address, if this agent knows them.
func (a *Agent) Leader() (id, peerAddr string, known bool) {
	if a.server != nil {
		id, peerAddr = a.server.Leader()
	} else if a.client != nil {
		id, peerAddr = a.client.Leader()
	}
	return id, peerAddr, id != ""
}

// IsLeader reports whether this server is the leader and has applied its term's Lead entry.
func (a *Agent) IsLeader() bool { return a.server != nil && a.server.Leads() }

// LastContact returns the time since this server last heard from the leader.
func (a *Agent) LastContact() time.Duration {
	if a.server == nil {
		return 0
	}
	return a.server.LastContact()
}

// VerifyLeader confirms with a quorum that this server is still the leader and has applied all committed entries.
func (a *Agent) VerifyLeader(ctx context.Context) error {
	if !a.IsLeader() {
		return api.ErrNotLeader
	}
	return a.server.VerifyLeader(ctx)
}

// RaftPeers returns this server's view of the Raft configuration.
func (a *Agent) RaftPeers() []api.RaftPeer {
	if a.server == nil {
		return nil
	}
	return a.server.RaftPeers()
}

// Snapshots lists this server's scheduled snapshots.
func (a *Agent) Snapshots(context.Context) (*api.SnapshotFiles, error) {
	if a.server == nil {
		return nil, api.NewError(api.CodeInvalid, "specify a server; `drover server members` lists them",
			"agent %s is not a server and does not take snapshots", a.cfg.Name)
	}
	return a.server.Snapshots()
}

// CheckJob validates the config blocks of a job's tasks against their drivers. It does not consider any node, so a
// node's restrictions only show when a task starts on it. Drivers that are not built in are skipped. Containers without
// a network mode are checked as if they had a private network.
func CheckJob(job *state.Job) (problems, warnings []*state.FieldError) {
	return jobcheck.Check(job)
}

package apiserver

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

const testTerm = 3

// testCluster is a set of agents that share one log, which the test controls.
type testCluster struct {
	t      *testing.T
	net    *memNet
	agents map[string]*agent
	order  []string

	mu         sync.Mutex
	index      uint64
	leader     string // "" while there is none
	ready      bool   // its Lead entry is applied
	cluster    string // the cluster ID in gossip; "" before bootstrap
	loseAck    bool   // the leader applies the next write and dies before acknowledging it
	lagging    map[string]bool
	secure     bool // users need permissions, and agents are authenticated
	deadMember bool // gossip lists a dead member with that name
	log        []entry
}

type entry struct {
	index uint64
	cmd   state.Command
}

// agent is a fake agent. Only its state store is real.
type agent struct {
	h      *testCluster
	id     string
	server *Server
	store  *state.Store // nil without the server role
	user   *memListener
	peer   *memListener
	stop   context.CancelFunc
	done   chan struct{}

	mu       sync.Mutex
	applied  uint64
	restarts []string
	logs     func(ctx context.Context, req api.LogsRequest, w io.Writer) error
	hold     chan struct{} // when set, Propose waits for it
	verify   error
	polls    int
	restored []byte

	loseTransfer bool
	sinceContact time.Duration // time since the last contact with the leader

	inside *insideFake
	wg     sync.WaitGroup // goroutines started by insideFake
}

// runCluster runs a test in a synctest bubble with three servers, of which s1 is the leader, and the worker c1.
func runCluster(t *testing.T, f func(t *testing.T, h *testCluster)) {
	t.Helper()
	runClusterWith(t, false, f)
}

func runClusterWith(t *testing.T, secure bool, f func(t *testing.T, h *testCluster)) {
	t.Helper()
	simtime.Test(t, func(t *testing.T) {
		h := &testCluster{t: t, net: newMemNet(), agents: map[string]*agent{}, leader: "s1", ready: true,
			cluster: "cluster-1",
			lagging: map[string]bool{}, secure: secure}
		defer h.close()
		for _, id := range []string{"s1", "s2", "s3", "c1"} {
			h.start(id, id[0] == 's', nil)
		}
		h.apply(state.InitCluster{ClusterID: "cluster-1", Time: 1})
		h.apply(state.Lead{NodeID: "s1", Time: 2})
		h.apply(state.RaiseLevel{Term: testTerm, Level: feature.MinLevel})
		f(t, h)
	})
}

func (h *testCluster) start(id string, server bool, change func(*Backend)) *agent {
	h.t.Helper()
	a := &agent{h: h, id: id, done: make(chan struct{})}
	a.inside = &insideFake{a: a}
	b := Backend{
		Cluster: a, Owner: a, Inside: a.inside, Tools: toolsFake{a}, Jobs: JobsFunc(parseTestJob), Dial: h.net.Dial,
		Logger: hclog.NewNullLogger(),
		Ping:   func() api.PingResponse { return api.PingResponse{NodeID: id, Boot: 1, Server: server} },
		Now:    func() int64 { return time.Now().UnixNano() },
	}
	b.Images = imagesFake{a}
	b.ResolveImages = imagesFake{a}.resolve
	b.Volumes, b.ParseFile = volumesFake{}, fakeParseFile
	b.ConvertCompose, b.GenerateJob = fakeConvertCompose, fakeGenerateJob
	b.SendPoolDelta = volumesFake{}.sendPoolDelta
	b.SyncPool = func(context.Context, *api.PoolSyncRequest) (*api.PoolSyncResponse, error) {
		return &api.PoolSyncResponse{}, nil
	}
	b.CallCSI = func(context.Context, *api.CSICall) *api.CSIResult { return &api.CSIResult{} }
	b.CSISnapshots = csiSnapshotsFake{}
	b.VolumeData = volumeDataFake{}
	b.VolumeBackups, b.BackupGateway = volumeDataFake{}, echoGateway
	b.SyncUpgrade = syncUpgradeFake
	b.Doctor = doctorFake{}
	fakeSites(&b)
	b.Wake = func(context.Context, *api.WakeRequest) (*api.WakeResponse, error) { return &api.WakeResponse{}, nil }
	b.Catalog = func(context.Context, *api.CatalogRequest) (*api.CatalogUpdate, error) {
		return &api.CatalogUpdate{}, nil
	}
	b.RenewSingletons = func(context.Context, *api.SingletonRequest) (*api.SingletonResponse, error) {
		return &api.SingletonResponse{}, nil
	}
	b.StoreLogs = func(context.Context, *api.StoreLogsRequest) (*api.StoreLogsResponse, error) {
		return &api.StoreLogsResponse{}, nil
	}
	b.LogCopies = func(context.Context, *api.LogCopiesRequest) (*api.LogCopiesResponse, error) {
		return &api.LogCopiesResponse{}, nil
	}
	b.Usage = func(*api.UsageRequest) (*api.JobUsage, error) { return &api.JobUsage{Step: 10}, nil }
	b.Load = func(context.Context, *api.LoadRequest) (*api.LoadResponse, error) {
		return &api.LoadResponse{Boot: 1}, nil
	}
	if server {
		b.ImageNodes = imagesFake{a}
		a.store = state.NewStore()
		b.State = a.store
		b.Writer = a
		b.Operator = a
		b.Nodes = protocolFake{a}
		b.Servers = protocolFake{a}
		b.Recovery = recoveryFake{a}
		b.Trust = trustFake{}
		b.Audit = &auditFake{}
		b.Alerts = alertsFake{}
		b.Backups = backupsFake{}
		b.Upgrades = upgradesFake{}
		b.Regions = regionsFake{}
		b.Seal, b.Unseal = fakeSeal, fakeUnseal
		b.Issuer = "https://drover.example.com"
		b.ExplainName = func(_ *state.Snapshot, _, name string) []state.NameMeaning {
			if name != "web" {
				return nil
			}
			return []state.NameMeaning{{Name: name, Namespace: "default", Addresses: []string{"10.127.0.1"},
				Places: []string{"10.127.0.1:80"}}}
		}
		b.Advice = func(context.Context, *state.Snapshot, []*state.Job) []api.TaskAdvice { return []api.TaskAdvice{} }
		b.Decider = Decider{
			Plan: fakePlan, Explain: fakeExplain, ExplainAlloc: fakeExplainAlloc, ExplainNode: fakeExplainNode,
			Overview: fakeOverview, Topology: fakeTopology, Room: fakeRoom, PlanDrain: fakePlanDrain,
			Standings: fakeStandings, Orphans: fakeOrphans,
			PlanApply: fakePlanApply, Garbage: fakeGarbage,
			PlanRebalance: func(*state.Snapshot, func(*state.Job) bool, int64) *state.RebalancePlan {
				return &state.RebalancePlan{}
			},
			Prerequisites: func(*state.Snapshot, []*state.Job, func(*state.Variable) []string) []state.Prerequisite {
				return nil
			},
			Warnings: func(*state.Snapshot, *state.Job) []string { return nil },
			PlaceVolume: func(snap *state.Snapshot, _ string, _ []state.Constraint, _ int64) (*state.Node, error) {
				for n := range snap.Nodes() {
					return n, nil
				}
				return nil, state.ErrNotFound
			},
			Guard: func() api.EvictionsView {
				return api.EvictionsView{Pools: []api.PoolGuard{{NodePool: "default", Nodes: 4, Silent: 2,
					Holding: true}}}
			},
		}
	}
	b.Secure = func() bool { return h.secure }
	if h.secure {
		b.Dial = func(ctx context.Context, addr string) (net.Conn, error) { return h.dialAs(ctx, addr, id, server) }
	}
	if change != nil {
		change(&b)
	}
	var err error
	if a.server, err = New(b); err != nil {
		h.t.Fatal(err)
	}
	a.user, a.peer = h.net.Listen(id+":4646"), h.net.Listen(id+":4647")
	ctx, stop := context.WithCancel(context.Background())
	a.stop = stop
	var wg sync.WaitGroup
	wg.Go(func() { h.check(a.server.ServeUserAndUIVia(ctx, a.user, noLayer)) })
	wg.Go(func() { h.check(a.server.ServePeer(ctx, a.peer)) })
	local := h.net.Listen(id + ":1")
	if h.secure {
		wg.Go(func() { h.check(a.server.ServeLocal(ctx, local)) })
	}
	wg.Go(func() {
		<-ctx.Done()
		close(a.done)
	})
	a.stop = func() {
		stop()
		wg.Wait()
		a.wg.Wait()
	}
	h.agents[id] = a
	h.order = append(h.order, id)
	return a
}

// advance advances virtual time and waits until all goroutines are idle.
func (h *testCluster) advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (h *testCluster) check(err error) {
	if err != nil {
		h.t.Errorf("serve: %v", err)
	}
}

func (h *testCluster) close() {
	for _, id := range h.order {
		h.agents[id].stop()
	}
}

// apply applies a command to every server's store.
func (h *testCluster) apply(cmd state.Command) any {
	h.mu.Lock()
	defer h.mu.Unlock()
	result, _ := h.applyLocked(cmd)
	return result
}

func (h *testCluster) applyLocked(cmd state.Command) (result any, index uint64) {
	h.index++
	h.log = append(h.log, entry{h.index, cmd})
	for _, id := range h.order {
		a := h.agents[id]
		if a.store == nil || h.lagging[id] {
			continue
		}
		r := a.catchUp(h.log)
		if id == h.leader || result == nil {
			result = r
		}
	}
	return result, h.index
}

// catchUp applies the entries that this server is missing.
func (a *agent) catchUp(log []entry) (last any) {
	a.mu.Lock()
	defer a.mu.Unlock()
	at, _ := slices.BinarySearchFunc(log, a.applied+1, func(e entry, i uint64) int { return int(e.index) - int(i) })
	for _, e := range log[at:] {
		last = a.store.ApplyCommand(e.index, testTerm, e.cmd)
		a.applied = e.index
	}
	return last
}

// lag stops a server from applying entries, or lets it catch up.
func (h *testCluster) lag(id string, on bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lagging[id] = on
	if !on {
		h.agents[id].catchUp(h.log)
	}
}

func (h *testCluster) lead(id string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.leader, h.ready = id, true
}

// must applies a command that must succeed.
func (h *testCluster) must(cmd state.Command) any {
	h.t.Helper()
	result := h.apply(cmd)
	if err, bad := result.(error); bad {
		h.t.Fatalf("apply %T: %v", cmd, err)
	}
	return result
}

// client returns a client for an agent's user port.
func (h *testCluster) client(id string) *api.Client { return h.clientAt(id+":4646", api.Config{}) }

// peerClient returns a client for an agent's peer port that identifies as a node.
func (h *testCluster) peerClient(at, as string) *api.Client {
	return h.clientAt(at+":4647", api.Config{NodeID: as})
}

func (h *testCluster) clientAt(addr string, cfg api.Config) *api.Client {
	h.t.Helper()
	cfg.Addr = "http://" + addr
	if cfg.Dial == nil {
		cfg.Dial = func(ctx context.Context, _, addr string) (net.Conn, error) { return h.net.Dial(ctx, addr) }
	}
	c, err := api.New(cfg)
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(c.Close)
	return c
}

// place registers a node and a job, and places one allocation of the job on the node.
func (h *testCluster) place(jobID, nodeID string) *state.Alloc {
	h.t.Helper()
	return h.placeJob(testJob(jobID, 1), nodeID)
}

func (h *testCluster) placeJob(job *state.Job, nodeID string) *state.Alloc {
	h.t.Helper()
	return h.placeOn(job, testNode(nodeID))
}

func (h *testCluster) placeOn(job *state.Job, node *state.Node) *state.Alloc {
	h.t.Helper()
	jobID, nodeID := job.ID, node.ID
	h.must(state.RegisterNode{Node: node})
	h.must(state.RegisterJob{Job: job})
	snap := h.agents["s1"].store.Snapshot()
	cmd := state.ApplyPlan{
		Term: testTerm, Seed: [16]byte{byte(snap.Index()), byte(snap.Index() >> 8)},
		Nodes: []state.NodeRef{{ID: nodeID, Generation: snap.Node(nodeID).Generation}},
		Records: []state.PlanRecord{{
			Namespace: "default", JobID: jobID, JobModifyIndex: snap.Job("default", jobID).JobModifyIndex,
			TaskGroup: "web",
			Index:     []int{0}, Node: []int{0},
		}},
	}
	if res := h.must(cmd).(state.PlanResult); res.Placed != 1 {
		h.t.Fatalf("place %s: %+v", jobID, res)
	}
	return h.agents["s1"].store.Snapshot().Alloc(state.AllocID(cmd.Seed, 0))
}

func (a *agent) isServer() bool { return a.store != nil }

// Propose appends to the fake log.
func (a *agent) Propose(ctx context.Context, cmd state.Command) (any, uint64, error) {
	a.mu.Lock()
	hold := a.hold
	a.mu.Unlock()
	if hold != nil {
		select {
		case <-hold:
		case <-ctx.Done():
			return nil, 0, ctx.Err()
		}
	}
	a.h.mu.Lock()
	defer a.h.mu.Unlock()
	if a.h.leader != a.id {
		return nil, 0, fmt.Errorf("propose %T: %w", cmd, api.ErrNotLeader)
	}
	data, err := state.EncodeCompact(cmd)
	if err == nil {
		cmd, err = state.Decode(data)
	}
	if err != nil {
		return nil, 0, err
	}
	result, index := a.h.applyLocked(cmd)
	if a.h.loseAck {
		a.h.loseAck, a.h.leader = false, ""
		return nil, 0, fmt.Errorf("propose %T: %w", cmd, api.ErrUnknownOutcome)
	}
	if err, bad := result.(error); bad {
		return nil, 0, err
	}
	if by, ok := cmd.(state.By); ok {
		cmd = by.Command
	}
	if c, ok := cmd.(state.RestoreSnapshots); ok {
		a.h.finishRestoreLocked(a.store.Snapshot(), c.Restore.Volumes[0].Volume)
	}
	return result, index, nil
}

func (a *agent) Self() api.AgentSelf {
	return api.AgentSelf{
		NodeID: a.id, Name: "name-" + a.id, Region: "global", Datacenter: "dc1", Server: a.isServer(), Client: true,
		PeerAddr: a.id + ":4647", HTTPAddr: a.id + ":4646", Leader: a.IsLeader(),
	}
}

func (a *agent) Health() api.AgentHealth {
	_, _, known := a.Leader()
	h := api.AgentHealth{Client: &api.RoleHealth{OK: true, Message: "ok"}}
	if a.isServer() {
		h.Server = &api.RoleHealth{OK: known, Message: "leader known: " + fmt.Sprint(known)}
	}
	return h
}

func (a *agent) Members() []api.Member {
	var out []api.Member
	for _, id := range a.h.order {
		status := api.MemberAlive
		select {
		case <-a.h.agents[id].done:
			status = api.MemberFailed
		default:
		}
		out = append(out, api.Member{ID: id, Name: "name-" + id, Status: status, Server: a.h.agents[id].isServer(),
			PeerAddr: id + ":4647", ClusterID: a.h.cluster})
	}
	if a.h.deadMember {
		out = append(out, api.Member{ID: "gone", Name: "name-gone", Status: api.MemberFailed, PeerAddr: "gone:4647",
			ClusterID: a.h.cluster})
	}
	return out
}

func (a *agent) Leader() (string, string, bool) {
	a.h.mu.Lock()
	defer a.h.mu.Unlock()
	if !a.isServer() || a.h.leader == "" { // a worker does not know the leader
		return "", "", false
	}
	return a.h.leader, a.h.leader + ":4647", true
}

func (a *agent) IsLeader() bool {
	a.h.mu.Lock()
	defer a.h.mu.Unlock()
	return a.h.leader == a.id && a.h.ready
}

func (a *agent) LastContact() time.Duration {
	if a.IsLeader() {
		return 0
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return max(a.sinceContact, 42*time.Millisecond)
}

func (a *agent) VerifyLeader(context.Context) error {
	if !a.IsLeader() {
		return api.ErrNotLeader
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.verify
}

func (a *agent) RaftPeers() []api.RaftPeer {
	if !a.isServer() {
		return nil
	}
	var out []api.RaftPeer
	for _, id := range a.h.order {
		if a.h.agents[id].isServer() {
			out = append(out, api.RaftPeer{ID: id, Node: "name-" + id, Address: id + ":4647", Voter: true,
				Leader: id == a.h.leader})
		}
	}
	return out
}

func (a *agent) RemovePeer(_ context.Context, id string) error { return nil }

func (a *agent) TransferLeadership(_ context.Context, id string) error {
	a.h.lead(cmp.Or(id, "s2"))
	a.mu.Lock()
	lost := a.loseTransfer
	a.loseTransfer = false
	a.mu.Unlock()
	if lost {
		return a.peer.cut()
	}
	return nil
}

// loseNextTransfer cuts the agent's peer connections while it responds to the next leadership transfer.
func (h *testCluster) loseNextTransfer(id string) (lost func() bool) {
	a := h.agents[id]
	a.mu.Lock()
	defer a.mu.Unlock()
	a.loseTransfer = true
	return func() bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		return !a.loseTransfer
	}
}

func (a *agent) RestoreSnapshot(_ context.Context, r io.Reader, size int64, _ string) error {
	data, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	if int64(len(data)) != size && size != api.MaxSnapshot {
		return fmt.Errorf("restore: %d bytes of %d", len(data), size)
	}
	if err := state.NewStore().Restore(bytes.NewReader(data)); err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.restored = data
	return nil
}

func (a *agent) Owns(allocID string) bool {
	al := a.h.agents["s1"].store.Snapshot().Alloc(allocID)
	return al != nil && al.NodeID == a.id
}

func (a *agent) Metadata() *api.NodeMetadata { return &api.NodeMetadata{} }

func (a *agent) ApplyMetadata(map[string]*string) error { return nil }

func (a *agent) Restart(_ context.Context, allocID, task string) error {
	if task == "panic" {
		panic("a handler bug")
	}
	if task == "slow" {
		time.Sleep(time.Minute)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.restarts = append(a.restarts, allocID+"/"+task)
	return nil
}

func (a *agent) Logs(ctx context.Context, req api.LogsRequest, emit func(int64, []byte) error) error {
	w := writerFunc(func(p []byte) (int, error) { return len(p), emit(0, p) })
	a.mu.Lock()
	logs := a.logs
	a.mu.Unlock()
	if logs != nil {
		return logs(ctx, req, w)
	}
	_, err := fmt.Fprintf(w, "hello from %s\n", a.id)
	return err
}

// JobLogs emits a line that names the agent with the first allocation.
func (a *agent) JobLogs(_ context.Context, req *api.JobLogsRequest, emit func([]api.LogLine) error) error {
	for _, id := range req.Allocs {
		line := api.LogLine{Time: 1, Alloc: id, Task: "server", Line: "hello from " + a.id, Offset: 9}
		if err := emit([]api.LogLine{line}); err != nil {
			return err
		}
	}
	return nil
}

// protocolFake implements the node and server protocols. Its responses name the responding agent.
type protocolFake struct{ a *agent }

func (p protocolFake) Register(ctx context.Context, _ Caller, req *api.RegisterRequest) (*api.RegisterResponse, error) {
	v, index, err := p.a.Propose(ctx, state.RegisterNode{Node: req.Node, Time: time.Now().UnixNano()})
	if err != nil {
		return nil, err
	}
	return &api.RegisterResponse{ClusterID: "cluster-1", Generation: v.(state.RegisterNodeResult).Generation,
		Index: index}, nil
}

func (p protocolFake) Poll(_ context.Context, caller Caller, req *api.PollRequest) (*api.PollResponse, error) {
	p.a.mu.Lock()
	defer p.a.mu.Unlock()
	p.a.polls++
	res := &api.PollResponse{ClusterID: "cluster-1", LeaderID: p.a.id, Index: p.a.applied}
	for _, held := range req.Held {
		res.Gone = append(res.Gone, held.ID)
	}
	return res, nil
}

func (p protocolFake) Report(_ context.Context, caller Caller, req *api.ReportRequest) (*api.ReportResponse, error) {
	return &api.ReportResponse{Seq: req.Report.Seq, Index: 7}, nil
}

func (p protocolFake) Network(context.Context, Caller, *api.NetworkRequest) ([]byte, error) {
	return nil, nil
}

func (p protocolFake) Renew(context.Context, *api.LeasesRequest) (*api.LeasesResponse, error) {
	return &api.LeasesResponse{Term: testTerm, LeasePeriod: time.Second}, nil
}

func (p protocolFake) Probe(_ context.Context, req *api.ProbeRequest) (*api.ProbeResponse, error) {
	res := &api.ProbeResponse{ServerID: p.a.id}
	for _, t := range req.Targets {
		res.Results = append(res.Results, api.ProbeResult{NodeID: t.NodeID, Outcome: api.ProbeSilent})
	}
	return res, nil
}

func (p protocolFake) Bootstrap(_ context.Context, req *api.BootstrapRequest) (*api.BootstrapResponse, error) {
	return &api.BootstrapResponse{NodeID: p.a.id, Expect: req.Expect}, nil
}

func (p protocolFake) Join(context.Context, *api.JoinRequest) (*api.JoinResponse, error) {
	return &api.JoinResponse{ClusterID: "cluster-1", Level: 1}, nil
}

func (p protocolFake) Announce(_ context.Context, req *api.AnnounceRequest) (*api.AnnounceResponse, error) {
	return &api.AnnounceResponse{Level: req.Level}, nil
}

func (p protocolFake) Progress(context.Context) (*api.ProgressResponse, error) {
	return &api.ProgressResponse{NodeID: p.a.id, AppliedIndex: p.a.store.Snapshot().Index()}, nil
}

// parseTestJob decodes and validates a state.Job without filling in defaults.
func parseTestJob(data []byte) (*state.Job, []string, error) {
	j := new(state.Job)
	if err := decodeStrict(data, j); err != nil {
		return nil, nil, err
	}
	if err := j.Validate(); err != nil {
		return nil, nil, err
	}
	if j.Name == "warn" {
		return j, []string{"the name is warn"}, nil
	}
	return j, nil, nil
}

func fakePlan(snap *state.Snapshot, j *state.Job, _ int64) *state.PlanView {
	v := &state.PlanView{Groups: []state.GroupPlan{{TaskGroup: "web", Place: j.TaskGroups[0].Count}}}
	if old := snap.Job(j.Namespace, j.ID); old != nil {
		v.JobModifyIndex = old.JobModifyIndex
	}
	return v
}

func fakePlanApply(snap *state.Snapshot, cmd state.ApplyJobs, now int64) (views []*state.PlanView, err error) {
	if _, result := snap.With(snap.Index()+1, testTerm, cmd); result != nil {
		err, _ = result.(error)
	}
	for _, a := range cmd.Jobs {
		views = append(views, fakePlan(snap, a.Job, now))
	}
	return views, err
}

func fakeExplain(_ *state.Snapshot, ns, id string, _ int64) *state.Explanation {
	return &state.Explanation{Namespace: ns, JobID: id, Groups: []state.GroupExplanation{{TaskGroup: "web", Wanted: 1}}}
}

func testNode(id string) *state.Node {
	return &state.Node{
		ID: id, Name: "name-" + id, Datacenter: "dc1", NodePool: "default", Region: "global",
		PeerAddr: id + ":4647", HTTPAddr: id + ":4646", HostIP: "10.0.0.1",
		Attributes: map[string]string{"kernel.name": "linux"},
		Drivers:    map[string]state.DriverInfo{"exec": {Detected: true, Healthy: true}},
		Resources: state.NodeResources{CPU: 4000, MemoryMB: 4096, DiskMB: 10_000, MinDynamicPort: 20000,
			MaxDynamicPort: 20099},
		Level: state.MaxLevel, Boot: 1, BootID: "kernel-1",
	}
}

func testJob(id string, count int) *state.Job {
	restart := state.RestartPolicy{Attempts: 2, Interval: 30 * time.Minute, Delay: 15 * time.Second,
		Mode: state.RestartModeFail}
	return &state.Job{
		Namespace: "default", ID: id, Name: id, Type: state.JobTypeService, Region: "global",
		Datacenters: []string{"*"},
		NodePool:    "default", Priority: 50,
		TaskGroups: []state.TaskGroup{{
			Name: "web", Count: count, RestartPolicy: restart,
			ReschedulePolicy: state.ReschedulePolicy{
				Delay: 30 * time.Second, DelayFunction: state.DelayExponential, MaxDelay: time.Hour, Unlimited: true,
			},
			Update: state.UpdateStrategy{MaxParallel: 1}, EphemeralDisk: state.EphemeralDisk{SizeMB: 300},
			Tasks: []state.Task{{
				Name: "server", Driver: "exec", Config: map[string]any{"command": "/bin/true"},
				Resources: state.Resources{CPU: 500, MemoryMB: 256}, RestartPolicy: restart,
				LogConfig: state.LogConfig{MaxFiles: 10, MaxFileSizeMB: 10}, KillTimeout: 5 * time.Second,
			}},
		}},
	}
}

// raw sends a request unchanged and returns the response and its body.
func (h *testCluster) raw(at, method, path string, header http.Header, body []byte) (*http.Response, []byte) {
	h.t.Helper()
	tr := &http.Transport{DialContext: func(ctx context.Context, _, addr string) (net.Conn,
		error) {
		return h.net.Dial(ctx, addr)
	}}
	defer tr.CloseIdleConnections()
	var r io.Reader
	if body != nil {
		r = bytes.NewReader(body)
	}
	req, err := http.NewRequestWithContext(h.t.Context(), method, "http://"+at+path, r)
	if err != nil {
		h.t.Fatal(err)
	}
	for k, v := range header {
		req.Header[k] = v
	}
	res, err := tr.RoundTrip(req)
	if err != nil {
		h.t.Fatalf("%s %s: %v", method, path, err)
	}
	defer func() { _ = res.Body.Close() }()
	data, err := io.ReadAll(res.Body)
	if err != nil {
		h.t.Fatalf("%s %s: read the response: %v", method, path, err)
	}
	return res, data
}

// upgrade opens a WebSocket and returns the raw connection, which the caller must close.
func (h *testCluster) upgrade(at, path string, header http.Header) (*http.Response, io.ReadWriteCloser) {
	h.t.Helper()
	tr := &http.Transport{DialContext: func(ctx context.Context, _, addr string) (net.Conn,
		error) {
		return h.net.Dial(ctx, addr)
	}}
	req, err := http.NewRequestWithContext(h.t.Context(), http.MethodGet, "http://"+at+path, nil)
	if err != nil {
		h.t.Fatal(err)
	}
	req.Header = header
	res, err := tr.RoundTrip(req)
	if err != nil {
		h.t.Fatal(err)
	}
	conn, ok := res.Body.(io.ReadWriteCloser)
	if !ok {
		h.t.Fatalf("no upgrade: %s", res.Status)
	}
	return res, conn
}

func wantCode(t *testing.T, err error, code string) *api.Error {
	t.Helper()
	var e *api.Error
	if !errors.As(err, &e) || e.Code != code {
		t.Fatalf("got error %v, want code %s", err, code)
	}
	return e
}

func noLayer(h http.Handler) http.Handler { return h }

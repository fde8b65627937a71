package node

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

const (
	// retryMin and retryMax limit the backoff when no server is reachable.
	retryMin = 200 * time.Millisecond
	retryMax = 3 * time.Second
	// minLeasePeriod is how often a node in a small cluster renews its lease. overduePeriods is the number of missed
	// periods after which the node is overdue.
	minLeasePeriod = time.Second
	overduePeriods = 3
)

// ErrSuperseded means that the leader has refused the node, because its data directory is an outdated copy.
var ErrSuperseded = errors.New("the node has since run on another machine")

// Identity is the persistent state that ties a node to its cluster.
type Identity interface {
	// ClusterID returns the ID of the agent's cluster, or "" if it has not joined one.
	ClusterID() string
	// JoinCluster stores the cluster ID permanently. It fails if the agent belongs to another cluster.
	JoinCluster(id string) error
	// Boot returns the boot counter that the agent sends with its requests. AdoptBoot raises it to the value that the
	// cluster requires.
	Boot() uint64
	AdoptBoot(boot uint64) error
	// Remember persists the position of the newest state that this node has applied.
	Remember(index, generation uint64, epoch string) error
}

// Runner runs a node's allocations. It is implemented by *runtime.Runner and by fakes in simulations.
type Runner interface {
	// Found returns the sorted IDs of the allocations on the node.
	Found() []string
	Obey(runtime.Orders)
	// Reports is signaled when there are status updates. TakeReport returns all pending updates with a sequence number
	// for AckReport, which is 0 if there are none.
	Reports() <-chan struct{}
	TakeReport() (seq uint64, news []state.AllocReport)
	AckReport(seq uint64)
	ReportAll()
}

// LinkConfig configures a Link.
type LinkConfig struct {
	Certificates func(index uint64) // receives the index of the last certificate change; must not block; may be nil
	Level        func(level int)    // receives the cluster's feature level; must not block; may be nil
	Region       func(name string)  // receives api.PollResponse.Region before any order; must not block; may be nil
	MovePorts    func(*state.Node)  // see runtime.Runner.MovePorts; may be nil

	NodeID            string
	Node              func() *state.Node // returns the latest fingerprint
	Index, Generation uint64             // of the newest state that this node applied before it restarted
	Epoch             string             // of the same state
	Servers           func() []string    // returns the servers' peer addresses in order of preference
	PollServers       func() []string    // returns the same addresses in polling order
	Peers             *peers.Peers
	Logger            hclog.Logger
	Given             func(api.PodNetwork) // receives the node's pod subnet; nil if there is no pod network
	// Removed reports whether an operator has removed this node. It is called when the servers reject the node, and may
	// be nil.
	Removed func(context.Context) (bool, error)
}

// Link implements the node's side of the protocol with the servers. It registers the node, polls for allocations, which
// also renews the node's lease, and reports their status.
type Link struct {
	decoder api.PollDecoder // used only by the poll loop

	registering chan struct{} // semaphore that serializes registrations

	cfg    LinkConfig
	agent  Identity
	runner Runner
	peers  *peers.Peers
	log    hclog.Logger

	mu         sync.Mutex
	registered *state.Node // as last registered; nil before the first registration
	uncertain  bool        // a later registration has failed, but may have been committed
	session    session
	assigned   map[string]runtime.Assigned // cached by ID, because later responses contain only the ID
	holdUntil  time.Time                   // no allocation is stopped before this time, after a restore
	roster     api.Roster
	withheld   bool // a stop was suppressed because of holdUntil
	// lastSaveErr is the error from the last attempt to persist the applied state, or "" if it succeeded.
	lastSaveErr string
	leader      leaderHint
	level       int             // the cluster's feature level, from the last poll
	keyring     uint64          // newest keyring version that a server has reported
	sites       bool            // see api.PollResponse
	removals    uint64          // see api.PollResponse
	logs        logSettings     // zero until the first poll
	lastPoll    time.Time       // time of the last successful poll
	pollCtx     context.Context // canceled by stopPolling; not tied to a request
	stopPolling context.CancelFunc
	healthErr   error // nil if the last exchange with the servers succeeded

	retriesLeft atomic.Int32 // see rejectionRetries
}

// session holds the values that the servers return on registration and update in poll responses.
type session struct {
	generation uint64 // generation of the node's registration
	period     time.Duration
	index      uint64 // newest index that this process has applied
	restore    uint64 // restore generation of index
	epoch      string // cluster epoch of index
	ineligible bool   // the node is not eligible for scheduling
	first      bool   // no poll has succeeded since startup, so the leader must serve the next
}

// leaderHint identifies the leader according to the last poll response.
type leaderHint struct{ id, addr string }

// logSettings are the cluster's log settings according to the last poll response.
type logSettings struct {
	retain      bool
	destination uint64 // see api.PollResponse.LogDestination
}

// NewLink returns a Link that connects runner to the servers. It sends no requests until Run is called.
func NewLink(agent Identity, runner Runner, cfg LinkConfig) *Link {
	l := &Link{
		cfg: cfg, agent: agent, runner: runner, peers: cfg.Peers, log: cfg.Logger, registering: make(chan struct{}, 1),
		assigned: map[string]runtime.Assigned{}, healthErr: errors.New("not registered with a server yet"),
	}
	l.pollCtx, l.stopPolling = context.WithCancel(context.Background())
	l.session = session{first: true, index: cfg.Index, restore: cfg.Generation, epoch: cfg.Epoch}
	return l
}

// Run polls the servers and sends reports until ctx is canceled.
func (l *Link) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return l.pollLoop(ctx) })
	g.Go(func() error { return l.reportLoop(ctx) })
	return g.Wait()
}

// pollLoop polls until ctx is canceled or StopPolling is called. In the second case it still waits for ctx.
func (l *Link) pollLoop(ctx context.Context) error {
	parent := ctx
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(l.pollCtx, cancel)()
	err := l.pollUntilDone(ctx)
	if parent.Err() != nil || ctx.Err() == nil {
		return err
	}
	<-parent.Done() // polling was stopped; keep supervising tasks until the agent exits
	return parent.Err()
}

// pollUntilDone registers the node and polls until ctx is canceled or a fatal error occurs.
func (l *Link) pollUntilDone(ctx context.Context) error {
	registered := false
	poll := func(ctx context.Context) (err error) {
		if !registered {
			err = l.register(ctx)
		}
		if err == nil {
			registered, err = l.poll(ctx)
		}
		l.setHealth(ctx, err)
		return err
	}

	backoff := pause.Backoff{Initial: retryMin, Max: retryMax}
	return backoff.Poll(ctx, poll, func(err error, wait time.Duration) (time.Duration, error) {
		if fatal := l.fatalError(ctx, err); fatal != nil {
			return 0, fatal
		}
		wait += l.retrySpread()
		l.log.Debug("poll failed", "error", err, "retry_in", wait)
		return wait, nil
	})
}

// retrySpread returns a random additional delay for a retry, which grows with the cluster and is 0 in a small one.
// Retries need new connections, and the TLS handshakes of thousands of nodes could keep the servers from recovering.
func (l *Link) retrySpread() time.Duration { return rand.N(l.Period() - minLeasePeriod + 1) }

func (l *Link) setHealth(ctx context.Context, err error) {
	if err == nil {
		l.retriesLeft.Store(rejectionRetries)
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	switch prev := l.healthErr; {
	case errors.Is(err, api.ErrConflict) && (prev == nil || prev.Error() != err.Error()):
		// Another node has this ID. It may be this node under a previous address, in which case the conflict expires.
		l.log.Error("the servers reject this node", "error", err)
	case err != nil && prev == nil && ctx.Err() == nil: // cancellation means that the agent is stopping
		l.log.Warn("lost contact with the servers; allocations keep running", "error", err)
	}
	l.healthErr = err
}

// register sends the node's fingerprint to the leader.
func (l *Link) register(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	select { // serialize, so that an older fingerprint cannot overwrite a newer one
	case l.registering <- struct{}{}:
		defer func() { <-l.registering }()
	case <-ctx.Done():
		return fmt.Errorf("register node: %w", ctx.Err())
	}
	if err := l.pollCtx.Err(); err != nil {
		return err // the node is leaving the cluster
	}
	l.mu.Lock()
	seen := api.History{Epoch: l.session.epoch, Generation: l.session.restore}
	again := l.registered != nil
	l.mu.Unlock()
	node := *l.cfg.Node()
	node.Boot = l.agent.Boot()
	var resp *api.RegisterResponse
	err := l.peers.Each(ctx, func(ctx context.Context, peer *api.Client) error {
		var err error
		req := &api.RegisterRequest{ClusterID: l.agent.ClusterID(), History: seen, Node: &node, Again: again}
		resp, err = peer.NodeRegister(ctx, req)
		return err
	})
	if err != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.uncertain = true
		return fmt.Errorf("register node: %w", err)
	}
	if resp.Duplicate {
		return ErrSuperseded
	}
	if err := errors.Join(l.agent.JoinCluster(resp.ClusterID), l.agent.AdoptBoot(resp.Boot)); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.registered, l.uncertain = &node, false
	l.roster.Recheck()
	l.session.generation = resp.Generation
	l.session.period = resp.LeasePeriod
	if l.cfg.MovePorts != nil {
		l.cfg.MovePorts(l.registered)
	}
	if resp.RestoreGeneration == l.session.restore {
		// Accept only responses from a state that includes this registration.
		l.session.index = max(l.session.index, resp.Index)
	}
	if l.cfg.Given != nil {
		l.cfg.Given(resp.Pods)
	}
	l.log.Info("node registered", "node", node.Name, "id", node.ID, "generation", resp.Generation)
	return nil
}

// restoreGeneration returns the cluster's restore generation as of the last poll.
func (l *Link) restoreGeneration() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.session.restore
}

// ClusterLevel returns the cluster's feature level as of the last poll, or 0 before the first.
func (l *Link) ClusterLevel() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.level
}

// hasPolled reports whether a server has answered a poll since the agent started.
func (l *Link) hasPolled() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.session.first
}

// Keyring returns the version of the cluster's keyring as of the last poll, or 0 if there is none.
func (l *Link) Keyring() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.keyring
}

// UsesSites reports whether a server has a site or a public address.
func (l *Link) UsesSites() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sites
}

// Removals returns a value that changes whenever a node is removed from the cluster. It is 0 until the first removal.
func (l *Link) Removals() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.removals
}

// Leader returns the leader as of the last poll, or empty strings if there was none.
func (l *Link) Leader() (id, peerAddr string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.leader.id, l.leader.addr
}

// lastPollTime returns the time of the last successful poll.
func (l *Link) lastPollTime() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lastPoll
}

// isRegisteredAs reports whether node matches the fingerprint that was last registered.
func (l *Link) isRegisteredAs(node *state.Node) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.registered != nil && sameFingerprint(l.registered, node)
}

// sumResources returns the total CPU and memory reserved by the given allocations.
func (l *Link) sumResources(ids []string) (sum state.AllocResources) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range ids {
		if as, ok := l.assigned[id]; ok {
			sum.CPU += as.Alloc.Resources.CPU
			sum.MemoryMB += as.Alloc.Resources.MemoryMB
		}
	}
	return sum
}

// ineligible reports whether the node was ineligible for scheduling at its last poll.
func (l *Link) ineligible() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.session.ineligible
}

// Period returns how often the node renews its lease.
func (l *Link) Period() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(l.session.period, minLeasePeriod)
}

// Health returns the error that prevents the node from polling the servers, or nil.
func (l *Link) Health() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.healthErr
}

// StopPolling stops polling and registering when the agent leaves the cluster. Running tasks are still supervised.
// It first waits for a registration in progress, which would otherwise make the node ready again after it has left.
func (l *Link) StopPolling() {
	timeout := time.NewTimer(peers.TryFor)
	defer timeout.Stop()
	select {
	case l.registering <- struct{}{}:
		defer func() { <-l.registering }()
	case <-timeout.C:
	}
	l.stopPolling()
}

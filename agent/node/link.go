package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/agent/peers"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

const (
	// retryMin and retryMax bound the back-off of a node that reaches no server.
	retryMin = 200 * time.Millisecond
	retryMax = 3 * time.Second
	// maxGather is the longest that news may wait for more, whatever a server says.
	maxGather = 10 * time.Second
	// minLeasePeriod is how often a node of a small cluster renews its lease, and overduePeriods how many periods pass
	// before it is missed.
	minLeasePeriod = time.Second
	overduePeriods = 3
	// gatherLook is how often it is looked whether the servers still want reports to wait.
	gatherLook = time.Second
)

// Identity is what a node must not forget of the cluster.
type Identity interface {
	// ClusterID is the cluster that the agent belongs to; "" before it joined one.
	ClusterID() string
	// JoinCluster remembers the cluster for ever; an agent of another one refuses.
	JoinCluster(id string) error
	// Boot is the boot counter that the agent speaks under, and AdoptBoot raises it to what the cluster wants.
	Boot() uint64
	AdoptBoot(boot uint64) error
	// Remember notes the newest state that this node obeyed.
	Remember(index, generation uint64, epoch string) error
}

// Runner runs a node's allocations: *runtime.Runner, or what stands for it in simulations.
type Runner interface {
	// Found are the IDs of the allocations on the node, in order.
	Found() []string
	Obey(runtime.Orders)
	// Reports has something in it when there is news. TakeReport answers it all, with a number for AckReport; 0 for
	// none.
	Reports() <-chan struct{}
	TakeReport() (seq uint64, news []state.AllocReport)
	AckReport(seq uint64)
	ReportAll()
}

// LinkConfig is what a Link is made with.
type LinkConfig struct {
	Certificates func(index uint64) // is told when the cluster's last changed, and must not wait; may be nil

	NodeID            string
	Node              func() *state.Node // what the machine is, as last looked at
	Index, Generation uint64             // of the newest state that this node obeyed in its last life
	Epoch             string             // of that state
	Servers           func() []string    // peer addresses, the best to ask first
	PollServers       func() []string    // the same in the order in which this node polls them
	Peers             *peers.Peers
	Logger            hclog.Logger
	Given             func(api.PodNetwork) // takes the node's addresses; nil where allocations have none
	// Removed asks whether an operator has removed this node, when the servers refuse it. May be nil.
	Removed func(context.Context) (bool, error)
}

// Link is a node's side of the protocol with the servers: it registers, polls for orders, reports, and so renews its
// lease.
type Link struct {
	registering chan struct{} // full while a registration is under way

	cfg    LinkConfig
	agent  Identity
	runner Runner
	peers  *peers.Peers
	log    hclog.Logger

	mu       sync.Mutex
	told     *state.Node // as the servers know it; nil before they do
	orders   session
	assigned map[string]runtime.Assigned // rows that the leader sent, for the orders that only name them
	hold     time.Time                   // until then nothing is ended: a backup was restored
	roster   api.Roster
	withheld bool // what was to end was not ended because of hold
	// why the newest state obeyed could not be written down; "" when it was
	forgetful string
	leader    leaderHint
	level     int             // the cluster's, as a server last said
	keyring   uint64          // the newest of which a server said that the cluster has it
	removals  uint64          // see api.PollResponse
	ordered   time.Time       // when orders were last taken
	quiet     context.Context // ends when this node is to poll no more; not a request's, so that it may stand here
	hush      context.CancelFunc
	healthy   error // why the node cannot work, nil when it can
}

// session is what the registration answered.
type session struct {
	generation uint64 // the node's
	period     time.Duration
	gather     time.Duration // how long news that allocations run may wait for more
	index      uint64        // newest index obeyed by this process
	restore    uint64        // restore generation of it
	epoch      string        // of the cluster, as seen with it
	level      int           // the cluster's when it took the registration
	first      bool          // the next poll is the first since the agent started: the leader itself must answer
}

// leaderHint is who led when a server last said so.
type leaderHint struct{ id, addr string }

// NewLink makes the link of an agent to what runs its allocations. Run does the talking.
func NewLink(agent Identity, runner Runner, cfg LinkConfig) *Link {
	l := &Link{
		cfg: cfg, agent: agent, runner: runner, peers: cfg.Peers, log: cfg.Logger, registering: make(chan struct{}, 1),
		assigned: map[string]runtime.Assigned{}, healthy: errors.New("not registered with a server yet"),
	}
	l.quiet, l.hush = context.WithCancel(context.Background())
	l.orders = session{first: true, index: cfg.Index, restore: cfg.Generation, epoch: cfg.Epoch}
	return l
}

// Run talks until ctx ends.
func (l *Link) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return l.pollLoop(ctx) })
	g.Go(func() error { return l.reportLoop(ctx) })
	return g.Wait()
}

// pollLoop registers, then asks for orders for as long as it may.
func (l *Link) pollLoop(ctx context.Context) error {
	all := ctx
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(l.quiet, cancel)()
	err := l.pollWhile(ctx)
	if all.Err() != nil || ctx.Err() == nil {
		return err
	}
	<-all.Done() // hushed: what runs is watched until the agent ends
	return all.Err()
}

// pollWhile is pollLoop until ctx ends.
func (l *Link) pollWhile(ctx context.Context) error {
	wait, registered := retryMin, false
	for ctx.Err() == nil {
		var err error
		if !registered {
			err = l.register(ctx)
			registered = err == nil
		}
		if err == nil {
			registered, err = l.poll(ctx)
		}
		l.note(err)
		if err == nil {
			wait = retryMin
			continue
		}
		if ctx.Err() != nil {
			break
		}
		if fatal := l.fatal(ctx, err); fatal != nil {
			return fatal
		}
		l.log.Debug("no orders", "error", err, "retry_in", wait)
		if pause.For(ctx, wait) != nil {
			break
		}
		wait = min(2*wait, retryMax)
	}
	return ctx.Err()
}

// fatal says which refusals cannot be waited out. A node that was removed only stops polling: its agent stops the tasks
// and exits in order.
func (l *Link) fatal(ctx context.Context, err error) error {
	var e *api.Error
	if !errors.As(err, &e) || e.Code != api.CodeForbidden {
		return nil
	}
	if l.cfg.Removed != nil {
		switch removed, unknown := l.cfg.Removed(ctx); {
		case removed:
			l.hush()
			return nil
		case unknown != nil:
			l.log.Warn("the servers reject this agent; retrying", "error", errors.Join(err, unknown))
			return nil
		}
	}
	return fmt.Errorf("the servers reject this agent: %w", err)
}

func (l *Link) note(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch was := l.healthy; {
	case errors.Is(err, api.ErrConflict) && (was == nil || was.Error() != err.Error()):
		// Another machine has this ID. It may be this one under its old address, which is given up after a while.
		l.log.Error("the servers reject this node", "error", err)
	case err != nil && was == nil && !errors.Is(err, context.Canceled): // an agent that ends has lost nothing
		l.log.Warn("lost contact with the servers; allocations keep running", "error", err)
	}
	l.healthy = err
}

// register tells the leader what this node is.
func (l *Link) register(ctx context.Context) error {
	if err := l.quiet.Err(); err != nil {
		return err // this node has said that it goes
	}
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	select { // one at a time, or what it was a moment ago could have the last word
	case l.registering <- struct{}{}:
		defer func() { <-l.registering }()
	case <-ctx.Done():
		return fmt.Errorf("register node: %w", ctx.Err())
	}
	l.mu.Lock()
	history := api.History{Epoch: l.orders.epoch, Generation: l.orders.restore}
	l.mu.Unlock()
	node := *l.cfg.Node()
	node.Boot = l.agent.Boot()
	var resp *api.RegisterResponse
	err := l.peers.Each(ctx, func(ctx context.Context, peer *api.Client) error {
		var err error
		req := &api.RegisterRequest{ClusterID: l.agent.ClusterID(), History: history, Node: &node}
		resp, err = peer.NodeRegister(ctx, req)
		return err
	})
	if err != nil {
		return fmt.Errorf("register node: %w", err)
	}
	if err := errors.Join(l.agent.JoinCluster(resp.ClusterID), l.agent.AdoptBoot(resp.Boot)); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.told = &node
	l.roster.Recheck()
	l.orders.generation = resp.Generation
	l.orders.period = resp.LeasePeriod
	l.orders.level = resp.Level
	if resp.RestoreGeneration == l.orders.restore {
		// The state that knows this registration, or a newer one, gives the orders.
		l.orders.index = max(l.orders.index, resp.Index)
	}
	if l.cfg.Given != nil {
		l.cfg.Given(resp.Pods)
	}
	l.log.Info("node registered", "node", node.Name, "id", node.ID, "generation", resp.Generation)
	return nil
}

// clusterLevel is the cluster's level, as a server last said.
func (l *Link) clusterLevel() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.level
}

// Keyring is which keys the cluster has, as a server last said; 0 for none.
func (l *Link) Keyring() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.keyring
}

// Removals changes when a machine is removed from the cluster; 0 while none was.
func (l *Link) Removals() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.removals
}

// Leader is who led when a server last said so; "" for nobody.
func (l *Link) Leader() (id, peerAddr string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.leader.id, l.leader.addr
}

// lastOrders is when orders were last taken.
func (l *Link) lastOrders() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ordered
}

// knows reports whether the servers know the node as it is.
func (l *Link) knows(node *state.Node) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.told != nil && sameMachine(l.told, node)
}

// asked is what some of the allocations ask of the node.
func (l *Link) asked(ids []string) (sum state.AllocResources) {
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

// Period is how often the node renews its lease.
func (l *Link) Period() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(l.orders.period, minLeasePeriod)
}

// Health says why this node gets no orders; nil when it does.
func (l *Link) Health() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.healthy
}

// StopPolling ends the node's talk with the servers, for an agent that leaves the cluster. What runs is watched on.
func (l *Link) StopPolling() { l.hush() }

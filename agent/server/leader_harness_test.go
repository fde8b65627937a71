package server

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/gossip"
	"github.com/drover-io/drover/internal/testing/simnet"
	"github.com/drover-io/drover/internal/testing/simtime"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/nodes/liveness"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/upgrade/upgradeleader"
)

// testLeader is server a on a simulated network. It leads a Raft cluster, but its state does not follow the log.
type testLeader struct {
	*Server
	t       *testing.T
	network *simnet.Net
	gossip  *fakeGossip

	mu      sync.Mutex
	applied [][]byte // by any server
}

type fakeGossip struct {
	Members
	servers []gossip.Member
	dead    string // IDs
}

func (g *fakeGossip) AliveServers() []gossip.Member   { return g.servers }
func (g *fakeGossip) Alive(id string) bool            { return !strings.Contains(g.dead, id) }
func (g *fakeGossip) NameOf(id string) string         { return id }
func (g *fakeGossip) SetHistory(string, uint64) error { return nil }

type fakeAgent struct{ Agent }

func (fakeAgent) ClusterID() string { return "test" }
func (fakeAgent) Writable() error   { return nil }

type simulatedTransport struct {
	net.Listener
	host *simnet.Host
}

func (s simulatedTransport) Dial(addr raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return s.host.Dial(ctx, string(addr))
}

// recordingFSM records the commands instead of applying them.
type recordingFSM struct {
	*fsm
	l *testLeader
}

func (f recordingFSM) Apply(entries []consensus.Committed) []any {
	f.l.mu.Lock()
	defer f.l.mu.Unlock()
	for _, e := range entries {
		f.l.applied = append(f.l.applied, slices.Clone(e.Data))
	}
	return make([]any, len(entries))
}

// proposed returns the commands that have been committed, once for each server.
func (l *testLeader) proposed() [][]byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.applied)
}

// withLeader runs a subtest in a bubble. Each letter of followers is the ID of another voter.
func withLeader(t *testing.T, name, followers string, test func(*testLeader)) {
	t.Run(name, func(t *testing.T) {
		simtime.Test(t, func(t *testing.T) {
			l := newTestLeader(t)
			l.raft = l.openRaft("a")
			l.ok(l.raft.Bootstrap([]consensus.Server{{ID: "a", Addr: l.addr("a")}}))
			time.Sleep(10 * time.Second) // for the election

			for _, id := range strings.Split(followers, "") {
				l.openRaft(id)
				l.ok(l.raft.AddVoter(t.Context(), id, l.addr(id)))
			}
			test(l)
		})
	})
}

func newTestLeader(t *testing.T) *testLeader {
	l := &testLeader{t: t, network: simnet.New(simnet.Options{}), gossip: new(fakeGossip)}
	t.Cleanup(func() {
		l.network.Close()
		time.Sleep(time.Minute) // for dials and retries to end
	})

	client, err := peers.New(l.host("a").Dial, l.host("a").Dial, "a", func() []string { return nil })
	l.ok(err)
	t.Cleanup(client.Close)

	l.Server = &Server{
		cfg: Config{NodeID: "a"}, agent: fakeAgent{}, members: l.gossip, peers: client, log: hclog.NewNullLogger(),
		removing: make(chan struct{}, 1),
	}
	l.voterPoll.Store(new(voterPoll))
	clock := newClusterClock(l.load().Snapshot(), time.Now())
	l.term.Store(&term{
		s: l.Server, log: l.log, clock: clock, levels: newFeatureLevels(),
		fencing:  liveness.NewSingletonLeases(time.Now()),
		upgrades: upgradeleader.New(upgradeleader.Config{Now: clock.Now}),
	})
	return l
}

func (l *testLeader) ok(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// load replaces the state with one of the epoch "ours".
func (l *testLeader) load(changes ...st.Change) *st.Cluster {
	c := st.New(l.t, func(c *st.Cluster) { c.Epoch = "ours" }, st.All(changes...))
	l.store = c.Store()
	return c
}

func (l *testLeader) host(id string) *simnet.Host {
	return l.network.Host(fmt.Sprint("10.0.0.", id[0]))
}

func (l *testLeader) addr(id string) string { return l.host(id).IP() + ":4647" }

func (l *testLeader) listen(id string) net.Listener {
	ln, err := l.host(id).Listen(l.t.Context(), l.addr(id))
	l.ok(err)
	return ln
}

func (l *testLeader) openRaft(id string) *consensus.Consensus {
	cfg := consensus.DefaultConfig()
	cfg.NodeID, cfg.Dir = id, l.t.TempDir()
	cfg.Transport, cfg.FSM = simulatedTransport{l.listen(id), l.host(id)}, recordingFSM{&fsm{store: l.store}, l}

	c, err := consensus.Open(cfg)
	l.ok(err)
	l.t.Cleanup(func() { _ = c.Close() })
	return c
}

// respond makes an agent answer every request with the same body.
func (l *testLeader) respond(id string, body any) {
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(body)
	})}
	go server.Serve(l.listen(id)) // ends with Close
	l.t.Cleanup(func() { _ = server.Close() })
}

// announce makes gossip list only server x, with the history of the leader, and returns its tags.
func (l *testLeader) announce() *gossip.Tags {
	l.gossip.servers = []gossip.Member{{Tags: gossip.Tags{
		ID: "x", PeerAddr: l.addr("x"), ClusterID: "test", Epoch: "ours", Level: state.MaxLevel, Bootstrapped: true,
	}}}
	return &l.gossip.servers[0].Tags
}

// wantServers checks the Raft configuration, in which voters are upper case.
func (l *testLeader) wantServers(when, want string) {
	l.t.Helper()
	var got string
	for _, p := range l.raft.Peers() {
		if p.Voter {
			p.ID = strings.ToUpper(p.ID)
		}
		got += p.ID
	}

	if got != want {
		l.t.Fatalf("%s: the servers are %s, want %s", when, got, want)
	}
}

func (l *testLeader) refused(err error, text string) {
	l.t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		l.t.Errorf("got the error %v, want one with %q", err, text)
	}
}

package edge

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"os"
	"os/signal"
	"reflect"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/network/daemon"
	"github.com/drover-io/drover/regions"
	"github.com/drover-io/drover/regions/gateway"
	"github.com/drover-io/drover/state"
)

// Command is the subcommand that makes the agent's binary call Main.
const Command = "edge"

// processName is the name that process listings show.
const processName = "drover-" + Command

const (
	socketCheckInterval = 500 * time.Millisecond // how often the edge checks its socket file
	// An edge that has not been activated waits reconnectTimeout for its agent to reconnect. It waits
	// firstConnectTimeout for the first connection, which can take long on an overloaded machine.
	reconnectTimeout, firstConnectTimeout = 2 * time.Second, time.Minute
	// An edge that was replaced serves its open connections, such as WebSockets, for up to replacedDrainTimeout. An
	// edge that is stopped serves them for up to stopDrainTimeout.
	replacedDrainTimeout, stopDrainTimeout = time.Hour, 3 * time.Second
)

// childStatus is the message that the edge sends to its agent after each update and when its status changes. Agents and
// edges of different versions exchange it as JSON, so the field names must not change.
type childStatus struct {
	Trouble string         `json:",omitempty"` // why names outside the cluster do not resolve
	Web     string         `json:",omitempty"` // why some ingress requests are not served
	Doors   []string       `json:",omitempty"` // the sockets that the edge has open
	Heard   int            `json:",omitempty"` // the sequence number of the last update
	Counts  []proxy.Count  `json:",omitempty"` // nil unless the agent requested them
	Traffic *trafficReport `json:",omitempty"` // likewise

	Waiting []state.ServiceKey `json:",omitempty"` // the services for which requests are held

	AccessLog string            `json:",omitempty"` // why the access log cannot be written
	Limits    map[string]string `json:",omitempty"` // the limits that have recently refused traffic, by resource

	Gateway   string            `json:",omitempty"` // why the edge has no usable gateway certificate
	Failovers map[string]string `json:",omitempty"` // why tunnels fail, by region

	Panics   map[string]uint64 `json:",omitempty"` // recovered since the edge started, by handler
	Rejected map[string]uint64 `json:",omitempty"` // connections rejected by a limit since then, by listener
}

// Main runs the edge process and returns its exit code. args are the arguments after Command: the path of the machine's
// resolv.conf, and the address of the DNS server.
func Main(args []string) int {
	inherited, err := daemon.Inherit(Command)
	if errors.Is(err, daemon.ErrNoAgent) || len(args) != 2 {
		fmt.Fprintln(os.Stderr, "drover edge serves DNS and ingress traffic;", daemon.ErrNoAgent)
		return 1
	}

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	if err == nil {
		err = runChild(ctx, inherited, args[0], args[1])
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, time.Now().UTC().Format(time.RFC3339), err)
		return 1
	}
	return 0
}

// child is the state of the edge process.
type child struct {
	server    *server
	proxy     *proxy.Proxy
	gateway   *gateway.Gateway
	listeners *listenerSet
	panics    *panics.Recorder

	mu        sync.Mutex
	agents    map[*net.UnixConn]bool // true once the agent has sent an update
	agentSeen bool                   // an agent has connected
	certs     []proxy.Pair
	identity  *regions.Credentials
	table     *state.NetTable
	status    childStatus
}

func runChild(ctx context.Context, inherited *daemon.Child, resolvConf, addr string) error {
	agents := inherited.Agents
	dnsAddr, err := netip.ParseAddr(addr)
	if err != nil {
		return err
	}
	c := &child{agents: map[*net.UnixConn]bool{}, panics: panics.NewRecorder(slog.Error, "dns", "edge")}
	if c.proxy, err = proxy.New(os.NewFile(daemon.ExtraFD, "access log")); err != nil {
		return err
	}
	c.gateway = gateway.New(c.panics)
	c.gateway.Proxy = c.proxy
	c.proxy.SetTunnels(c.gateway.Dial)
	c.server = &server{self: dnsAddr, upstream: newUpstream(resolvConf, "53", dnsAddr, c.reportUpstreamProblem),
		panics: c.panics}
	defer c.server.upstream.close()
	c.server.upstream.panics = c.panics
	c.server.snapshot.Store(&snapshot{})
	c.server.upstream.checkConfig()
	g, ctx := errgroup.WithContext(ctx)
	c.listeners = newListenerSet(ctx, g, c.server, c.proxy)
	c.listeners.gateway = c.gateway
	g.Go(func() error { return c.closeTunnels(ctx) })
	g.Go(func() error { return c.watchSocketFile(ctx, inherited.Socket, inherited.AgentPID) })
	g.Go(func() error { return c.reportWaiting(ctx) })
	g.Go(func() error { return c.reportConditions(ctx) })
	g.Go(func() error {
		<-ctx.Done()
		c.mu.Lock()
		defer c.mu.Unlock()
		for conn := range c.agents {
			_ = conn.Close()
		}
		return agents.Close()
	})
	g.Go(func() error {
		for {
			conn, err := agents.AcceptUnix()
			if err != nil {
				return ignoreClosed(err)
			}
			g.Go(func() error {
				c.serveAgent(conn)
				return nil
			})
		}
	})
	if err := g.Wait(); !errors.Is(err, daemon.ErrReplaced) && !errors.Is(err, daemon.ErrDirRemoved) {
		return err
	}
	return nil
}

func ignoreClosed(err error) error {
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// socketFile is implemented by daemon.SocketFile.
type socketFile interface {
	Active() bool
	InactiveReason() error
}

// watchSocketFile returns an error, which stops the process, when this edge has been replaced or removed or is not
// activated in time.
func (c *child) watchSocketFile(ctx context.Context, socket socketFile, agentPID int) error {
	t := time.NewTicker(socketCheckInterval)
	defer t.Stop()
	wasActive, since := false, time.Now()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-t.C:
		}
		orphaned := os.Getppid() != agentPID // read first, because the agent may activate the edge and then die
		active := socket.Active()
		if orphaned && !active && !wasActive {
			return socket.InactiveReason()
		}
		c.mu.Lock()
		if active || len(c.agents) > 0 && !wasActive {
			since = time.Now()
		}
		limit := firstConnectTimeout
		if c.agentSeen {
			limit = reconnectTimeout
		}
		c.mu.Unlock()
		if !active && (wasActive || time.Since(since) > limit) {
			return socket.InactiveReason()
		}
		wasActive = wasActive || active
	}
}

// serveAgent applies an agent's updates until it disconnects. It first sends the agent its sockets, which the agent
// keeps for the next edge.
func (c *child) serveAgent(conn *net.UnixConn) {
	defer conn.Close()
	defer c.panics.Recover("edge")
	if err := sendFiles(conn, c.listeners.files()); err != nil {
		return
	}
	c.mu.Lock()
	c.agents[conn], c.agentSeen = false, true
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.agents, conn)
	}()
	var v View
	reader := &fdReader{UnixConn: conn}
	for decoder := json.NewDecoder(reader); ; {
		var u update
		if err := decoder.Decode(&u); err != nil {
			return
		}
		v = v.apply(u)
		c.applyView(v)
		if err := c.listeners.update(reader.takeFiles(u.Files), u.Doors); err != nil {
			fmt.Fprintln(os.Stderr, time.Now().UTC().Format(time.RFC3339), err)
		}
		c.acknowledge(conn, &u)
	}
}

// acknowledge responds to an update that has been applied.
func (c *child) acknowledge(conn *net.UnixConn, u *update) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.agents[conn] = true
	c.status.Doors, c.status.Heard = c.listeners.addrs(), u.Number
	c.status.Gateway, c.status.Failovers = c.certificateProblem(), c.gateway.Problems()
	c.status.Panics = c.proxy.Panics()
	maps.Copy(c.status.Panics, c.panics.Counts())
	c.status.Rejected = map[string]uint64{"ingress": c.proxy.RejectedConns(), "dns": c.server.rejected.Load()}
	if u.Count {
		c.status.Counts = c.proxy.Counts()
	}
	c.proxy.Refuse(u.Refusals)
	if u.Traffic {
		c.proxy.Pause(u.Pause)
		c.status.Traffic = &trafficReport{c.proxy.Traffic()}
	}
	c.sendStatus(conn)
	c.status.Counts, c.status.Traffic = nil, nil
}

// applyView makes the DNS server and the proxy use a new View. If the View has no table, the previous table stays in
// effect.
func (c *child) applyView(v View) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var errs []error
	if v.Credentials != nil && v.Credentials != c.identity {
		c.identity = v.Credentials
		if err := c.gateway.SetCredentials(v.Credentials); err != nil {
			slog.Error("cannot use the gateway certificate", "error", err)
		}
	}
	if v.Table != nil {
		c.table = v.Table
		c.gateway.Set(v.Table)
		errs = append(errs, c.panics.Do("edge", func() error { return c.proxy.Set(v.Table) }))
	}
	v.Table = c.table
	c.server.snapshot.Store(v.snapshot(c.server.snapshot.Load()))
	c.proxy.Trust(v.Trust)
	c.proxy.SetPods(v.Pods)
	c.proxy.SetMaxConnsPerClient(v.MaxConnsPerClient)
	c.proxy.SetOrdered(v.Ordered)
	if !reflect.DeepEqual(c.certs, v.Certs) {
		c.certs = v.Certs
		errs = append(errs, c.proxy.SetCerts(v.Certs))
	}
	c.status.Web = ""
	if err := errors.Join(errs...); err != nil {
		c.status.Web = err.Error()
	}
}

// reportUpstreamProblem sends the state of the upstream resolvers to all agents.
func (c *child) reportUpstreamProblem(problem string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.status.Trouble = problem
	c.broadcastStatus()
}

// reportConditions tells the agents about failing writes to the access log and about limits, until ctx is canceled.
func (c *child) reportConditions(ctx context.Context) error {
	const interval = 5 * time.Second
	for pause.For(ctx, interval) == nil {
		problem := ""
		if err := c.proxy.LogError(); err != nil {
			problem = err.Error()
		}
		limits := c.proxy.LimitsReached()
		maps.Copy(limits, c.server.upstream.refusals.Recent())
		maps.Copy(limits, c.gateway.LimitsReached())

		c.mu.Lock()
		if problem != c.status.AccessLog || !maps.Equal(limits, c.status.Limits) {
			c.status.AccessLog, c.status.Limits = problem, limits
			c.broadcastStatus()
		}
		c.mu.Unlock()
	}
	return nil
}

// broadcastStatus sends the current status to all agents. c.mu must be held.
func (c *child) broadcastStatus() {
	for conn, ready := range c.agents {
		if ready {
			c.sendStatus(conn)
		}
	}
}

// sendStatus sends the current status to an agent. c.mu must be held.
func (c *child) sendStatus(conn *net.UnixConn) {
	message, err := json.Marshal(c.status)
	if err == nil {
		message = append(message, '\n')
		// A starved process may not be scheduled between setting the deadline and writing, so try twice.
		for range 2 {
			_ = conn.SetWriteDeadline(time.Now().Add(time.Second)) // if this fails, so does Write
			var n int
			if n, err = conn.Write(message); !errors.Is(err, os.ErrDeadlineExceeded) {
				break
			}
			message = message[n:]
		}
	}
	if err != nil {
		_ = conn.Close() // the agent will reconnect
	}
}

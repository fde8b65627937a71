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
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/network/proxy"
	"github.com/drover-io/drover/state"
)

// Command is the word by which the agent's program is told to call Main.
const Command = "edge"

// processName is what lists of processes show.
const processName = "drover-edge"

// What the agent gives the process: files from descriptor 3 on.
const (
	controlFD = 3 + iota // listens for agents
	dirFD                // where its place is
	accessFD             // notes the requests from outside
)

const (
	lookEvery = 500 * time.Millisecond // at its place
	// unwanted is how long an edge that nobody has put in its place waits for its agent to return, and unmet how long
	// for the first connection, which takes a while on a starved machine.
	unwanted, unmet = 2 * time.Second, time.Minute
	// lingers is how long an edge that was replaced serves those who had begun, such as WebSockets, and endsWithin how
	// long one does that is to end.
	lingers, endsWithin = time.Hour, 3 * time.Second
)

// said is what an edge says to its agent after each change, and when something befalls it.
type said struct {
	Trouble string        `json:",omitempty"` // why names that are not the cluster's do not resolve
	Web     string        `json:",omitempty"` // why some requests from outside are not answered
	Doors   []string      `json:",omitempty"` // sockets that it has
	Heard   int           `json:",omitempty"` // the number of what it was told last
	Counts  []proxy.Count `json:",omitempty"` // nil where it was not asked

	Panics   map[string]uint64 `json:",omitempty"` // recovered since the edge started, by handler
	Rejected map[string]uint64 `json:",omitempty"` // connections over a limit since then, by listener
}

// Main is the process. args are the words after Command: the file that names the machine's resolvers, and the
// address at which it answers names. It returns the exit code.
func Main(args []string) int {
	control, err := net.FileListener(os.NewFile(controlFD, "control"))
	agents, ok := control.(*net.UnixListener)
	if err != nil || !ok || len(args) != 2 {
		fmt.Fprintln(os.Stderr,
			"drover edge answers names of services and requests from outside; the agent starts it by itself")
		return 1
	}
	// From /proc/self/exe, the process would be called "exe". Nobody is harmed if it is.
	_ = os.WriteFile("/proc/self/comm", []byte(processName), 0)
	// Works in the release, which is linked without libc; it has no program to start anyway.
	_, _, _ = syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_NO_NEW_PRIVS, 1, 0)
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	if err := runInside(ctx, agents, args[0], args[1]); err != nil {
		fmt.Fprintln(os.Stderr, time.Now().UTC().Format(time.RFC3339), err)
		return 1
	}
	return 0
}

// inside is an edge in its own process.
type inside struct {
	server  *server
	proxy   *proxy.Proxy
	serving *serving
	panics  *panics.Recorder

	mu     sync.Mutex
	agents map[*net.UnixConn]bool // whether they have told something
	met    bool                   // an agent has connected
	certs  []proxy.Pair
	table  *state.NetTable
	said   said
}

var (
	errReplaced = errors.New("another edge has taken over")
	errGone     = errors.New("the agent's directory has gone")
)

func runInside(ctx context.Context, agents *net.UnixListener, resolvConf, addr string) error {
	// Again, for the kernel to tell agents who it is that listens.
	if err := unix.Listen(controlFD, unix.SOMAXCONN); err != nil {
		return fmt.Errorf("listen for agents: %w", err)
	}
	at, err := findPlace(os.NewFile(dirFD, "directory"))
	if err != nil {
		return err
	}
	own, err := netip.ParseAddr(addr)
	if err != nil {
		return err
	}
	p := &inside{agents: map[*net.UnixConn]bool{}, panics: panics.NewRecorder(slog.Error, "dns", "edge")}
	if p.proxy, err = proxy.New(os.NewFile(accessFD, "access log")); err != nil {
		return err
	}
	p.server = &server{own: own, up: newUpstream(resolvConf, "53", own, p.note), panics: p.panics}
	p.server.known.Store(&known{})
	p.server.up.look()
	g, ctx := errgroup.WithContext(ctx)
	p.serving = newServing(ctx, g, p.server, p.proxy)
	g.Go(func() error { return p.watch(ctx, at) })
	g.Go(func() error {
		<-ctx.Done()
		p.mu.Lock()
		defer p.mu.Unlock()
		for conn := range p.agents {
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
				p.hear(conn)
				return nil
			})
		}
	})
	if err := g.Wait(); !errors.Is(err, errReplaced) && !errors.Is(err, errGone) {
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

// watch ends the process when it is the edge no more, or does not become it.
func (p *inside) watch(ctx context.Context, at place) error {
	t := time.NewTicker(lookEvery)
	defer t.Stop()
	was, since := false, time.Now()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-t.C:
		}
		held := at.held()
		p.mu.Lock()
		if held || len(p.agents) > 0 && !was {
			since = time.Now()
		}
		limit := unmet
		if p.met {
			limit = unwanted
		}
		p.mu.Unlock()
		if !held && (was || time.Since(since) > limit) {
			return at.lost()
		}
		was = was || held
	}
}

// hear takes what an agent tells until it goes. It gets the sockets first: it keeps them for the next edge.
func (p *inside) hear(conn *net.UnixConn) {
	defer conn.Close()
	defer p.panics.Recover("edge")
	if err := sendFiles(conn, p.serving.files()); err != nil {
		return
	}
	p.mu.Lock()
	p.agents[conn], p.met = false, true
	p.mu.Unlock()
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.agents, conn)
	}()
	var v View
	from := &mail{UnixConn: conn}
	for in := json.NewDecoder(from); ; {
		var c change
		if err := in.Decode(&c); err != nil {
			return
		}
		v = v.after(c)
		p.know(v)
		if err := p.serving.set(from.collect(c.Files), c.Doors); err != nil {
			fmt.Fprintln(os.Stderr, time.Now().UTC().Format(time.RFC3339), err)
		}
		p.acknowledge(conn, &c)
	}
}

// acknowledge responds to a change that has been applied.
func (p *inside) acknowledge(conn *net.UnixConn, c *change) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.agents[conn] = true
	p.said.Doors, p.said.Heard = p.serving.has(), c.Number
	p.said.Panics = p.proxy.Panics()
	maps.Copy(p.said.Panics, p.panics.Counts())
	p.said.Rejected = map[string]uint64{"ingress": p.proxy.RejectedConns(), "dns": p.server.rejected.Load()}
	if c.Count {
		p.said.Counts = p.proxy.Counts()
	}
	p.say(conn)
	p.said.Counts = nil
}

// know has names and requests answered from a newer View. One without a table leaves the one before in force.
func (p *inside) know(v View) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var errs []error
	if v.Table != nil {
		p.table = v.Table
		errs = append(errs, p.panics.Do("edge", func() error { return p.proxy.Set(v.Table) }))
	}
	v.Table = p.table
	p.server.known.Store(v.known())
	p.proxy.Trust(v.Trust)
	p.proxy.SetMaxConnsPerClient(v.MaxConnsPerClient)
	p.proxy.SetOrdered(v.Ordered)
	if !reflect.DeepEqual(p.certs, v.Certs) {
		p.certs = v.Certs
		errs = append(errs, p.proxy.SetCerts(v.Certs))
	}
	p.said.Web = ""
	if err := errors.Join(errs...); err != nil {
		p.said.Web = err.Error()
	}
}

// note takes trouble to every agent.
func (p *inside) note(trouble string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.said.Trouble = trouble
	for conn, listens := range p.agents {
		if listens {
			p.say(conn)
		}
	}
}

// say tells an agent how things are. p.mu is held.
func (p *inside) say(conn *net.UnixConn) {
	message, err := json.Marshal(p.said)
	if err == nil {
		message = append(message, '\n')
		// A starved process may not run between setting the deadline and writing, so it tries twice.
		for range 2 {
			_ = conn.SetWriteDeadline(time.Now().Add(time.Second)) // Write fails too
			var n int
			if n, err = conn.Write(message); !errors.Is(err, os.ErrDeadlineExceeded) {
				break
			}
			message = message[n:]
		}
	}
	if err != nil {
		_ = conn.Close() // the agent comes again
	}
}

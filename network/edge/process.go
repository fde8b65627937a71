package edge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/network/daemon"
	"github.com/drover-io/drover/network/hostports"
	"github.com/drover-io/drover/state"
)

// User is the UID and GID that an edge runs as. It is from a range that systemd's allocation of UIDs leaves unused.
const User = 0x70000053

const (
	statusInterval = 2 * time.Second
	// A failed edge is restarted almost immediately, and with exponential backoff if it keeps failing.
	minRestartDelay, maxRestartDelay = 50 * time.Millisecond, 10 * time.Second
)

// Config configures an edge process.
type Config struct {
	Exe        string         // the agent's binary, which the edge also runs
	Dir        string         // holds the control socket and the log; the edge exits if it is removed
	Addr       netip.AddrPort // the address of the DNS server
	Web        netip.Addr     // the address of the ingress; the zero value means all addresses
	Access     string         // the path of the access log; "" for none
	ResolvConf string         // the path of the machine's resolv.conf
	User       uint32         // the UID to run as; 0 for the agent's own
	NodeName   string         // for the commands that problems suggest
	Log        hclog.Logger
	Changed    func() // called when the result of Problem, WebProblem or Reservations changes; may be nil

	Reserved *hostports.Registry // shared with the node's allocations; nil for the result of NewRegistry
}

// Process is the agent's handle on the edge process, which outlives the agent. The next agent reconnects to the edge.
// If the edge runs a different binary, it hands its sockets over to a new edge without losing any query.
type Process struct {
	cfg      Config
	wakeup   chan struct{} // signals that an update is due; capacity 1
	warnings limit.Log
	reserved *hostports.Registry

	mu          sync.Mutex
	view        *View
	status      status
	wantTraffic bool               // Traffic is waiting for the next update
	pause       []state.ServiceKey // for the next update
	refusals    []proxy.Refusal    // likewise
	returned    []int              // see ClosePorts

	// The following fields are used only by Run.
	dir            *os.File
	sockets        socketSet // open as long as the agent runs, so that traffic queues while no edge is running
	listenFailures map[listenAddr]listenFailure
	observedAt     time.Time // when other programs' sockets were last read
	observeErr     error
	ownErr         error
}

// New returns a Process. It does not start the edge.
func New(cfg Config) *Process {
	if cfg.Reserved == nil {
		cfg.Reserved = NewRegistry(cfg.Dir, cfg.Web)
	}
	return &Process{cfg: cfg, wakeup: make(chan struct{}, 1), sockets: socketSet{},
		listenFailures: map[listenAddr]listenFailure{},
		reserved:       cfg.Reserved,
		status:         status{initialized: make(chan struct{}), changed: make(chan struct{})}}
}

// Tell updates the view that the edge serves from. The caller must not modify v afterwards.
func (p *Process) Tell(v View) {
	p.mu.Lock()
	p.view = &v
	p.mu.Unlock()
	p.wake()
}

// wake makes Run reconcile the sockets and send the edge an update.
func (p *Process) wake() {
	select {
	case p.wakeup <- struct{}{}:
	default:
	}
}

// Run keeps an edge running from the first call of Tell until ctx is canceled; see View.Unused for the exception. The
// edge keeps running after Run returns.
func (p *Process) Run(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-p.wakeup:
	}
	defer func() { _ = p.sockets.Close() }()
	p.standBy(ctx)
	if ctx.Err() != nil {
		return ctx.Err()
	}

	backoff := pause.Backoff{Initial: minRestartDelay, Max: maxRestartDelay}
	for {
		start := time.Now()
		err := p.supervise(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		p.recordFailure(err)
		if time.Since(start) > maxRestartDelay {
			backoff.Reset()
		}
		if err := p.waitForRestart(ctx, backoff.Next()); err != nil {
			return err
		}
	}
}

// waitForRestart waits before the edge is restarted. In the meantime it releases the ports that allocations need.
func (p *Process) waitForRestart(ctx context.Context, wait time.Duration) error {
	t := time.NewTimer(wait)
	defer t.Stop()
	for {
		p.syncSockets()
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-t.C:
			return nil
		case <-p.wakeup:
		}
	}
}

// supervise finds or starts an edge and sends it updates, until the edge exits or ctx is canceled.
func (p *Process) supervise(ctx context.Context) error {
	if err := p.openDir(); err != nil {
		return fmt.Errorf("open the directory of drover edge: %w", err)
	}
	defer p.dir.Close()
	ctl, err := p.findRunning(ctx)
	if err != nil {
		return err
	}
	if ctl != nil && !ctl.process.RunsBinary(p.cfg.Exe) {
		p.cfg.Log.Info("drover edge is running another version; replacing it", "process", ctl.pid)
		err = ctl.Close() // the old edge exits when the new one is activated
		ctl = nil
	}
	if ctl == nil && err == nil {
		p.killDisplaced(ctx)
		ctl, err = p.start(ctx)
	}
	if err != nil {
		return fmt.Errorf("start drover edge: %w", err)
	}
	defer ctl.Close()
	return p.streamUpdates(ctx, ctl)
}

// daemon describes the edge to package daemon.
func (p *Process) daemon() daemon.Config {
	return daemon.Config{Command: Command, Exe: p.cfg.Exe, Dir: p.cfg.Dir, User: p.cfg.User}
}

func (p *Process) openDir() (err error) {
	p.dir, err = p.daemon().OpenDir()
	return err
}

// findRunning connects to the active edge. It returns nil if none is running.
func (p *Process) findRunning(ctx context.Context) (*controlConn, error) {
	process, err := p.daemon().DialActive(p.dir)
	if process == nil {
		return nil, err
	}
	ctl, err := p.greet(ctx, process)
	if err == nil {
		ctl.adopted = true
	}
	return ctl, err
}

// greet starts to watch an edge, and adopts its sockets.
func (p *Process) greet(ctx context.Context, process *daemon.Conn) (*controlConn, error) {
	ctl := newControlConn(process)
	watched, stop := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() { p.runWatchdog(watched, ctl) })
	ctl.stopWatchdog = func() {
		stop()
		watching.Wait()
	}
	files, err := ctl.receiveSockets()
	if err != nil && ctx.Err() != nil { // the agent is stopping, and the edge may only be slow
		return nil, errors.Join(ctx.Err(), ctl.Close())
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("drover edge (process %d) does not respond: %w; its log is %s", ctl.pid,
			err,
			p.logFile()), ctl.kill())
	}
	for _, addr := range p.adoptSockets(files) {
		ctl.sockets[addr] = true
	}
	return ctl, nil
}

func (p *Process) currentView() View {
	p.mu.Lock()
	defer p.mu.Unlock()
	return *p.view
}

func (p *Process) logFile() string { return p.daemon().LogFile() }

// start starts an edge, and activates it once it has responded.
func (p *Process) start(ctx context.Context) (*controlConn, error) {
	p.syncSockets()
	if len(p.sockets) == 0 {
		return nil, p.listenFailures[p.cfg.dnsAddrs()[0]].err
	}
	pid, err := p.launch()
	if err != nil {
		return nil, err
	}
	process, err := p.daemon().DialNext(p.dir, pid)
	if err != nil {
		return nil, err
	}
	ctl, err := p.greet(ctx, process)
	if err != nil {
		return nil, err
	}
	if err = ctl.sendUpdate(p.viewToSend(), p.sockets, p.nextSeq(), true); err == nil {
		var s childStatus
		if s, err = ctl.readStatus(); err == nil {
			p.handleChildStatus(s)
		}
	}
	if err == nil {
		err = p.daemon().Activate()
	}
	if err != nil {
		return nil, errors.Join(err, ctl.kill())
	}
	return ctl, nil
}

// launch starts the process.
func (p *Process) launch() (pid int, err error) {
	access, err := p.openAccessLog()
	if err != nil {
		return 0, err
	}
	defer access.Close()

	if pid, err = p.daemon().Launch(p.dir, access, p.cfg.ResolvConf, p.cfg.Addr.Addr().String()); err != nil {
		return 0, err
	}
	p.cfg.Log.Info("started drover edge, which serves DNS and ingress traffic", "process", pid)
	return pid, nil
}

func (p *Process) openAccessLog() (*os.File, error) {
	return os.OpenFile(cmp.Or(p.cfg.Access, os.DevNull), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
}

// streamUpdates sends each new view to the edge and reads its responses, until ctx is canceled or the edge exits.
func (p *Process) streamUpdates(ctx context.Context, ctl *controlConn) error {
	g, ctx := errgroup.WithContext(ctx)
	defer context.AfterFunc(ctx, func() { _ = ctl.conn.Close() })()
	g.Go(func() error {
		for {
			s, err := ctl.readStatus()
			if errors.Is(err, daemon.ErrHung) {
				return fmt.Errorf("drover edge (process %d) hung and was replaced; its log is %s", ctl.pid,
					p.logFile())
			}
			if err != nil {
				return fmt.Errorf("drover edge (process %d) has exited: %w; its log is %s", ctl.pid, err, p.logFile())
			}
			p.handleChildStatus(s)
		}
	})
	g.Go(func() error {
		t := time.NewTicker(statusInterval)
		defer t.Stop()
		for wantCounts := true; ; {
			p.syncSockets()
			if err := ctl.sendUpdate(p.viewToSend(), p.sockets, p.nextSeq(), wantCounts); err != nil {
				return fmt.Errorf("send the service table to drover edge (process %d): %w", ctl.pid, err)
			}
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-p.wakeup:
				wantCounts = false
			case <-t.C:
				wantCounts = true
				p.daemon().RotateLog()
			}
		}
	})
	return g.Wait()
}

// Stop makes the edge exit, which leaves this node without DNS. It must not be called before Run has returned.
func (p *Process) Stop() error {
	if err := os.Remove(p.daemon().SocketFile()); err != nil && !os.IsNotExist(err) {
		return fmt.Errorf("stop drover edge: %w", err)
	}
	return nil
}

// Placed reports whether the control socket exists, which means that an edge was started and Stop has not been called
// since.
func (p *Process) Placed() bool {
	_, err := os.Lstat(p.daemon().SocketFile())
	return err == nil
}

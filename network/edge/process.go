package edge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/internal/limit"
)

// User is whom an edge runs as: one that nobody else is, from the numbers that systemd's list of them leaves free.
const User = 0x70000053

const (
	askEvery = 2 * time.Second
	// An edge that fails is started again at once, and when it fails again and again, more and more rarely.
	firstWait, maxWait = 50 * time.Millisecond, 10 * time.Second
	maxLog             = 1 << 20
)

// Config says how to run an edge.
type Config struct {
	Exe        string         // the agent's program, which is the edge's, too
	Dir        string         // for its socket and its log: the edge ends when this is removed
	Addr       netip.AddrPort // where it answers names
	Web        netip.Addr     // where it answers requests from outside; none for all addresses of the machine
	Access     string         // the file that notes these requests; "" for none
	ResolvConf string         // the file that names the machine's resolvers
	User       uint32         // whom it runs as; 0 for the same user
	Log        hclog.Logger
	Changed    func() // called when Problem or WebProblem says something else; may be nil
}

// Process is an edge as its agent sees it: a process that outlives the agent. The next agent finds it; one that is
// another program than the agent hands its sockets over to a new one, and no question is lost.
type Process struct {
	cfg      Config
	fresh    chan struct{} // capacity 1: there is something to tell
	warnings limit.Log

	mu     sync.Mutex
	view   *View
	status status

	// Run's own
	dir  *os.File
	kept doors // as long as the agent lives: who asks while there is no edge waits in them
	shut map[door]shut
}

// New describes an edge; nothing is started.
func New(cfg Config) *Process {
	return &Process{cfg: cfg, fresh: make(chan struct{}, 1), kept: doors{}, shut: map[door]shut{},
		status: status{decided: make(chan struct{}), moved: make(chan struct{})}}
}

// Tell has the edge answer from a newer view, which must not be changed afterwards.
func (p *Process) Tell(v View) {
	p.mu.Lock()
	p.view = &v
	p.mu.Unlock()
	p.wake()
}

// wake has Run look again at which doors are wanted, and tell the edge.
func (p *Process) wake() {
	select {
	case p.fresh <- struct{}{}:
	default:
	}
}

// Run keeps an edge running from the first Tell on, until ctx ends. The edge lives on.
func (p *Process) Run(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-p.fresh:
	}
	defer func() { _ = p.kept.Close() }()
	for wait := firstWait; ; wait = min(2*wait, maxWait) {
		began := time.Now()
		err := p.attend(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		p.fail(err)
		if time.Since(began) > maxWait {
			wait = firstWait
		}
		if err := p.rest(ctx, wait); err != nil {
			return err
		}
	}
}

// rest waits before an edge is started again. Ports that others need are free meanwhile.
func (p *Process) rest(ctx context.Context, wait time.Duration) error {
	t := time.NewTimer(wait)
	defer t.Stop()
	for {
		p.openDoors()
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-t.C:
			return nil
		case <-p.fresh:
		}
	}
}

// attend finds or starts an edge and tells it what it has to know, until one of them ends.
func (p *Process) attend(ctx context.Context) error {
	if err := p.openDir(); err != nil {
		return fmt.Errorf("open the directory of drover edge: %w", err)
	}
	defer p.dir.Close()
	l, err := p.find(ctx)
	if err != nil {
		return err
	}
	if l != nil && !l.runs(p.cfg.Exe) {
		p.cfg.Log.Info("another version answers names: replacing it", "process", l.pid)
		err, l = l.Close(), nil // it ends when the new one has its place
	}
	if l == nil && err == nil {
		l, err = p.start(ctx)
	}
	if err != nil {
		return fmt.Errorf("start drover edge: %w", err)
	}
	defer l.Close()
	return p.tell(ctx, l)
}

// openDir makes the directory. The edge's user looks for its place in there; nobody else gets through the directory
// above.
func (p *Process) openDir() error {
	err := errors.Join(os.MkdirAll(p.cfg.Dir, 0o711), os.Chmod(p.cfg.Dir, 0o711))
	if err == nil {
		p.dir, err = os.Open(p.cfg.Dir)
	}
	return err
}

// find connects to the edge that runs; nil when there is none.
func (p *Process) find(ctx context.Context) (*link, error) {
	l, err := p.connect(ctx, placeName, 0)
	if errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ENOENT) {
		return nil, nil
	}
	if err == nil {
		l.ran = true
	}
	return l, err
}

// connect connects to an edge and takes its sockets. pid is 0 for whoever listens.
func (p *Process) connect(ctx context.Context, name string, pid int) (*link, error) {
	l, err := dial(within(p.dir, name), pid)
	if err != nil {
		return nil, err
	}
	watched, stop := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() { p.watch(watched, l) })
	l.unwatch = func() {
		stop()
		watching.Wait()
	}
	files, err := l.greet()
	if err != nil && ctx.Err() != nil { // the agent stops, and the edge may only be slow
		return nil, errors.Join(ctx.Err(), l.Close())
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("drover edge (process %d) does not answer: %w; its log is %s", l.pid, err,
			p.logFile()), l.kill())
	}
	for _, d := range p.adopt(files) {
		l.has[d] = true
	}
	return l, nil
}

func (p *Process) current() View {
	p.mu.Lock()
	defer p.mu.Unlock()
	return *p.view
}

func (p *Process) logFile() string { return filepath.Join(p.cfg.Dir, "edge.log") }

// start starts an edge, and puts it in its place once it answers.
func (p *Process) start(ctx context.Context) (*link, error) {
	p.openDoors()
	if len(p.kept) == 0 {
		return nil, p.shut[p.cfg.names()[0]].err
	}
	pid, err := p.launch()
	if err != nil {
		return nil, err
	}
	l, err := p.connect(ctx, nextName, pid)
	if err != nil {
		return nil, err
	}
	if err = l.tell(p.current(), p.kept, p.next(), true); err == nil {
		var s said
		if s, err = l.hear(); err == nil {
			p.heard(s)
		}
	}
	if err == nil {
		err = takePlace(p.dir)
	}
	if err != nil {
		return nil, errors.Join(err, l.kill())
	}
	return l, nil
}

// launch starts the process.
func (p *Process) launch() (pid int, err error) {
	agents, err := listenNext(p.dir)
	if err != nil {
		return 0, err
	}
	defer agents.Close()
	control, err := duplicate(agents)
	if err != nil {
		return 0, err
	}
	defer control.Close()
	log, err := p.openLog()
	if err != nil {
		return 0, err
	}
	defer log.Close()
	access, err := os.OpenFile(cmp.Or(p.cfg.Access, os.DevNull), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return 0, err
	}
	defer access.Close()
	cmd := exec.Command(p.cfg.Exe, Command, p.cfg.ResolvConf, p.cfg.Addr.Addr().String())
	cmd.Args[0] = "drover"
	cmd.Dir = "/"
	cmd.Env = []string{}
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.ExtraFiles = []*os.File{control, p.dir, access}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if p.cfg.User != 0 {
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: p.cfg.User, Gid: p.cfg.User}
	}
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	p.cfg.Log.Info("started drover edge, which answers names and requests", "process", cmd.Process.Pid)
	var reaped sync.WaitGroup // which nobody waits on: it ends with the edge or the agent
	reaped.Go(func() { _ = cmd.Wait() })
	return cmd.Process.Pid, nil
}

// openLog starts the log anew when it has grown.
func (p *Process) openLog() (*os.File, error) {
	flags := os.O_CREATE | os.O_APPEND | os.O_WRONLY
	if fi, err := os.Stat(p.logFile()); err == nil && fi.Size() > maxLog {
		flags |= os.O_TRUNC
	}
	return os.OpenFile(p.logFile(), flags, 0o600)
}

// tell tells an edge of every new view until ctx or the edge ends.
func (p *Process) tell(ctx context.Context, l *link) error {
	g, ctx := errgroup.WithContext(ctx)
	defer context.AfterFunc(ctx, func() { _ = l.conn.Close() })()
	g.Go(func() error {
		for {
			s, err := l.hear()
			if errors.Is(err, errHung) {
				return fmt.Errorf("drover edge (process %d) hung and was replaced; its log is %s", l.pid, p.logFile())
			}
			if err != nil {
				return fmt.Errorf("drover edge (process %d) has ended: %w; its log is %s", l.pid, err, p.logFile())
			}
			p.heard(s)
		}
	})
	g.Go(func() error {
		t := time.NewTicker(askEvery)
		defer t.Stop()
		for count := true; ; {
			p.openDoors()
			if err := l.tell(p.current(), p.kept, p.next(), count); err != nil {
				return fmt.Errorf("tell drover edge (process %d) which services there are: %w", l.pid, err)
			}
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-p.fresh:
				count = false
			case <-t.C:
				count = true
			}
		}
	})
	return g.Wait()
}

// Stop ends the edge once Run has ended: nothing answers names on this node then.
func (p *Process) Stop() error {
	if err := os.Remove(filepath.Join(p.cfg.Dir, placeName)); err != nil && !os.IsNotExist(err) {
		return fmt.Errorf("end drover edge: %w", err)
	}
	return nil
}

// Placed reports whether there is an edge, or was one that nobody has stopped.
func (p *Process) Placed() bool {
	_, err := os.Lstat(filepath.Join(p.cfg.Dir, placeName))
	return err == nil
}

package containerd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
	"uuid"

	_ "github.com/containerd/containerd/api/events" // registers the types of the daemon's events
	introspection "github.com/containerd/containerd/api/services/introspection/v1"
	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/containerd/v2/pkg/dialer"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/log"
	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/runtime"
)

const (
	dialTimeout   = 3 * time.Second
	reviveTimeout = 10 * time.Second // other callers are blocked meanwhile; a slower start is retried
	embeddedName  = "embedded"       // stored in the choice file
)

// session is a client of the daemon, together with the daemon's properties.
type session struct {
	*client.Client
	id          string // random
	address     string
	snapshotter string
	root        string // the snapshotter's directory of unpacked images
	version     string
	embedded    bool
	nodeID      string
	noSync      bool // see Config.NoSync
}

// importPrefix starts the names of this session's imports, which sweepImports leaves alone.
func (s *session) importPrefix() string { return importRefPrefix + s.nodeID + "-" + s.id + "-" }

// withImportLease adds a lease to ctx unless it has one. If the agent dies before the release, sweepImports deletes it.
func (s *session) withImportLease(ctx context.Context) (context.Context, func(context.Context) error, error) {
	id := s.importPrefix() + uuid.New().String()
	return s.WithLease(ctx, leases.WithID(id), leases.WithExpiration(leaseTTL))
}

// connection finds the daemon and holds one client for it. gRPC reconnects automatically, so connection only selects
// the daemon once, and restarts the built-in daemon if it has died.
type connection struct {
	cfg    Config
	log    hclog.Logger
	mu     sync.Mutex
	cur    *session
	daemon *Daemon
	closed bool
}

func (c *connection) init(cfg Config, logger hclog.Logger) { c.cfg, c.log = cfg, logger }

func (c *connection) close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	if c.cur == nil {
		return nil
	}
	cur := c.cur
	c.cur = nil
	return cur.Close()
}

// session returns the connection to the daemon and the context for calls to it. The daemon can still become unavailable
// between two calls.
func (d *Driver) session(ctx context.Context) (*session, context.Context, error) {
	_ = d.followBinary() // Maintain reports a failure, and most requests do not need the binary
	s, err := d.conn.get(ctx)
	// By default the client logs to stderr what it also returns as errors.
	ctx = log.WithLogger(ctx, d.discardLog)
	return s, namespaces.WithNamespace(ctx, d.cfg.Namespace), err
}

// current returns the session without connecting or starting a daemon. It is nil before the first connection.
func (c *connection) current() *session {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cur
}

func (c *connection) get(ctx context.Context) (*session, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed { // a late call must not start a daemon that has been stopped
		return nil, fmt.Errorf("the containerd driver is closed: %w", runtime.ErrUnavailable)
	}
	if c.cur != nil {
		return c.cur, c.revive(ctx)
	}
	address, embedded, err := c.choose(ctx)
	if err != nil {
		return nil, err
	}
	s, err := connect(ctx, address)
	if err != nil {
		return nil, err
	}
	s.embedded, s.nodeID, s.noSync = embedded, c.cfg.NodeID, c.cfg.NoSync
	c.saveChoice(address, embedded)
	c.cur = s
	c.log.Info("connected to containerd", "address", address, "version", s.version, "embedded", embedded, "snapshotter",
		s.snapshotter)
	return s, nil
}

// revive restarts the built-in daemon if it has died, and makes gRPC reconnect immediately instead of after its
// backoff.
func (c *connection) revive(ctx context.Context) error {
	if c.daemon == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, reviveTimeout)
	defer cancel()
	waited, err := c.daemon.Ensure(ctx)
	if err != nil || !waited {
		return unavailable(err)
	}
	conn, ok := c.cur.Conn().(*grpc.ClientConn)
	if !ok {
		return nil
	}
	conn.ResetConnectBackoff()
	for {
		conn.Connect()
		st := conn.GetState()
		if st == connectivity.Ready {
			return nil
		}
		if !conn.WaitForStateChange(ctx, st) {
			return unavailable(ctx.Err())
		}
	}
}

// choose returns the address of the daemon to use. If that is the built-in daemon, choose starts it.
func (c *connection) choose(ctx context.Context) (address string, embedded bool, err error) {
	if c.cfg.Address != "" {
		return c.cfg.Address, false, nil
	}

	choice := c.savedChoice()
	if choice == "" && c.daemon == nil {
		choice = firstChoice(ctx, c.cfg, HostAddress)
	}
	if choice != "" && choice != embeddedName {
		if !isListening(choice) {
			return "", false, fmt.Errorf("connect to the host's containerd at %s, which has this node's images; start "+
				"it, or see `drover agent move-containerd --help`: %w", choice, runtime.ErrUnavailable)
		}
		return choice, false, nil
	}

	if c.cfg.SelfExe == "" || c.cfg.DataDir == "" {
		return "", false, fmt.Errorf("find containerd: no address is configured, and the built-in one is disabled: %w",
			runtime.ErrUnavailable)
	}
	if c.daemon == nil {
		c.daemon = NewDaemon(DaemonConfig{Exe: c.cfg.SelfExe, Dir: c.cfg.dir(), NoSync: c.cfg.NoSync, Logger: c.log})
	}
	if _, err := c.daemon.Ensure(ctx); err != nil {
		return "", false, unavailable(err)
	}
	return c.daemon.Address(), true, nil
}

func (c *connection) choiceFile() string { return filepath.Join(c.cfg.dir(), "daemon") }

func (c *connection) savedChoice() string {
	if c.cfg.DataDir == "" {
		return ""
	}
	b, err := os.ReadFile(c.choiceFile())
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

func (c *connection) saveChoice(address string, embedded bool) {
	if c.cfg.Address != "" || c.cfg.DataDir == "" {
		return
	}
	if embedded {
		address = embeddedName
	}
	err := os.MkdirAll(c.cfg.dir(), 0o700)
	if err == nil {
		err = writeFile(c.choiceFile(), address+"\n")
	}
	if err != nil {
		c.log.Warn("cannot record which containerd this node uses", "error", err)
	}
}

// isListening reports whether the socket accepts connections. The file alone may be left over from a dead daemon.
func isListening(socket string) bool {
	conn, err := net.DialTimeout("unix", socket, time.Second)
	if err != nil {
		return false
	}
	return conn.Close() == nil
}

func connect(ctx context.Context, address string) (*session, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	cl, err := newClient(address)
	if err != nil {
		return nil, err
	}
	v, err := cl.Version(ctx)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("connect to containerd at %s: %w: %w", address, runtime.ErrUnavailable, err),
			cl.Close())
	}
	s := &session{Client: cl, id: uuid.New().String(), address: address, version: cleanVersion(v.Version)}
	if s.snapshotter, s.root, err = chooseSnapshotter(ctx, cl.IntrospectionService()); err != nil {
		return nil, errors.Join(err, cl.Close())
	}
	return s, nil
}

// newClient returns a client that reconnects quickly after the daemon restarts.
func newClient(address string) (*client.Client, error) { return dialClient(address, dialTimeout) }

// dialClient is newClient with a timeout for each connection attempt.
func dialClient(address string, timeout time.Duration) (*client.Client, error) {
	cl, err := client.New(address, client.WithTimeout(timeout), client.WithDialOpts([]grpc.DialOption{
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(dialer.ContextDialer),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.5, Jitter: 0.2,
				MaxDelay: time.Second},
			MinConnectTimeout: timeout,
		}),
	}))
	if err != nil {
		return nil, fmt.Errorf("create client for containerd at %s: %w", address, err)
	}
	return cl, nil
}

// chooseSnapshotter returns the name and directory of the snapshotter to use: overlayfs if the daemon could load it,
// and otherwise native, as when the data directory is itself on an overlay.
func chooseSnapshotter(ctx context.Context, is interface {
	Plugins(ctx context.Context, filters ...string) (*introspection.PluginsResponse, error)
}) (name, root string, err error) {
	res, err := is.Plugins(ctx, "type==io.containerd.snapshotter.v1")
	if err != nil {
		return "", "", fmt.Errorf("list containerd's snapshotters: %w: %w", runtime.ErrUnavailable, err)
	}
	loaded, roots := map[string]bool{}, map[string]string{}
	for _, p := range res.Plugins {
		loaded[p.ID] = p.InitErr == nil
		roots[p.ID] = p.Exports["root"]
	}
	for _, name := range []string{"overlayfs", "native"} {
		if loaded[name] {
			return name, cmp.Or(roots[name], "/"), nil
		}
	}
	return "", "", errors.New("containerd has neither the overlayfs nor the native snapshotter")
}

func unavailable(err error) error {
	if err == nil || errors.Is(err, runtime.ErrUnavailable) {
		return err
	}
	return fmt.Errorf("%w: %w", runtime.ErrUnavailable, err)
}

// writeFile atomically replaces a small file. It leaves an equal file alone, because the disk may be full.
func writeFile(path, text string) error {
	if old, err := os.ReadFile(path); err == nil && string(old) == text {
		return nil
	}
	return atomicfile.Write(path, []byte(text), atomicfile.Options{})
}

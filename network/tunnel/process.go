package tunnel

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/drover-io/drover/network/daemon"
)

// User is the UID and GID that a tunnel runs as. It follows edge.User, and differs from it so that an edge cannot read
// the tunnel's memory.
const User = 0x70000054

// exitTimeout limits the wait for a killed tunnel to release the link and the port.
const exitTimeout = 30 * time.Second

// Config configures a tunnel.
type Config struct {
	Dir  string // holds the control socket and the log; the tunnel exits if it is removed
	Link string // the name of a link that AddLink has created; the tunnel exits if it is deleted
	Key  wgtypes.Key
	Port int // UDP
	Log  hclog.Logger
}

// Process is the agent's handle on the tunnel. Its methods match those of wgctrl.Client, and ignore the link's name. It
// is not safe for concurrent use. Once the tunnel has exited, they fail, and the caller opens a new Process.
type Process struct {
	cfg    Config
	daemon daemon.Config
	ctl    *control // nil until the tunnel runs
}

// Open adopts the tunnel that is running, if there is one, and replaces it if it runs another binary than the agent.
func Open(cfg Config) (*Process, error) {
	p := &Process{cfg: cfg, daemon: daemon.Config{Command: Command, Exe: "/proc/self/exe", Dir: cfg.Dir,
		User: daemon.UserIfMapped(User)}}
	if err := p.adopt(); err != nil {
		return nil, errors.Join(p.explain(err), p.Close())
	}
	return p, nil
}

func (p *Process) adopt() error {
	dir, err := os.Open(p.cfg.Dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer dir.Close()

	conn, err := p.daemon.DialActive(dir)
	if conn == nil {
		return err
	}
	p.ctl = newControl(conn)
	found, err := p.ctl.resume()
	if err != nil {
		p.cfg.Log.Warn("drover tunnel does not respond; replacing it", "process", conn.PID, "error", err)
		return p.stop()
	}

	if !conn.RunsBinary(p.daemon.Exe) {
		err := p.launch(found.Peers)
		if err == nil || p.ctl == nil {
			return err
		}
		p.cfg.Log.Error("cannot replace drover tunnel; its previous version keeps running", "error", err)
	}
	// Setting the port again would reopen the socket, and lose packets.
	if found.PrivateKey == p.cfg.Key && found.ListenPort == p.cfg.Port {
		return nil
	}
	return p.ctl.set(wgtypes.Config{PrivateKey: &p.cfg.Key, ListenPort: &p.cfg.Port})
}

// Started reports whether the tunnel was adopted or started.
func (p *Process) Started() bool { return p.ctl != nil }

// Start starts the tunnel, without peers.
func (p *Process) Start() error {
	if err := p.launch(nil); err != nil {
		return p.explain(err)
	}
	return nil
}

// launch starts a tunnel with the given peers. It stops the current one only when the new one has responded.
func (p *Process) launch(peers []wgtypes.Peer) error {
	dir, err := p.daemon.OpenDir()
	if err != nil {
		return err
	}
	defer dir.Close()
	device, err := openDevice()
	if err != nil {
		return err
	}
	defer device.Close()

	pid, err := p.daemon.Launch(dir, device, p.cfg.Link)
	if err != nil {
		return err
	}
	conn, err := p.daemon.DialNext(dir, pid)
	if err != nil {
		return err
	}

	next := newControl(conn)
	if err := p.takeOver(next, device, peers); err != nil {
		return errors.Join(err, conn.Kill(), conn.AwaitExit(exitTimeout), conn.Close())
	}
	p.ctl = next
	p.cfg.Log.Info("started drover tunnel, which encrypts in place of the kernel's WireGuard", "process", pid)
	return nil
}

// takeOver hands the link and the port to a new tunnel, which has inherited device.
func (p *Process) takeOver(next *control, device *os.File, peers []wgtypes.Peer) error {
	if err := next.awaitGreeting(); err != nil {
		return err
	}
	if err := p.stop(); err != nil {
		return err
	}
	if err := attach(device, p.cfg.Link); err != nil {
		return fmt.Errorf("attach to the link %s: %w", p.cfg.Link, err)
	}
	if err := errors.Join(next.returnGreeting(), p.daemon.Activate()); err != nil {
		return err
	}

	// The peers would use their old sessions for 15 seconds. Turning keepalives on starts a handshake at once.
	cfg := wgtypes.Config{PrivateKey: &p.cfg.Key, ListenPort: &p.cfg.Port}
	for _, peer := range peers {
		cfg.Peers = append(cfg.Peers,
			wgtypes.PeerConfig{PublicKey: peer.PublicKey, Endpoint: peer.Endpoint, AllowedIPs: peer.AllowedIPs,
				PersistentKeepaliveInterval: new(cmp.Or(peer.PersistentKeepaliveInterval, time.Minute))},
			wgtypes.PeerConfig{PublicKey: peer.PublicKey,
				PersistentKeepaliveInterval: new(peer.PersistentKeepaliveInterval)})
	}
	return next.set(cfg)
}

// stop kills the tunnel, if it runs, and waits until it has exited.
func (p *Process) stop() error {
	if p.ctl == nil {
		return nil
	}
	conn := p.ctl.conn
	p.ctl = nil
	return errors.Join(conn.Kill(), conn.AwaitExit(exitTimeout), conn.Close())
}

// Device returns the link's configuration. Until the tunnel is started, that is its key and port.
func (p *Process) Device(string) (*wgtypes.Device, error) {
	if p.ctl == nil {
		return &wgtypes.Device{PublicKey: p.cfg.Key.PublicKey(), ListenPort: p.cfg.Port}, nil
	}

	d, err := p.ctl.get()
	if err != nil {
		return nil, p.explain(err)
	}
	return d, nil
}

// ConfigureDevice changes the link's configuration. The tunnel must have been started.
func (p *Process) ConfigureDevice(_ string, cfg wgtypes.Config) error {
	if p.ctl == nil {
		return errors.New("drover tunnel has not been started")
	}
	if err := p.ctl.set(cfg); err != nil {
		return p.explain(err)
	}
	return nil
}

// explain tells where to learn more about an error. It omits the PID, so that the text stays the same across attempts.
func (p *Process) explain(err error) error {
	return fmt.Errorf("drover tunnel has failed: %w; its log is %s", err, p.daemon.LogFile())
}

// Close closes the connection and leaves the tunnel running.
func (p *Process) Close() error {
	if p.ctl == nil {
		return nil
	}
	return p.ctl.conn.Close()
}

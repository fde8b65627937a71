package tunnel

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/drover-io/drover/internal/proc"
	"github.com/drover-io/drover/network/daemon"
)

// After the greeting, the control socket carries the protocol of https://www.wireguard.com/xplatform/. Package wgctrl
// also implements that, but only for sockets in /var/run/wireguard, which network namespaces share.

// control is the agent's connection to a tunnel.
type control struct {
	conn   *daemon.Conn
	socket watchedSocket
	lines  *bufio.Reader
}

func newControl(conn *daemon.Conn) *control {
	socket := watchedSocket{conn}
	return &control{conn: conn, socket: socket, lines: bufio.NewReader(socket)}
}

func (c *control) awaitGreeting() error {
	_, err := c.lines.ReadByte()
	return err
}

func (c *control) returnGreeting() error {
	_, err := c.socket.Write([]byte{'\n'})
	return err
}

// resume greets a tunnel that already has its link, and returns its configuration.
func (c *control) resume() (*wgtypes.Device, error) {
	if err := errors.Join(c.awaitGreeting(), c.returnGreeting()); err != nil {
		return nil, err
	}
	return c.get()
}

func (c *control) get() (*wgtypes.Device, error) {
	d := &wgtypes.Device{}
	return d, c.request([]byte("get=1\n\n"), func(key, value string) error { return decode(d, key, value) })
}

func (c *control) set(cfg wgtypes.Config) error {
	err := c.request(encode(cfg), func(_, _ string) error { return nil })
	if errors.Is(err, syscall.EADDRINUSE) && cfg.ListenPort != nil {
		return fmt.Errorf("another program uses UDP port %d", *cfg.ListenPort)
	}
	return err
}

// request sends a request, and calls field for each line of the response. A failure closes the socket, because the
// tunnel does not read the rest of a request that it rejects.
func (c *control) request(text []byte, field func(key, value string) error) error {
	_, err := c.socket.Write(text)
	for err == nil {
		var line []byte
		if line, err = c.lines.ReadSlice('\n'); err != nil {
			break
		}

		switch key, value, _ := strings.Cut(strings.TrimSuffix(string(line), "\n"), "="); {
		case key == "":
			return nil
		case key != "errno":
			err = field(key, value)
		case value != "0":
			number, _ := strconv.Atoi(strings.TrimPrefix(value, "-")) // it has failed in any case
			err = syscall.Errno(number)
		}
	}

	_ = c.conn.Socket.Close() // it buffers nothing
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET) {
		return errors.New("it has exited")
	}
	return err
}

// encode returns a request that sets the fields of cfg that the pod network uses.
func encode(cfg wgtypes.Config) []byte {
	b := bytes.NewBufferString("set=1\n")
	line := func(wanted bool, format string, args ...any) {
		if wanted {
			fmt.Fprintf(b, format+"\n", args...)
		}
	}

	if cfg.PrivateKey != nil {
		line(true, "private_key=%x", cfg.PrivateKey[:])
	}
	if cfg.ListenPort != nil {
		line(true, "listen_port=%d", *cfg.ListenPort)
	}
	line(cfg.ReplacePeers, "replace_peers=true")

	for _, p := range cfg.Peers {
		line(true, "public_key=%x", p.PublicKey[:])
		line(p.Remove, "remove=true")
		line(p.Endpoint != nil, "endpoint=%s", p.Endpoint)
		if p.PersistentKeepaliveInterval != nil {
			line(true, "persistent_keepalive_interval=%d", *p.PersistentKeepaliveInterval/time.Second)
		}
		line(p.ReplaceAllowedIPs, "replace_allowed_ips=true")
		for _, subnet := range p.AllowedIPs {
			line(true, "allowed_ip=%s", &subnet)
		}
	}
	return append(b.Bytes(), '\n')
}

// decode adds a line of a response to d. It ignores the fields that the pod network does not use.
func decode(d *wgtypes.Device, key, value string) (err error) {
	switch key {
	case "private_key":
		d.PrivateKey, err = decodeKey(value)
		d.PublicKey = d.PrivateKey.PublicKey()
	case "listen_port":
		d.ListenPort, err = strconv.Atoi(value)
	case "public_key":
		var p wgtypes.Peer
		p.PublicKey, err = decodeKey(value)
		d.Peers = append(d.Peers, p)
	default:
		if len(d.Peers) > 0 {
			err = decodePeer(&d.Peers[len(d.Peers)-1], key, value)
		}
	}
	return err
}

func decodePeer(p *wgtypes.Peer, key, value string) error {
	switch key {
	case "endpoint":
		addr, err := netip.ParseAddrPort(value)
		p.Endpoint = net.UDPAddrFromAddrPort(addr)
		return err
	case "persistent_keepalive_interval":
		seconds, err := strconv.Atoi(value)
		p.PersistentKeepaliveInterval = time.Duration(seconds) * time.Second
		return err
	case "allowed_ip":
		_, subnet, err := net.ParseCIDR(value)
		if err == nil {
			p.AllowedIPs = append(p.AllowedIPs, *subnet)
		}
		return err
	}
	return nil
}

func decodeKey(text string) (wgtypes.Key, error) {
	b, err := hex.DecodeString(text)
	if err != nil {
		return wgtypes.Key{}, err
	}
	return wgtypes.NewKey(b)
}

// watchedSocket waits for a tunnel that is slow, and kills one that hangs.
type watchedSocket struct{ conn *daemon.Conn }

// Read implements io.Reader.
func (s watchedSocket) Read(b []byte) (n int, err error) {
	err = s.watch(func() (err error) {
		n, err = s.conn.Socket.Read(b)
		return err
	})
	return n, err
}

// Write implements io.Writer.
func (s watchedSocket) Write(b []byte) (n int, err error) {
	err = s.watch(func() error {
		written, err := s.conn.Socket.Write(b[n:])
		n += written
		return err
	})
	return n, err
}

// watch repeats an operation for as long as it times out and the tunnel has not hung.
func (s watchedSocket) watch(operation func() error) error {
	var stall daemon.Stall
	for !stall.Hung() {
		_ = s.conn.Socket.SetDeadline(time.Now().Add(daemon.WatchdogTick)) // if this fails, so does the operation
		if err := operation(); !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
		stall.Add(proc.ReadSample(s.conn.PID))
	}
	return errors.Join(daemon.ErrHung, s.conn.Kill())
}

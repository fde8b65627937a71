package network

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/conn"
	"golang.zx2c4.com/wireguard/device"
	"golang.zx2c4.com/wireguard/ipc"
	"golang.zx2c4.com/wireguard/tun"

	"github.com/drover-io/drover/internal/proc"
	"github.com/drover-io/drover/internal/testing/need"
)

// startUserspaceWireguard creates a WireGuard link in this process, as the program wireguard-go would.
func startUserspaceWireguard(t testing.TB, ns, name string) error {
	link, err := tun.CreateTUN(name, device.DefaultMTU)
	if err != nil {
		return err
	}
	d := device.NewDevice(link, netnsBind{conn.NewDefaultBind(), ns}, device.NewLogger(device.LogLevelSilent, ""))
	t.Cleanup(d.Close)
	file, err := ipc.UAPIOpen(name)
	if err != nil {
		return err
	}
	uapi, err := ipc.UAPIListen(name, file)
	if err != nil {
		return err
	}
	t.Cleanup(func() { _ = uapi.Close() })
	go func() {
		for {
			c, err := uapi.Accept()
			if err != nil {
				return
			}
			go d.IpcHandle(c)
		}
	}()
	return nil
}

// netnsBind opens the sockets of a WireGuard link in a namespace.
type netnsBind struct {
	conn.Bind
	ns string
}

// Open implements conn.Bind.
func (b netnsBind) Open(port uint16) (read []conn.ReceiveFunc, at uint16, err error) {
	proc.RunLocked(func() {
		var ns netns.NsHandle
		if ns, err = netns.GetFromPath(b.ns); err != nil {
			return
		}
		defer ns.Close()
		if err = netns.Set(ns); err == nil {
			read, at, err = b.Bind.Open(port)
		}
	})
	return read, at, err
}

// Send implements conn.Bind. It avoids UDP segmentation offload, with which only the first packet of a batch arrives.
func (b netnsBind) Send(packets [][]byte, to conn.Endpoint) error {
	for i := range packets {
		if err := b.Bind.Send(packets[i:i+1], to); err != nil {
			return err
		}
	}
	return nil
}

// Traffic between pods cannot be read on the wire, and a node that does not encrypt is still reachable.
func TestWireGuardEncryptsPodTraffic(t *testing.T) {
	all := lan(t, 1500, 1500, 1500)
	setTableOnAll(t, all, encrypt(t, all[:2]))
	addPods(t, all)
	for _, c := range []struct {
		from, to int
		readable bool
	}{{0, 1, false}, {1, 0, false}, {0, 2, true}, {2, 1, true}} {
		text := fmt.Sprintf("from %d to %d", c.from, c.to)
		seen := tap(t, text)
		if err := sendText(t, all[c.from], all[c.to], podOf(c.from), podOf(c.to), text); err != nil {
			t.Errorf("%s: %v", text, err)
		}
		if got := seen(); got != c.readable {
			t.Errorf("%s: readable between the nodes: %t, want %t", text, got, c.readable)
		}
	}
}

func TestLinkOfWireGuardGoIsAdopted(t *testing.T) {
	if unix.Access("/dev/net/tun", unix.W_OK) != nil || unix.Access("/var/run", unix.W_OK) != nil {
		need.Missing(t, "root and /dev/net/tun for WireGuard's link and control socket")
	}
	all := lan(t, 1500, 1500)
	table, m := encrypt(t, all[:1]), all[1]

	name := fmt.Sprintf("dr%d-1", os.Getpid()) // unique on the host, which has the socket; matches isDroverLink
	m.in(t, func() error { return startUserspaceWireguard(t, m.ns, name) })
	m.cfg.testWireguardLink = name
	m.reopen(t, table, withKey(t))
	table.Nodes[1].Key = m.PublicKey()
	setTableOnAll(t, all, table)
	addPods(t, all)

	expectEncrypted(t, "with wireguard-go", all)
	if pid := m.tunnelPID(t); pid != 0 {
		t.Errorf("process %d runs beside wireguard-go", pid)
	}
}

func podOf(node int) string { return fmt.Sprint("pod", node) }

// sendText sends a text between pods on two nodes, and returns an error unless it arrives.
func sendText(t *testing.T, from, to *machine, caller, callee, text string) error {
	t.Helper()
	addr := net.TCPAddr{IP: to.cfg.podAddr(1).AsSlice(), Port: 7000}
	var l net.Listener
	inNetns(t, to.Netns(callee), func() (err error) {
		l, err = net.Listen("tcp", addr.String())
		return err
	})
	defer func() { _ = l.Close() }()
	received := make(chan string, 1)
	go func() {
		c, err := l.Accept()
		if err != nil {
			received <- err.Error()
			return
		}
		data, _ := io.ReadAll(c)
		_ = c.Close()
		received <- string(data)
	}()
	inNetns(t, from.Netns(caller), func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		c, err := (&net.Dialer{}).DialContext(ctx, "tcp", addr.String())
		if err != nil {
			return err
		}
		if _, err := io.WriteString(c, text); err != nil {
			return err
		}
		return c.Close()
	})
	if got := <-received; got != text {
		return fmt.Errorf("received %q", got)
	}
	return nil
}

// tap starts capturing packets. The returned function stops the capture and reports whether text appeared in it.
func tap(t *testing.T, text string) (seen func() bool) {
	t.Helper()
	allProtocols := uint16(unix.ETH_P_ALL)
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW, int(allProtocols<<8|allProtocols>>8))
	if err == nil {
		err = unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Usec: 50_000})
	}
	if err != nil {
		t.Fatal(err)
	}
	return func() (found bool) {
		defer func() { _ = unix.Close(fd) }()
		buf := make([]byte, 1<<16)
		for {
			n, _, err := unix.Recvfrom(fd, buf, 0)
			if err != nil {
				return found // no more packets
			}
			found = found || bytes.Contains(buf[:n], []byte(text))
		}
	}
}

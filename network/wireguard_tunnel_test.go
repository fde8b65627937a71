package network

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/network/daemon"
	"github.com/drover-io/drover/network/tunnel"
	"github.com/drover-io/drover/state"
)

// dialTunnel connects to the machine's tunnel. It returns nil if none runs.
func (m *machine) dialTunnel(t *testing.T) *daemon.Conn {
	t.Helper()
	dir, err := os.Open(m.cfg.TunnelDir)
	if err != nil {
		return nil
	}
	defer dir.Close()

	conn, err := daemon.Config{Command: tunnel.Command}.DialActive(dir)
	if err != nil {
		t.Fatal(err)
	}
	if conn != nil {
		_ = conn.Socket.Close() // the tunnel would wait for a greeting
		t.Cleanup(func() { _ = conn.Close() })
	}
	return conn
}

func (m *machine) tunnelPID(t *testing.T) int {
	t.Helper()
	if conn := m.dialTunnel(t); conn != nil {
		return conn.PID
	}
	return 0
}

// expectEncrypted checks that the pods of the first two machines reach each other, and not in plaintext.
func expectEncrypted(t *testing.T, when string, all []*machine) {
	t.Helper()
	seen := tap(t, when)
	if err := sendText(t, all[0], all[1], podOf(0), podOf(1), when); err != nil {
		t.Errorf("%s: %v", when, err)
	}
	if seen() {
		t.Errorf("%s: the text is readable between the nodes", when)
	}
}

// holdConnection connects the pods of the first two machines, and returns a function that checks the connection.
func holdConnection(t *testing.T, all []*machine) (check func(when string)) {
	t.Helper()
	addr := net.TCPAddr{IP: all[1].cfg.podAddr(1).AsSlice(), Port: 7001}
	var l net.Listener
	var client net.Conn
	inNetns(t, all[1].Netns(podOf(1)), func() (err error) {
		l, err = net.Listen("tcp", addr.String())
		return err
	})
	defer l.Close()
	inNetns(t, all[0].Netns(podOf(0)), func() (err error) {
		client, err = net.DialTimeout("tcp", addr.String(), 30*time.Second)
		return err
	})
	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = client.Close(), server.Close() })

	return func(when string) {
		t.Helper()
		sent := make([]byte, 32<<10) // several segments
		_, writeErr := client.Write(sent)
		_ = server.SetDeadline(time.Now().Add(12 * time.Second)) // less than a peer keeps an outdated session
		if _, err := io.ReadFull(server, sent); errors.Join(writeErr, err) != nil {
			t.Fatalf("%s: %v", when, errors.Join(writeErr, err))
		}
	}
}

func TestTunnelOutlivesTheAgentAndIsRestarted(t *testing.T) {
	all := lan(t, 1500, 1500)
	table, m := encrypt(t, all), all[1]
	addPods(t, all)
	check, first := holdConnection(t, all), m.tunnelPID(t)

	m.reopen(t, table, nil)
	check("after a restart of the agent")
	if pid := m.tunnelPID(t); pid != first || pid == 0 || pid == all[0].tunnelPID(t) {
		t.Errorf("the tunnel is process %d, and was %d", pid, first)
	}

	for _, signal := range []unix.Signal{unix.SIGKILL, unix.SIGSTOP} {
		if err := unix.Kill(m.tunnelPID(t), signal); err != nil {
			t.Fatal(err)
		}
		if arrived, readable := delivered(t, all, 1, 0); arrived || readable {
			t.Errorf("%v: arrived: %t, readable: %t", signal, arrived, readable)
		}
		m.inspections(t, 1)
		check(fmt.Sprint("after the tunnel was ", signal))
	}

	conn := m.dialTunnel(t)
	m.in(t, func() error { return netlink.LinkDel(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: m.wg.name}}) })
	if err := conn.AwaitExit(30 * time.Second); err != nil {
		t.Errorf("without its link: %v", err)
	}
}

// TestTunnelOfAnotherVersionIsReplaced starts the first tunnel from a copy of the test binary, which runs this test
// with the environment variable set.
func TestTunnelOfAnotherVersionIsReplaced(t *testing.T) {
	const dirEnv = "DROVER_TEST_TUNNEL_DIR"
	if dir := os.Getenv(dirEnv); dir != "" {
		n := &Network{cfg: Config{KeyFile: filepath.Join(dir, "key")}}
		key, keyErr := n.privateKey()
		p, err := tunnel.Open(tunnel.Config{Dir: filepath.Join(dir, "tunnel"), Link: wireguardLink, Key: key,
			Port: wireguardPort, Log: hclog.NewNullLogger()})
		if err := errors.Join(keyErr, err); err != nil || !p.Started() {
			t.Fatal(err)
		}
		return
	}

	all := lan(t, 1500, 1500)
	table, m := encrypt(t, all), all[1]
	addPods(t, all)
	check, first := holdConnection(t, all), m.tunnelPID(t)

	other := filepath.Join(t.TempDir(), "other")
	m.shell(t, fmt.Sprintf("install /proc/%d/exe %s", os.Getpid(), other))
	m.in(t, func() error {
		cmd := exec.Command(other, "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), dirEnv+"="+filepath.Dir(m.cfg.KeyFile))
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
	check("after an upgrade")
	second := m.tunnelPID(t)

	m.reopen(t, table, nil)
	check("after a rollback")
	if third := m.tunnelPID(t); second == first || third == second {
		t.Errorf("the tunnel was process %d, %d and %d", first, second, third)
	}
}

func TestTunnelStartsWithTheFirstPeer(t *testing.T) {
	all := lan(t, 1500, 1500)
	both, m := *all[0].table, all[0]
	both.Settings.Encryption = state.EncryptionRequired
	alone := both
	alone.Nodes = both.Nodes[:1]

	m.prepareTunnel(t)
	m.reopen(t, &alone, withKey(t))
	if left := m.inspections(t, 1); m.tunnelPID(t) != 0 || m.Transport().Unencrypted != "" || len(left) > 0 {
		t.Errorf("alone: process %d, %+v, differences %v", m.tunnelPID(t), m.Transport(), left)
	}

	var squatter net.PacketConn
	m.in(t, func() (err error) {
		squatter, err = net.ListenPacket("udp4", fmt.Sprint(":", wireguardPort))
		return err
	})
	setTableOnAll(t, all[:1], &both)
	if got := m.Transport(); !strings.Contains(got.Unencrypted, "another program uses UDP port 4791") {
		t.Errorf("with the port in use: %+v", got)
	}

	_ = squatter.Close()
	m.lastAttempt = time.Time{}
	m.inspections(t, 1)
	if m.tunnelPID(t) == 0 || m.Transport().Unencrypted != "" {
		t.Errorf("with a peer: process %d, %+v", m.tunnelPID(t), m.Transport())
	}
}

// An agent of level 7 could not keep encrypting after a rollback, and its peers would accept no plaintext from it.
func TestEncryptionStartsOnceTheUpgradeIsFinal(t *testing.T) {
	all := lan(t, 1500, 1500)
	addPods(t, all)
	check, table := holdConnection(t, all), *all[0].table
	for _, m := range all {
		m.cfg.OpenCluster = true // so that the kernel's WireGuard makes no difference
		m.reopen(t, &table, withKey(t))
		if m.PublicKey() != "" {
			t.Error("the node encrypts during the upgrade")
		}
	}
	check("during the upgrade")

	final := table
	final.Settings.Encryption = state.EncryptionPreferred
	keyed := final
	keyed.Nodes = slices.Clone(table.Nodes)
	for i, m := range all {
		m.reopen(t, &final, withKey(t))
		keyed.Nodes[i].Key = m.PublicKey()
		check("before the keys are known")
	}

	setTableOnAll(t, all, &keyed)
	check("after the upgrade")
	required := keyed
	required.Settings.Encryption = state.EncryptionRequired
	if all[0].Outdated(&required) {
		t.Error("a node that encrypts reopens its network to require that")
	}
	expectEncrypted(t, "after the upgrade", all)
}

func TestOnlyRootAttachesToTheLink(t *testing.T) {
	m := lan(t, 1500)[0]
	m.prepareTunnel(t)
	m.shell(t, "ip -details link show "+wireguardLink+" | grep -q 'user root'")
}

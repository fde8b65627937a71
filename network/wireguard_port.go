package network

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/net/ipv4"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// A node that has published a key never returns to plaintext. So while the cluster has no encryption setting, the nodes
// check that WireGuard's port is open between them, and the leader waits for that: see package portcheck.
//
// Requests and replies both go to that port, so a reply proves both directions. They come from another port, or a
// stateful firewall would take them for responses to each other. A raw socket receives them, because WireGuard may
// already hold the port. WireGuard ignores them.

const (
	// The sender's number follows these prefixes, in four bytes.
	portRequest, portReply = "drover?", "drover!"

	portRound = 2 * time.Second
	// portProofRounds is for how many rounds a reply counts.
	portProofRounds = 10
	// portRenameRounds is how often a changed list of nodes is published, as each change registers the node again.
	portRenameRounds = 15
	maxPortNames     = 3
	udpHeaderLen     = 8
)

// PortCheck is the result of the check of WireGuard's port. The zero value means that there is none.
type PortCheck struct {
	Done      bool
	Unreached string // names the nodes that do not reply; "" if all do
}

// portChecker sends and answers the probes of one node.
type portChecker struct {
	self    int
	in      *net.IPConn
	out     *net.UDPConn
	round   int
	replied map[int]int // the round of each node's last reply
}

func openPortChecker(self int) (*portChecker, error) {
	in, err := net.ListenIP("ip4:udp", nil)
	if err != nil {
		return nil, fmt.Errorf("open a raw socket: %w", err)
	}

	filter, _ := bpf.Assemble([]bpf.Instruction{ // cannot fail
		bpf.LoadMemShift{}, // skips the IP header
		bpf.LoadIndirect{Off: 2, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: wireguardPort, SkipTrue: 3},
		bpf.LoadIndirect{Off: udpHeaderLen, Size: 1}, // WireGuard's messages start with 1 to 4
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: uint32(portRequest[0]), SkipTrue: 1},
		bpf.RetConstant{Val: 128},
		bpf.RetConstant{},
	})
	if err := ipv4.NewPacketConn(in).SetBPF(filter); err != nil {
		return nil, errors.Join(fmt.Errorf("filter a raw socket: %w", err), in.Close())
	}

	out, err := net.ListenUDP("udp4", nil)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open a UDP socket: %w", err), in.Close())
	}
	return &portChecker{self: self, in: in, out: out, replied: map[int]int{}}, nil
}

func (c *portChecker) close() { _, _ = c.in.Close(), c.out.Close() } // they buffer nothing

func (c *portChecker) send(prefix string, to *state.NetNode) {
	packet := binary.BigEndian.AppendUint32([]byte(prefix), uint32(c.self))
	_, _ = c.out.WriteToUDPAddrPort(packet, netip.AddrPortFrom(to.HostIP, wireguardPort)) // then it counts as lost
}

// runRound probes the nodes whose traffic with this one would move to WireGuard, and answers others for portRound.
func (c *portChecker) runRound(table *state.NetTable) (PortCheck, error) {
	c.round++
	self := table.Node(c.self)
	var peers []*state.NetNode
	for i := range table.Nodes {
		peer := &table.Nodes[i]
		encrypted := table.Remote(peer.Number) || (self.Key != "" && peer.Key != "")
		if peer.Number != c.self && peer.MTU > 0 && !encrypted {
			peers = append(peers, peer)
			c.send(portRequest, peer)
		}
	}

	if err := c.receive(table); !errors.Is(err, os.ErrDeadlineExceeded) {
		return PortCheck{}, err
	}

	var unreached []string
	for _, peer := range peers {
		if last := c.replied[peer.Number]; last == 0 || c.round-last >= portProofRounds {
			unreached = append(unreached, peer.Name)
		}
	}
	return PortCheck{Done: true, Unreached: wording.FirstNames(unreached, maxPortNames)}, nil
}

// receive handles packets until the round is over, and then returns os.ErrDeadlineExceeded.
func (c *portChecker) receive(table *state.NetTable) error {
	if err := c.in.SetReadDeadline(time.Now().Add(portRound)); err != nil {
		return err
	}

	const numberAt = udpHeaderLen + len(portRequest)
	packet := make([]byte, 128)
	for {
		size, _, err := c.in.ReadFrom(packet)
		if err != nil {
			return err
		}

		peer := table.Node(int(binary.BigEndian.Uint32(packet[numberAt:])))
		switch prefix := packet[udpHeaderLen:numberAt]; {
		case size != numberAt+4 || peer == nil: // not a probe of this cluster
		case bytes.Equal(prefix, []byte(portRequest)):
			c.send(portReply, peer)
		case bytes.Equal(prefix, []byte(portReply)):
			c.replied[peer.Number] = c.round
		}
	}
}

// checkPort checks WireGuard's port whenever the cluster has no encryption setting, until ctx is canceled.
func (n *Network) checkPort(ctx context.Context) {
	for {
		if err := n.runPortRounds(ctx); err != nil && ctx.Err() == nil {
			n.cfg.Log.Warn("cannot check whether WireGuard's port is open between the nodes", "error", err)
		}
		if pause.For(ctx, pause.Align(probeInterval)) != nil {
			return
		}
		n.publishPortCheck(PortCheck{})
	}
}

// runPortRounds publishes the results of rounds for as long as they are needed.
func (n *Network) runPortRounds(ctx context.Context) error {
	if n.tableToCheck() == nil {
		return nil
	}
	c, err := openPortChecker(n.cfg.Number)
	if err != nil {
		return err
	}
	defer c.close()
	defer context.AfterFunc(ctx, c.close)()

	for table := n.tableToCheck(); table != nil; table = n.tableToCheck() {
		result, err := c.runRound(table)
		if err != nil {
			return err
		}

		onlyNamesDiffer := result.Unreached != "" && n.Transport().Port.Unreached != ""
		if !onlyNamesDiffer || c.round%portRenameRounds == 0 {
			n.publishPortCheck(result)
		}
	}
	return nil
}

// tableToCheck returns the table, or nil if the port needs no check.
func (n *Network) tableToCheck() *state.NetTable {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.table.Settings.Encryption != "" || n.table.Node(n.cfg.Number) == nil {
		return nil
	}
	return n.table
}

func (n *Network) publishPortCheck(result PortCheck) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.port != result {
		n.port = result
		n.publishTransport()
	}
}

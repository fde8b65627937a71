package testbed

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"sync"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/state"
)

// Tap counts the pod network packets that cross a Wire. The kernel counts them, so none are missed.
type Tap struct {
	mu      sync.Mutex
	sockets [2]int // for encrypted packets and for plaintext
	counts  [2]int
}

// Tap starts counting. It assumes the default range of the pod network.
func (w *Bridge) Tap() (*Tap, error) {
	t := &Tap{sockets: [2]int{-1, -1}}
	for i, filter := range [][]bpf.Instruction{encryptedFilter(), plaintextFilter()} {
		var err error
		if t.sockets[i], err = capture(w.bridge.Attrs().Index, filter); err != nil {
			t.Close()
			return nil, fmt.Errorf("capture packets on the bridge: %w", err)
		}
	}
	return t, nil
}

// Packets returns the numbers of WireGuard data packets and of unencrypted packets that have crossed the bridge.
func (t *Tap) Packets() (encrypted, plaintext int, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i, fd := range t.sockets {
		stats, err := unix.GetsockoptTpacketStats(fd, unix.SOL_PACKET, unix.PACKET_STATISTICS) // resets the counters
		if err != nil {
			return 0, 0, fmt.Errorf("count captured packets: %w", err)
		}
		t.counts[i] += int(stats.Packets) // includes those that did not fit into the socket's buffer
	}
	return t.counts[0], t.counts[1], nil
}

// Plaintext describes a few of the unencrypted packets that it has not described before.
func (t *Tap) Plaintext() (packets []string) {
	for range 16 {
		frame := make([]byte, atUDPData)
		if _, _, err := unix.Recvfrom(t.sockets[1], frame, unix.MSG_DONTWAIT); err != nil {
			break
		}

		end := func(addr, port int) netip.AddrPort {
			return netip.AddrPortFrom(netip.AddrFrom4([4]byte(frame[addr:])), binary.BigEndian.Uint16(frame[port:]))
		}
		packets = append(packets, fmt.Sprintf("protocol %d from %s to %s", frame[atProtocol],
			end(atSource, atUDPPort-2), end(atDestination, atUDPPort)))
	}
	return packets
}

// Close stops counting.
func (t *Tap) Close() {
	for _, fd := range t.sockets {
		_ = unix.Close(fd) // nothing was written to it
	}
}

// Offsets in an Ethernet frame with an IPv4 packet without options.
const (
	atEtherType, atFragment, atProtocol, atSource, atDestination = 12, 20, 23, 26, 30
	atUDPPort, atUDPData                                         = 36, 42
)

// require returns instructions that drop a frame unless a field has the given value.
func require(offset uint32, size int, mask, value uint32) []bpf.Instruction {
	return append(compare(offset, size, mask, bpf.JumpIf{Cond: bpf.JumpEqual, Val: value, SkipTrue: 1}),
		bpf.RetConstant{Val: 0})
}

func compare(offset uint32, size int, mask uint32, jump bpf.JumpIf) []bpf.Instruction {
	return []bpf.Instruction{
		bpf.LoadAbsolute{Off: offset, Size: size}, bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: mask}, jump,
	}
}

func requireUDP(port uint32) []bpf.Instruction {
	f := append(require(atProtocol, 1, 0xff, unix.IPPROTO_UDP), require(atFragment, 2, 0x1fff, 0)...)
	return append(f, require(atUDPPort, 2, 0xffff, port)...)
}

// encryptedFilter returns a filter that accepts WireGuard data messages.
func encryptedFilter() []bpf.Instruction {
	const dataMessage = 4
	f := append(require(atEtherType, 2, 0xffff, unix.ETH_P_IP), requireUDP(state.EncryptedOverlayPort)...)
	return append(append(f, require(atUDPData, 1, 0xff, dataMessage)...), bpf.RetConstant{Val: 1})
}

// plaintextFilter returns a filter that accepts VXLAN packets and unencapsulated packets from or to the pod range.
func plaintextFilter() []bpf.Instruction {
	pods := netip.MustParsePrefix(state.DefaultPodRange)
	keepHeaders := bpf.RetConstant{Val: atUDPData}
	inPods := bpf.JumpIf{Cond: bpf.JumpEqual, Val: binary.BigEndian.Uint32(pods.Addr().AsSlice()), SkipFalse: 1}
	f := require(atEtherType, 2, 0xffff, unix.ETH_P_IP)
	for _, offset := range []uint32{atSource, atDestination} {
		f = append(append(f, compare(offset, 4, ^uint32(0)<<(32-pods.Bits()), inPods)...), keepHeaders)
	}
	return append(append(f, requireUDP(state.OverlayPort)...), keepHeaders)
}

// capture opens a socket that receives the frames that the bridge forwards and the filter accepts.
func capture(bridge int, filter []bpf.Instruction) (fd int, err error) {
	raw, err := bpf.Assemble(filter)
	if err != nil {
		return -1, err
	}
	program := make([]unix.SockFilter, len(raw))
	for i, r := range raw {
		program[i] = unix.SockFilter{Code: r.Op, Jt: r.Jt, Jf: r.Jf, K: r.K}
	}
	// A socket without a protocol receives nothing until it is bound.
	if fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0); err != nil {
		return -1, err
	}
	all := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ALL))
	return fd, errors.Join(
		unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER,
			&unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]}),
		unix.SetsockoptPacketMreq(fd, unix.SOL_PACKET, unix.PACKET_ADD_MEMBERSHIP,
			&unix.PacketMreq{Ifindex: int32(bridge), Type: unix.PACKET_MR_PROMISC}),
		unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: all, Ifindex: bridge}))
}

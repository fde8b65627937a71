package network

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"testing"
	"time"
)

// tcpChecksum returns the checksum of a TCP segment without options or data.
func tcpChecksum(from, to net.IP, segment []byte) uint16 {
	sum := uint32(6 + len(segment)) // the protocol and length of the pseudo-header
	for _, b := range [][]byte{from.To4(), to.To4(), segment} {
		for ; len(b) > 0; b = b[2:] {
			sum += uint32(binary.BigEndian.Uint16(b))
		}
	}
	for sum>>16 != 0 {
		sum = sum&0xffff + sum>>16
	}
	return ^uint16(sum)
}

// Conntrack does not translate a segment that is outside the TCP window, as a long delayed one is. It must not cause a
// reset of its connection.
func TestDelayedSegmentDoesNotResetConnection(t *testing.T) {
	n := open(t, testConfig(t))
	a := Pod{AllocID: "a", Slot: 1}
	client := Pod{AllocID: "client", Slot: 9}
	if err := errors.Join(n.AddPod(t.Context(), a), n.AddPod(t.Context(), client)); err != nil {
		t.Fatal(err)
	}
	l, err := listenIn(n.Netns("a"), ":80")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		if c, err := l.Accept(); err == nil {
			_, _ = io.Copy(c, c)
		}
	}()
	setEndpoints(t, n, []*server{{Pod: a}})

	var raw net.PacketConn
	var c net.Conn
	inNetns(t, n.Netns("client"), func() (err error) {
		if raw, err = net.ListenPacket("ip4:tcp", "0.0.0.0"); err == nil {
			c, err = net.Dial("tcp4", web)
		}
		return err
	})
	defer raw.Close()
	defer c.Close()
	deadline := time.Now().Add(10 * time.Second)
	synAck := make([]byte, 100)
	if err := errors.Join(raw.SetDeadline(deadline), c.SetDeadline(deadline)); err != nil {
		t.Fatal(err)
	}
	if _, _, err := raw.ReadFrom(synAck); err != nil {
		t.Fatal(err)
	}

	local, remote := c.LocalAddr().(*net.TCPAddr), c.RemoteAddr().(*net.TCPAddr)
	be := binary.BigEndian
	segment := be.AppendUint16(be.AppendUint16(nil, uint16(local.Port)), uint16(remote.Port))
	segment = be.AppendUint32(segment, be.Uint32(synAck[8:])+1<<30) // a sequence number far outside the window
	segment = be.AppendUint32(segment, be.Uint32(synAck[4:])+1)     // the right acknowledgment
	segment = append(segment, 5<<4, 0x10, 0xff, 0xff, 0, 0, 0, 0)   // header length, ACK, window
	be.PutUint16(segment[16:], tcpChecksum(local.IP, remote.IP, segment))
	if _, err := raw.WriteTo(segment, &net.IPAddr{IP: remote.IP}); err != nil {
		t.Fatal(err)
	}

	if _, err := c.Write([]byte("?")); err != nil {
		t.Fatalf("the connection broke: %v", err)
	}
	if _, err := c.Read(make([]byte, 1)); err != nil {
		t.Fatalf("the connection broke: %v", err)
	}
}

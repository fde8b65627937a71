package nft

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"os"

	"golang.org/x/sys/unix"
)

// Conn is a netlink connection to nftables in the network namespace in which it was opened. The kernel queues its
// response before the send call returns, so reads never block.
type Conn struct {
	fd           int
	port         uint32 // the netlink port ID, which identifies this connection in notifications
	maxBatchSize int    // the size in bytes of the largest transaction
	buf          []byte

	commits uint32 // transactions that succeeded
}

// Open returns a connection to nftables in the current network namespace.
func Open() (*Conn, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_NETFILTER)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	c := &Conn{fd: fd, buf: make([]byte, 1<<16)}
	if err := c.prepare(); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

func (c *Conn) prepare() error {
	// Only real root may exceed the system's limit on buffer sizes. For other users, transactions are smaller.
	for option, force := range map[int]int{unix.SO_SNDBUF: unix.SO_SNDBUFFORCE, unix.SO_RCVBUF: unix.SO_RCVBUFFORCE} {
		if unix.SetsockoptInt(c.fd, unix.SOL_SOCKET, force, 64<<20) != nil {
			if err := unix.SetsockoptInt(c.fd, unix.SOL_SOCKET, option, 64<<20); err != nil {
				return os.NewSyscallError("setsockopt", err)
			}
		}
	}
	// Do not echo the failed request in error messages.
	if err := unix.SetsockoptInt(c.fd, unix.SOL_NETLINK, unix.NETLINK_CAP_ACK, 1); err != nil {
		return os.NewSyscallError("setsockopt", err)
	}
	bufferSize, err := unix.GetsockoptInt(c.fd, unix.SOL_SOCKET, unix.SO_SNDBUF)
	if err != nil {
		return os.NewSyscallError("getsockopt", err)
	}
	c.maxBatchSize = bufferSize/2 - 4096
	if err := unix.Bind(c.fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return os.NewSyscallError("bind", err)
	}
	name, err := unix.Getsockname(c.fd)
	if err != nil {
		return os.NewSyscallError("getsockname", err)
	}
	c.port = name.(*unix.SockaddrNetlink).Pid
	return nil
}

// Close closes the connection.
func (c *Conn) Close() error { return unix.Close(c.fd) }

// headerSize is the combined size of the netlink and netfilter headers.
const headerSize = 20

// message encodes a netlink request.
func message(kind, flags int, family byte, attrs ...[]byte) []byte {
	m := make([]byte, headerSize, 256)
	binary.NativeEndian.PutUint16(m[4:], uint16(kind))
	binary.NativeEndian.PutUint16(m[6:], uint16(flags|unix.NLM_F_REQUEST))
	m[16] = family
	for _, a := range attrs {
		m = append(m, a...)
	}
	binary.NativeEndian.PutUint32(m, uint32(len(m)))
	return m
}

// attr encodes a netlink attribute: its length, type and value, padded to four bytes.
// Inlining it into every expression would make the package three quarters larger.
//
//go:noinline
func attr(kind int, value ...[]byte) []byte {
	a := make([]byte, 4, 64)
	for _, v := range value {
		a = append(a, v...)
	}
	binary.NativeEndian.PutUint16(a, uint16(len(a)))
	binary.NativeEndian.PutUint16(a[2:], uint16(kind))
	return append(a, make([]byte, -len(a)&3)...)
}

func nest(kind int, attrs ...[]byte) []byte { return attr(kind|unix.NLA_F_NESTED, attrs...) }

func stringAttr(kind int, s string) []byte { return attr(kind, append([]byte(s), 0)) }

func uint32Attr(kind int, n uint32) []byte { return attr(kind, binary.BigEndian.AppendUint32(nil, n)) }

// Commit applies the changes atomically. If they exceed the socket's buffer, it splits them into several transactions.
func (c *Conn) Commit(changes ...Change) error {
	for len(changes) > 0 {
		n, size := 0, 0
		for n < len(changes) && (n == 0 || size+len(changes[n]) < c.maxBatchSize) {
			size += len(changes[n])
			n++
		}
		all := append(make([]byte, 0, size+2*headerSize), batch(unix.NFNL_MSG_BATCH_BEGIN)...)
		for i, m := range changes[:n] {
			binary.NativeEndian.PutUint32(m[8:], uint32(i)) // the sequence number, which errors refer to
			all = append(all, m...)
		}
		if err := c.send(append(all, batch(unix.NFNL_MSG_BATCH_END)...)); err != nil {
			return err
		}
		for _, err := range c.responses() {
			if err != nil {
				return err
			}
		}
		c.commits++
		changes = changes[n:]
	}
	return nil
}

func batch(kind int) []byte {
	m := message(kind, 0, 0)
	m[19] = unix.NFNL_SUBSYS_NFTABLES
	return m
}

// query sends a request and yields each message of the response. No other request may be sent during the iteration.
func (c *Conn) query(m []byte) iter.Seq2[response, error] {
	return func(yield func(response, error) bool) {
		if err := c.send(m); err != nil {
			yield(response{}, err)
			return
		}
		c.responses()(yield)
	}
}

func (c *Conn) send(b []byte) error {
	for range c.responses() { // discard the rest of an abandoned response
	}
	return os.NewSyscallError("sendto", unix.Sendto(c.fd, b, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}))
}

// ErrChanged is returned if the ruleset changed during a dump.
var ErrChanged = errors.New("another program changed the rules while they were being read")

// responses yields the messages that the kernel has queued.
func (c *Conn) responses() iter.Seq2[response, error] {
	return func(yield func(response, error) bool) {
		for {
			n, _, err := unix.Recvfrom(c.fd, c.buf, unix.MSG_DONTWAIT)
			switch {
			case errors.Is(err, unix.EAGAIN):
				return
			case errors.Is(err, unix.EINTR):
				continue
			case err != nil:
				yield(response{}, os.NewSyscallError("recvfrom", err))
				return
			}
			for m, err := range parseMessages(c.buf[:n]) {
				if err == nil && m.flags&unix.NLM_F_DUMP_INTR != 0 {
					err = ErrChanged
				}
				if (err != nil || m.kind != unix.NLMSG_DONE && m.kind != unix.NLMSG_ERROR) && !yield(m, err) {
					return
				}
			}
		}
	}
}

type response struct {
	kind, flags uint16
	port        uint32 // the port ID of the connection that caused the message
	family      byte
	attrs       []byte
}

// parseMessages yields the netlink messages in a datagram.
func parseMessages(b []byte) iter.Seq2[response, error] {
	return func(yield func(response, error) bool) {
		for len(b) >= headerSize {
			size := int(binary.NativeEndian.Uint32(b))
			if size < headerSize || size > len(b) {
				yield(response{}, fmt.Errorf("the kernel's response is truncated: got %d of %d bytes", len(b), size))
				return
			}
			m := response{kind: binary.NativeEndian.Uint16(b[4:]), flags: binary.NativeEndian.Uint16(b[6:]),
				port: binary.NativeEndian.Uint32(b[12:]), family: b[16], attrs: b[headerSize:size]}
			var err error
			if m.kind == unix.NLMSG_ERROR {
				if errno := -int32(binary.NativeEndian.Uint32(b[16:])); errno != 0 {
					err = unix.Errno(errno)
				}
			}
			if !yield(m, err) {
				return
			}
			b = b[min(len(b), (size+3)&^3):]
		}
	}
}

// attributes yields the type and value of each attribute in b.
func attributes(b []byte) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		for len(b) >= 4 {
			size := int(binary.NativeEndian.Uint16(b))
			if size < 4 || size > len(b) || !yield(int(binary.NativeEndian.Uint16(b[2:])&0x3fff), b[4:size]) {
				return
			}
			b = b[min(len(b), (size+3)&^3):]
		}
	}
}

// findAttr returns the value at a path of nested attribute types, or nil if it does not exist.
func findAttr(b []byte, kinds ...int) []byte {
next:
	for _, want := range kinds {
		for kind, value := range attributes(b) {
			if kind == want {
				b = value
				continue next
			}
		}
		return nil
	}
	return b
}

// parseString returns the value of a string attribute without its terminating zero.
func parseString(b []byte) string {
	if len(b) > 0 {
		b = b[:len(b)-1]
	}
	return string(b)
}

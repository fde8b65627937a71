package nft

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"os"

	"golang.org/x/sys/unix"
)

// Conn is a connection to the packet filter of the network namespace that it was opened in. The kernel has answered
// when a request returns, so that nothing here waits.
type Conn struct {
	fd   int
	port uint32 // how the kernel names this connection to others
	room int    // the largest transaction
	buf  []byte

	commits uint32 // transactions that succeeded
}

// Open connects.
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
	// Only root of the machine may have more room than the system's limit; without it, transactions are smaller.
	for option, force := range map[int]int{unix.SO_SNDBUF: unix.SO_SNDBUFFORCE, unix.SO_RCVBUF: unix.SO_RCVBUFFORCE} {
		if unix.SetsockoptInt(c.fd, unix.SOL_SOCKET, force, 64<<20) != nil {
			if err := unix.SetsockoptInt(c.fd, unix.SOL_SOCKET, option, 64<<20); err != nil {
				return os.NewSyscallError("setsockopt", err)
			}
		}
	}
	// Errors come without the request that they are about.
	if err := unix.SetsockoptInt(c.fd, unix.SOL_NETLINK, unix.NETLINK_CAP_ACK, 1); err != nil {
		return os.NewSyscallError("setsockopt", err)
	}
	room, err := unix.GetsockoptInt(c.fd, unix.SOL_SOCKET, unix.SO_SNDBUF)
	if err != nil {
		return os.NewSyscallError("getsockopt", err)
	}
	c.room = room/2 - 4096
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

// Close disconnects.
func (c *Conn) Close() error { return unix.Close(c.fd) }

// headerSize is that of a netlink message and of netfilter's own.
const headerSize = 20

// message asks for one thing.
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

// attr is an attribute: its length, its type and its value, filled up to four bytes.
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

func text(kind int, s string) []byte { return attr(kind, append([]byte(s), 0)) }

func num(kind int, n uint32) []byte { return attr(kind, binary.BigEndian.AppendUint32(nil, n)) }

// Commit carries changes out, all or none; only more than the connection has room for go in several steps.
func (c *Conn) Commit(changes ...Change) error {
	for len(changes) > 0 {
		n, size := 0, 0
		for n < len(changes) && (n == 0 || size+len(changes[n]) < c.room) {
			size += len(changes[n])
			n++
		}
		all := append(make([]byte, 0, size+2*headerSize), batch(unix.NFNL_MSG_BATCH_BEGIN)...)
		for i, m := range changes[:n] {
			binary.NativeEndian.PutUint32(m[8:], uint32(i)) // errors name it
			all = append(all, m...)
		}
		if err := c.send(append(all, batch(unix.NFNL_MSG_BATCH_END)...)); err != nil {
			return err
		}
		for _, err := range c.answers() {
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

// ask sends a request and gives each thing in the answer. No other request may begin meanwhile.
func (c *Conn) ask(m []byte) iter.Seq2[received, error] {
	return func(yield func(received, error) bool) {
		if err := c.send(m); err != nil {
			yield(received{}, err)
			return
		}
		c.answers()(yield)
	}
}

func (c *Conn) send(b []byte) error {
	for range c.answers() { // what is left of a request that was given up
	}
	return os.NewSyscallError("sendto", unix.Sendto(c.fd, b, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}))
}

// ErrChanged says that what was being read changed meanwhile.
var ErrChanged = errors.New("another program changed the rules while they were being read")

// answers are what the kernel has said by now.
func (c *Conn) answers() iter.Seq2[received, error] {
	return func(yield func(received, error) bool) {
		for {
			n, _, err := unix.Recvfrom(c.fd, c.buf, unix.MSG_DONTWAIT)
			switch {
			case errors.Is(err, unix.EAGAIN):
				return
			case errors.Is(err, unix.EINTR):
				continue
			case err != nil:
				yield(received{}, os.NewSyscallError("recvfrom", err))
				return
			}
			for m, err := range messages(c.buf[:n]) {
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

type received struct {
	kind, flags uint16
	port        uint32 // of the connection that caused it
	family      byte
	attrs       []byte
}

// messages are those of a datagram.
func messages(b []byte) iter.Seq2[received, error] {
	return func(yield func(received, error) bool) {
		for len(b) >= headerSize {
			size := int(binary.NativeEndian.Uint32(b))
			if size < headerSize || size > len(b) {
				yield(received{}, fmt.Errorf("the kernel's answer breaks off: %d bytes of %d", len(b), size))
				return
			}
			m := received{kind: binary.NativeEndian.Uint16(b[4:]), flags: binary.NativeEndian.Uint16(b[6:]),
				port: binary.NativeEndian.Uint32(b[12:]), family: b[16], attrs: b[headerSize:size]}
			var err error
			if m.kind == unix.NLMSG_ERROR {
				if no := -int32(binary.NativeEndian.Uint32(b[16:])); no != 0 {
					err = unix.Errno(no)
				}
			}
			if !yield(m, err) {
				return
			}
			b = b[min(len(b), (size+3)&^3):]
		}
	}
}

// attributes are those in b by type.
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

// find follows types into nested attributes; nil is none.
func find(b []byte, kinds ...int) []byte {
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

// name is a string's attribute without its final zero.
func name(b []byte) string {
	if len(b) > 0 {
		b = b[:len(b)-1]
	}
	return string(b)
}

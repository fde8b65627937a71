package portholder

import (
	"errors"
	"io"
	"net"

	"golang.org/x/sys/unix"
)

// The protocol has one message: a complete set of sockets. The process sends its set to each agent that connects. The
// agent sends a new set after each change, and the process responds with an empty one once it has closed the previous.
//
// A set is sent in parts, each of which is one byte with descriptors. All versions must keep this format.
const (
	lastPart, morePartsFollow = 0, 1
	maxPerPart                = 250 // the kernel allows 253
)

func sendSockets(conn *net.UnixConn, fds []int) error {
	for {
		n := min(len(fds), maxPerPart)
		var rights []byte
		if n > 0 {
			rights = unix.UnixRights(fds[:n]...)
		}

		fds = fds[n:]
		if len(fds) == 0 {
			_, _, err := conn.WriteMsgUnix([]byte{lastPart}, rights, nil)
			return err
		}
		if _, _, err := conn.WriteMsgUnix([]byte{morePartsFollow}, rights, nil); err != nil {
			return err
		}
	}
}

// receiveSockets returns a set, or closes the part of it that has arrived.
func receiveSockets(conn *net.UnixConn) (fds []int, err error) {
	kind, control := []byte{morePartsFollow}, make([]byte, unix.CmsgSpace(4*maxPerPart))
	for err == nil && kind[0] != lastPart {
		var part []int
		part, err = receivePart(conn, kind, control)
		fds = append(fds, part...)
	}
	if err != nil {
		closeAll(fds)
		return nil, err
	}
	return fds, nil
}

func receivePart(conn *net.UnixConn, kind, control []byte) (fds []int, err error) {
	n, size, flags, _, err := conn.ReadMsgUnix(kind, control)
	if err != nil {
		return nil, err
	}

	messages, err := unix.ParseSocketControlMessage(control[:size])
	for _, m := range messages {
		rights, _ := unix.ParseUnixRights(&m) // other control messages contain no descriptors
		fds = append(fds, rights...)
	}

	switch {
	case n == 0:
		return fds, io.EOF
	case flags&unix.MSG_CTRUNC != 0:
		return fds, errors.New("too many open files")
	}
	return fds, err
}

package execinit

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// openControl returns the control socket, registered with the runtime's poller.
func openControl() (*os.File, error) {
	if err := unix.SetNonblock(controlFD, true); err != nil {
		return nil, err
	}
	return os.NewFile(controlFD, "control"), nil
}

// accept waits for the next connection.
func accept(listener *os.File) (*os.File, error) {
	var conn int
	err := whenReadable(listener, func(fd int) (err error) {
		conn, _, err = syscall.Accept4(fd, syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC)
		return err
	})
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(conn), "control connection"), nil
}

// receive waits for data and its control message. Commands do not inherit the descriptors in the message.
func receive(conn *os.File, data, oob []byte) (n, oobn int, err error) {
	err = whenReadable(conn, func(fd int) (err error) {
		n, oobn, _, _, err = syscall.Recvmsg(fd, data, oob, syscall.MSG_CMSG_CLOEXEC)
		return err
	})
	return n, oobn, err
}

// whenReadable repeats a system call on a non-blocking socket until it has a result.
func whenReadable(socket *os.File, call func(fd int) error) error {
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	var result error
	err = raw.Read(func(fd uintptr) bool {
		result = call(int(fd))
		for errors.Is(result, syscall.EINTR) || errors.Is(result, syscall.ECONNABORTED) {
			result = call(int(fd))
		}
		return !errors.Is(result, syscall.EAGAIN)
	})
	if err != nil {
		return err
	}
	return result
}

// readRequest reads a request. The caller closes the file descriptors.
func readRequest(conn *os.File) (ExecRequest, []int, error) {
	var req ExecRequest
	head, oob := make([]byte, 4), make([]byte, 256)
	n, oobn, err := receive(conn, head, oob)
	if err != nil {
		return req, nil, err
	}
	fds, err := parseFDs(oob[:oobn])
	if err != nil {
		return req, fds, err
	}
	if _, err := io.ReadFull(conn, head[n:]); err != nil {
		return req, fds, err
	}
	size := binary.BigEndian.Uint32(head)
	if size > MaxRequestBytes {
		return req, fds, errors.New("the exec request is too large")
	}
	data := make([]byte, size)
	if _, err := io.ReadFull(conn, data); err != nil {
		return req, fds, err
	}
	if err := json.Unmarshal(data, &req); err != nil {
		return req, fds, err
	}
	hasStreams := len(fds) == 3 || req.TTY && len(fds) == 1
	if !hasStreams || len(req.Args) == 0 {
		return req, fds, errors.New("the exec request is incomplete")
	}
	return req, fds, nil
}

// parseFDs returns the file descriptors in a socket control message.
func parseFDs(oob []byte) ([]int, error) {
	messages, err := syscall.ParseSocketControlMessage(oob)
	if err != nil {
		return nil, err
	}
	var fds []int
	for i := range messages {
		got, err := syscall.ParseUnixRights(&messages[i])
		if err != nil {
			return fds, err
		}
		fds = append(fds, got...)
	}
	return fds, nil
}

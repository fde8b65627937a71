package exec

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// controlFile is the socket in a task's directory on which its init accepts exec requests. Init starts each command, so
// that the command has the task's namespaces and limits from the start, even where no other process could enter them.
// The command is killed when its connection closes.
const controlFile = "control"

// maxRequestBytes limits the size of an execRequest.
const maxRequestBytes = 1 << 20

// execRequest asks init to run a command. It is accompanied by file descriptors: one for a terminal, or three for
// pipes. Its JSON form must stay compatible with init processes of earlier versions.
type execRequest struct {
	Command string
	Args    []string // including the command name
	Env     []string
	Dir     string
	User    *credential
	TTY     bool
	Mark    string // entry of Env that identifies the command's descendants
}

// execResponse reports on a command: first whether it started, and then how it exited.
type execResponse struct {
	PID     int    `json:",omitempty"` // in init's PID namespace
	Error   string `json:",omitempty"`
	Missing bool   `json:",omitempty"` // the program does not exist
	Ended   bool   `json:",omitempty"`
	Code    int    `json:",omitempty"`
}

// listenControl creates the control socket. It goes through /proc, because the real path may be too long for a socket.
func listenControl(dir *os.File) (*os.File, error) {
	path := controlPath(dir)
	_ = os.Remove(path) // left by an earlier run, if any
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		return nil, fmt.Errorf("listen for commands: %w", err)
	}
	defer l.Close()
	l.SetUnlinkOnClose(false)
	return l.File()
}

func controlPath(dir *os.File) string {
	return "/proc/self/fd/" + strconv.Itoa(int(dir.Fd())) + "/" + controlFile
}

// dialControl connects to a task's init.
func (t *task) dialControl() (*net.UnixConn, error) {
	if _, err := os.Lstat(filepath.Join(t.dir, controlFile)); err != nil {
		return nil, fmt.Errorf("the task was started by an earlier version of the agent, or its state was lost; "+
			"restart it to run commands in it: %w", err)
	}
	dir, err := os.Open(t.dir)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	return net.DialUnix("unix", nil, &net.UnixAddr{Name: controlPath(dir), Net: "unix"})
}

// sendRequest sends a request with its file descriptors.
func sendRequest(conn *net.UnixConn, req execRequest, files []*os.File) error {
	data, err := json.Marshal(req)
	if err != nil {
		return err
	}
	if len(data) > maxRequestBytes {
		return fmt.Errorf("the command and its environment have %d bytes; the limit is %d", len(data), maxRequestBytes)
	}
	fds := make([]int, len(files))
	for i, f := range files {
		fds[i] = int(f.Fd())
	}
	head := binary.BigEndian.AppendUint32(nil, uint32(len(data)))
	if _, _, err := conn.WriteMsgUnix(head, unix.UnixRights(fds...), nil); err != nil {
		return err
	}
	_, err = conn.Write(data)
	return err
}

// readRequest reads a request. The caller closes the file descriptors.
func readRequest(conn *net.UnixConn) (execRequest, []int, error) {
	var req execRequest
	head, oob := make([]byte, 4), make([]byte, 256)
	n, oobn, _, _, err := conn.ReadMsgUnix(head, oob)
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
	if size > maxRequestBytes {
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

package exec

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime/exec/execinit"
)

// controlFile is the socket in a task's directory on which its init accepts exec requests. Init starts each command, so
// that the command has the task's namespaces and limits from the start, even where no other process could enter them.
// The command is killed when its connection closes.
const controlFile = "control"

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
func sendRequest(conn *net.UnixConn, req execinit.ExecRequest, files []*os.File) error {
	data, err := json.Marshal(req)
	if err != nil {
		return err
	}
	if len(data) > execinit.MaxRequestBytes {
		return fmt.Errorf("the command and its environment have %d bytes; the limit is %d", len(data),
			execinit.MaxRequestBytes)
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

package main

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// watchedPath matches the end of a path that belongs to an allocation, a volume, containerd or the edge.
var watchedPath = regexp.MustCompile(
	`(/(allocs|exec|containerd|edge|volumes)/|/containerd-mount|/(sys/fs/cgroup|run)/.*[0-9a-f-]{36}).*`)

// step names the step that a system call has completed, or returns "".
func (t *tracer) step(call syscallInfo, result int) string {
	args := call.args
	switch call.value {
	case unix.SYS_CONNECT:
		return t.connectStep(args[0], t.memory(args[1], int(args[2])))
	case unix.SYS_WRITE:
		if conn := t.daemon[args[0]]; conn != nil {
			return conn.sent(t.memory(args[1], result))
		}
		if data := t.memory(args[1], result); bytes.Contains(data, []byte(`"DROVER_EXEC_TASK=`)) {
			return "request to init"
		}
	case unix.SYS_READ:
		if conn := t.daemon[args[0]]; conn != nil {
			return conn.received(t.memory(args[1], result))
		}
	case unix.SYS_SENDMSG:
		if args[0] == t.edge {
			return "pass sockets to edge"
		}
	case unix.SYS_SENDTO:
		if step := netlinkStep(t.memory(args[1], result)); t.hasWritten || strings.HasPrefix(step, "delete") {
			return step
		}
	case unix.SYS_CLONE:
		if args[0]&unix.CLONE_VFORK != 0 {
			return spawnStep(result)
		}
	case unix.SYS_PIDFD_SEND_SIGNAL:
		if unix.Signal(args[1]) == unix.SIGTERM {
			return "signal SIGTERM"
		}
	}
	return t.fileStep(call)
}

func (t *tracer) connectStep(fd uint64, address []byte) string {
	switch {
	case bytes.Contains(address, []byte("containerd.sock")):
		t.daemon[fd] = newGRPCConn()
	case bytes.Contains(address, []byte("edge.sock.next")):
		t.edge = fd
		return "connect to edge"
	}
	return ""
}

func (t *tracer) fileStep(call syscallInfo) string {
	var verb, path string
	switch args := call.args; call.value {
	case unix.SYS_MKDIRAT:
		verb, path = "mkdir", t.path(args[0], args[1])
	case unix.SYS_UNLINKAT:
		verb, path = "remove", t.path(args[0], args[1])
	case unix.SYS_RENAMEAT, unix.SYS_RENAMEAT2, unix.SYS_LINKAT:
		verb, path = "install", t.path(args[2], args[3])
	case unix.SYS_MOUNT:
		verb, path = "mount", t.path(0, args[1])
	case unix.SYS_UMOUNT2:
		verb, path = "unmount", t.path(0, args[0])
	}

	if verb == "install" && filepath.Base(path) == "alloc.json" {
		t.hasWritten = true
		return recordStep(path)
	}
	if end := watchedPath.FindString(path); end != "" {
		return verb + " " + end
	}
	return ""
}

// path returns the path that the agent passed at an address, resolving the descriptors that it depends on.
func (t *tracer) path(dir, address uint64) string {
	path := unix.ByteSliceToString(t.memory(address, 512))
	if !filepath.IsAbs(path) {
		path = fmt.Sprintf("/proc/self/fd/%d/%s", dir, path)
	}
	rest, ok := strings.CutPrefix(path, "/proc/self/fd/")
	if !ok {
		return path
	}

	fd, rest, _ := strings.Cut(rest, "/")
	target, _ := os.Readlink(fmt.Sprintf("/proc/%d/fd/%s", t.pid, fd)) // empty for the working directory
	return filepath.Join(target, rest)
}

// recordStep describes the contents of an allocation's record.
func recordStep(path string) string {
	var file struct {
		Record struct {
			Stop, Final string
			Ended       bool
			Tasks       map[string]struct{ Phase, Restart string }
		}
	}
	data, err := os.ReadFile(path)
	if err != nil || json.Unmarshal(data, &file) != nil {
		return ""
	}

	r := file.Record
	task := r.Tasks["t"]
	return fmt.Sprintf("record %s restart=%t stop=%t final=%s ended=%t", task.Phase, task.Restart != "", r.Stop != "",
		r.Final, r.Ended)
}

func netlinkStep(message []byte) string {
	if len(message) < unix.NLMSG_HDRLEN || int(binary.NativeEndian.Uint32(message)) != len(message) {
		return ""
	}

	return map[uint16]string{
		unix.RTM_NEWLINK: "add link", unix.RTM_DELLINK: "delete link", unix.RTM_NEWADDR: "add address",
		unix.RTM_NEWROUTE: "add route", unix.RTM_DELROUTE: "delete route", unix.RTM_NEWNEIGH: "add neighbor",
	}[binary.NativeEndian.Uint16(message[4:])]
}

// spawnStep describes a new child process. The parent resumes shortly before the child has its own command line.
func spawnStep(pid int) string {
	for {
		cmdline, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		args := strings.Split(string(cmdline), "\x00")
		if len(args) > 1 && args[1] != "up" && args[1] != "join" {
			if !slices.Contains([]string{"containerd", "edge", "exec-init"}, args[1]) || args[2] == "probe" {
				return "" // it exits by itself
			}
			return "spawn " + args[1]
		}

		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil || bytes.Contains(stat, []byte(") Z ")) {
			return ""
		}
	}
}

package execinit

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"

	"github.com/drover-io/drover/internal/proc"
)

// maxConns limits the connections that init serves concurrently. The Runner's limit for the whole node is lower.
const maxConns = 64

// execSession is one requested command, shared by its connection's goroutine and the main loop.
type execSession struct {
	req  ExecRequest
	fds  []int
	conn *os.File
	done chan struct{} // closed when the command has exited or failed to start

	// Owned by the main loop until done is closed.
	pid    int  // 0 until the command has started
	killed bool // killed because its connection closed
}

// execServer connects the control connections to init's main loop. Only the main loop starts, reaps and kills
// processes.
type execServer struct {
	requests    chan *execSession
	disconnects chan *execSession // sessions whose connections have closed
	running     map[int]*execSession
}

// listen starts accepting requests on the control socket.
func (in *initState) listen() {
	in.server = execServer{requests: make(chan *execSession), disconnects: make(chan *execSession),
		running: map[int]*execSession{}}
	l, err := openControl()
	if err != nil {
		return // the task runs without a control socket
	}
	go func() { // runs until the process exits
		slots := make(chan struct{}, maxConns)
		for {
			conn, err := accept(l)
			if err != nil {
				return
			}
			slots <- struct{}{}
			go func() { // ends when the connection closes
				defer func() { <-slots }()
				in.server.serve(conn)
			}()
		}
	}()
}

// serve passes one request to the main loop, and notifies it when the connection closes.
func (srv *execServer) serve(conn *os.File) {
	defer conn.Close()
	req, fds, err := readRequest(conn)
	if err != nil {
		closeAll(fds)
		respond(conn, ExecResponse{Error: err.Error()})
		return
	}
	s := &execSession{req: req, fds: fds, conn: conn, done: make(chan struct{})}
	srv.requests <- s
	_, _ = io.Copy(io.Discard, conn) // the client sends nothing more, so this waits for EOF
	srv.disconnects <- s
	<-s.done
	if s.killed {
		_ = proc.KillMarked(context.Background(), s.req.Mark) // a process that is blocked in the kernel dies later
	}
}

func closeAll(fds []int) {
	for _, fd := range fds {
		_ = syscall.Close(fd)
	}
}

// respond sends a response. Write errors are ignored, because serve detects a closed connection.
func respond(conn *os.File, resp ExecResponse) {
	data, _ := json.Marshal(resp)
	_, _ = conn.Write(append(data, '\n'))
}

// execute starts a requested command.
func (in *initState) execute(s *execSession) {
	defer closeAll(s.fds)
	files := s.fds
	if s.req.TTY && len(files) == 1 {
		files = []int{files[0], files[0], files[0]}
	}
	attr := &syscall.ProcAttr{Env: s.req.Env, Dir: s.req.Dir, Sys: &syscall.SysProcAttr{Setsid: true,
		Setctty: s.req.TTY, Pdeathsig: syscall.SIGKILL}}
	for _, fd := range files {
		attr.Files = append(attr.Files, uintptr(fd))
	}
	if u := s.req.User; u != nil {
		attr.Sys.Credential = &syscall.Credential{Uid: u.UID, Gid: u.GID, Groups: u.Groups}
	}
	_ = WriteKernelFile("/proc/self/oom_score_adj", "0") // the command must not inherit init's OOM protection
	pid, err := in.cgroup.ForkExec(s.req.Command, s.req.Args, attr)
	_ = WriteKernelFile("/proc/self/oom_score_adj", "-1000")
	if err != nil {
		respond(s.conn, ExecResponse{Error: fmt.Sprintf("execute %s: %v", s.req.Command, explainExecError(err)),
			Missing: errors.Is(err, syscall.ENOENT)})
		close(s.done)
		return
	}
	s.pid = pid
	in.server.running[pid] = s
	respond(s.conn, ExecResponse{PID: pid})
}

// reportExit sends the exit code of a requested command.
func (in *initState) reportExit(pid int, ws syscall.WaitStatus) {
	s := in.server.running[pid]
	if s == nil {
		return
	}
	delete(in.server.running, pid)
	respond(s.conn, ExecResponse{Ended: true, Code: exitCode(ws)})
	close(s.done)
}

// exitCode converts a wait status to an exit code, with 128+n for signal n like a shell.
func exitCode(ws syscall.WaitStatus) int {
	if ws.Signaled() {
		return 128 + int(ws.Signal())
	}
	return ws.ExitStatus()
}

// killSession kills a command whose client has disconnected, and its descendants.
func (in *initState) killSession(s *execSession) {
	if s.pid == 0 || in.server.running[s.pid] == nil {
		return // already exited; its background processes now belong to the task
	}
	_ = syscall.Kill(s.pid, syscall.SIGSTOP) // prevents it from forking
	proc.KillDescendants(s.pid)
	_ = syscall.Kill(s.pid, syscall.SIGKILL)
	s.killed = true
}

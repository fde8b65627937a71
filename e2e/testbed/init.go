package testbed

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"sync"
	"syscall"

	"github.com/moby/sys/mountinfo"
)

// request is a command for a machine's init, sent as one line of JSON.
type request struct {
	Op     string   // start, adopt, signal, status, keep
	Args   []string `json:",omitempty"`
	Env    []string `json:",omitempty"`
	Log    string   `json:",omitempty"` // file that the output is appended to
	PID    int      `json:",omitempty"` // in the machine's PID namespace
	Signal int      `json:",omitempty"`
}

// reply is the response of a machine's init to a request.
type reply struct {
	PID   int    `json:",omitempty"`
	Alive bool   `json:",omitempty"`
	Code  int    `json:",omitempty"` // exit code of a process that is not alive; 128 + signal when killed
	Error string `json:",omitempty"`
}

// initServer is a machine's init process. It starts processes on request, reaps orphans, and exits when its parent
// does.
type initServer struct {
	mu       sync.Mutex
	exits    map[int]int // exit codes of reaped processes, by PID
	owned    map[int]bool
	detached bool
}

// runInit is the main function of a machine's init.
func runInit() int {
	if err := prepare(os.Args[2:]); err != nil {
		fmt.Fprintln(os.Stderr, "prepare machine:", err)
		return 1
	}
	s := &initServer{exits: map[int]int{}, owned: map[int]bool{}}
	children := make(chan os.Signal, 64)
	signal.Notify(children, syscall.SIGCHLD)
	signal.Ignore(syscall.SIGHUP, syscall.SIGINT, syscall.SIGPIPE)
	var wg sync.WaitGroup
	wg.Go(func() {
		for range children {
			s.reap()
		}
	})
	out := json.NewEncoder(os.Stdout)
	in := bufio.NewScanner(os.Stdin)
	for in.Scan() {
		var req request
		r := reply{}
		if err := json.Unmarshal(in.Bytes(), &req); err != nil {
			r.Error = err.Error()
		} else {
			r = s.serve(req)
		}
		if err := out.Encode(r); err != nil && !s.detached {
			return 1
		}
	}
	if s.detached {
		select {} // until the init is killed, and the machine with it
	}
	return 0 // the parent has exited; the kernel now kills everything in this PID namespace
}

// prepare mounts the machine's own /proc, /run and boot ID. args holds the path of the boot ID file, or is empty for a
// machine that shares the host's mounts and processes.
func prepare(args []string) error {
	if len(args) == 0 {
		return nil
	}
	if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make mounts private: %w", err)
	}
	if err := syscall.Mount("proc", "/proc", "proc", syscall.MS_NOSUID|syscall.MS_NODEV|syscall.MS_NOEXEC,
		""); err != nil {
		return fmt.Errorf("mount /proc: %w", err)
	}
	if err := detachBelow("/run"); err != nil {
		return err
	}
	if err := syscall.Mount("tmpfs", "/run", "tmpfs", syscall.MS_NOSUID|syscall.MS_NODEV, "mode=755"); err != nil {
		return fmt.Errorf("mount /run: %w", err)
	}
	if err := syscall.Mount(args[0], "/proc/sys/kernel/random/boot_id", "", syscall.MS_BIND, ""); err != nil {
		return fmt.Errorf("mount boot ID: %w", err)
	}
	return nil
}

// detachBelow drops this machine's copies of the host's mounts below a directory. Covering them would leave them in the
// mount table, where `drover uninstall` would find the containers of other tests.
func detachBelow(dir string) error {
	mounts, err := mountinfo.GetMounts(mountinfo.PrefixFilter(dir))
	if err != nil {
		return fmt.Errorf("list the mounts below %s: %w", dir, err)
	}

	for _, m := range slices.Backward(mounts) {
		// This fails if the host has removed the mount point meanwhile, or if a user namespace has locked the mount.
		if m.Mountpoint != dir {
			_ = syscall.Unmount(m.Mountpoint, syscall.MNT_DETACH)
		}
	}
	return nil
}

func (s *initServer) serve(req request) reply {
	switch req.Op {
	case "start":
		return s.start(req)
	case "adopt":
		s.mu.Lock()
		defer s.mu.Unlock()
		s.owned[req.PID] = true
		return reply{}
	case "signal":
		if err := syscall.Kill(req.PID, syscall.Signal(req.Signal)); err != nil {
			return reply{Error: err.Error()}
		}
		return reply{}
	case "status":
		s.mu.Lock()
		defer s.mu.Unlock()
		code, exited := s.exits[req.PID]
		return reply{PID: req.PID, Alive: s.owned[req.PID] && !exited, Code: code}
	case "keep":
		s.detached = true
		return reply{}
	}
	return reply{Error: fmt.Sprintf("unknown operation %q", req.Op)}
}

func (s *initServer) start(req request) reply {
	logFile, err := os.OpenFile(req.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return reply{Error: err.Error()}
	}
	defer closeAll(logFile)
	cmd := exec.Command(req.Args[0], req.Args[1:]...)
	cmd.Env = req.Env
	cmd.Stdout = logFile
	cmd.Stderr = logFile
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	s.mu.Lock() // record the PID before the child can be reaped
	defer s.mu.Unlock()
	if err := cmd.Start(); err != nil {
		return reply{Error: err.Error()}
	}
	pid := cmd.Process.Pid
	s.owned[pid] = true
	delete(s.exits, pid)
	return reply{PID: pid}
}

// reap collects every child that has exited, including adopted orphans.
func (s *initServer) reap() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		var ws syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &ws, syscall.WNOHANG, nil)
		if pid <= 0 || (err != nil && !errors.Is(err, syscall.EINTR)) {
			return
		}
		if !s.owned[pid] {
			continue
		}
		s.exits[pid] = ws.ExitStatus()
		if ws.Signaled() {
			s.exits[pid] = 128 + int(ws.Signal())
		}
	}
}

func closeAll(cs ...io.Closer) {
	for _, c := range cs {
		_ = c.Close() // no caller depends on these files being flushed
	}
}

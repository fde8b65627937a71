package testbed

import (
	"bytes"
	"fmt"
	"os"
	"sync"
	"syscall"
)

// localMachine replaces a machine where namespaces are not available. It runs ordinary processes on the host.
type localMachine struct {
	initServer
	wg sync.WaitGroup
}

func newLocalMachine() *localMachine {
	return &localMachine{initServer: initServer{exits: map[int]int{}, owned: map[int]bool{}}}
}

// serve handles a request like a machine's init. It reaps only the processes that it started, because the program has
// other children.
func (l *localMachine) serve(req request) (reply, error) {
	r := l.initServer.serve(req)
	if r.Error != "" {
		return r, fmt.Errorf("%s: %s", req.Op, r.Error)
	}
	if req.Op == "start" {
		l.wg.Go(func() {
			var ws syscall.WaitStatus
			if _, err := syscall.Wait4(r.PID, &ws, 0, nil); err != nil {
				return
			}
			l.mu.Lock()
			defer l.mu.Unlock()
			l.exits[r.PID] = ws.ExitStatus()
			if ws.Signaled() {
				l.exits[r.PID] = 128 + int(ws.Signal())
			}
		})
	}
	return r, nil
}

// anyPID returns the PID of a started process that is still running, or 0 if there is none.
func (l *localMachine) anyPID() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	for pid := range l.owned {
		if _, exited := l.exits[pid]; !exited {
			return pid
		}
	}
	return 0
}

// processes returns the started processes and the tasks whose directories are on the machine's disk.
func (l *localMachine) processes(dir string) []Process {
	var ps []Process
	for _, pid := range pids() {
		l.mu.Lock()
		_, exited := l.exits[pid]
		own := l.owned[pid] && !exited
		l.mu.Unlock()
		if !own {
			environ, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
			if err != nil || pid == os.Getpid() || !bytes.Contains(environ, []byte("="+dir+"/")) {
				continue
			}
		}
		if p, err := readProcess(pid); err == nil {
			ps = append(ps, p)
		}
	}
	return ps
}

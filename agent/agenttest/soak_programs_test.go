package agenttest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"syscall"

	"github.com/drover-io/drover/internal/soak"
	"github.com/drover-io/drover/internal/soak/workload"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
)

// programs runs the soak test's workload as the tasks of a node's fake driver.
type programs struct {
	node    *Node
	servers sync.WaitGroup

	mu      sync.Mutex
	running []*program
	started int
}

// program is one run of a task.
type program struct {
	*workload.Program
	of       *programs
	process  soak.Process
	listener net.Listener // nil unless it is a server
}

func runPrograms(n *Node) *programs {
	all := &programs{node: n}
	n.Machine.Launch(all.launch)
	return all
}

func (all *programs) launch(spec runtime.TaskSpec) (fake.Program, error) {
	mounts := map[string]string{"/alloc": spec.Dirs.Alloc, "/local": spec.Dirs.Local}
	for _, v := range spec.Volumes {
		mounts[v.Destination] = v.Source
	}
	run, err := workload.Start(spec.Env, func(path string) string { return mounts[path] })
	if run == nil {
		return nil, err
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	all.started++
	p := &program{Program: run, of: all}
	p.process = soak.Process{Node: all.node.index, ID: fmt.Sprint(all.node.Name, "/", all.started), Env: spec.Env,
		Transport: p}
	// A task can start while its agent is being killed. Its host is then down, and it listens when that is back.
	if err := p.listen(); errors.Is(err, syscall.EADDRINUSE) {
		return nil, err
	}
	all.running = append(all.running, p)
	return p, nil
}

func (all *programs) list() (processes []soak.Process) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, p := range all.running {
		processes = append(processes, p.process)
	}
	return processes
}

// listenAgain restores the tasks' listeners: killing an agent closes all listeners of its simulated host.
func (all *programs) listenAgain() (err error) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, p := range all.running {
		err = errors.Join(err, p.listen())
	}
	return err
}

func (p *program) listen() error {
	if p.Port() == "" {
		return nil
	}
	ln, err := p.of.node.Host.Listen(context.Background(), ":"+p.Port())
	if err != nil {
		return err
	}
	p.listener = ln
	p.of.servers.Go(func() {
		server := &http.Server{Handler: p}
		_ = server.Serve(ln) // until the listener is closed
		server.Close()
	})
	return nil
}

func (p *program) Signal(sig syscall.Signal) {
	if sig == syscall.SIGHUP {
		p.Reload()
	}
}

func (p *program) Close() {
	p.of.mu.Lock()
	defer p.of.mu.Unlock()
	p.of.running = slices.DeleteFunc(p.of.running, func(o *program) bool { return o == p })
	if p.listener != nil {
		p.listener.Close()
	}
}

// RoundTrip calls the program without the network.
func (p *program) RoundTrip(req *http.Request) (*http.Response, error) {
	p.of.mu.Lock()
	defer p.of.mu.Unlock()
	if !slices.Contains(p.of.running, p) {
		return nil, syscall.ECONNREFUSED
	}
	w := httptest.NewRecorder()
	p.ServeHTTP(w, req)
	return w.Result(), nil
}

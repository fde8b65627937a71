package fleet

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/e2e/gauge"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// electionTimeout limits how long the servers may take to elect a leader.
const electionTimeout = time.Minute

// Server is a process of the real binary that runs as a server on the loopback interface.
type Server struct {
	Name   string
	Dir    string // holds its data and its log
	API    *api.Client
	Client api.Config // the configuration of API, for further clients
	Peer   string     // address of the peer listener

	drover, config string
	hostPort       string // address of the API
	joinToken      string // for workers; "" in an open cluster
	id             string // cached node ID

	wg      sync.WaitGroup
	mu      sync.Mutex
	cmd     *exec.Cmd
	exited  chan struct{}
	pastCPU time.Duration // CPU time of its earlier processes
}

// Servers are the servers of one cluster.
type Servers []*Server

// Options describes the servers of a cluster.
type Options struct {
	Drover  string // path of the binary
	Dir     string // must be on a disk
	Servers int
	Open    bool // no TLS and no tokens
}

// StartServers starts the servers of a new cluster and waits for a leader.
func StartServers(ctx context.Context, o Options) (Servers, error) {
	if _, fileSystem := gauge.DiskOf(o.Dir); fileSystem == "tmpfs" || fileSystem == "ramfs" {
		return nil, fmt.Errorf("%s is in memory (%s), where fsync does nothing; use --dir to choose a directory on a "+
			"disk", o.Dir, fileSystem)
	}
	ports, portsErr := FreePorts(3 * o.Servers)
	founding, err := trust.NewFounding()
	if err := errors.Join(portsErr, err); err != nil {
		return nil, err
	}
	var join []string
	for i := range o.Servers {
		join = append(join, fmt.Sprintf("\"127.0.0.1:%d\"", ports[3*i+2]))
	}
	var all Servers
	for i := range o.Servers {
		s, err := newServer(o, fmt.Sprintf("s%d", i+1), ports[3*i:3*i+3], join, founding)
		if err == nil {
			err = s.Start()
		}
		if err != nil {
			return nil, errors.Join(err, all.Close())
		}
		all = append(all, s)
	}
	if !o.Open {
		err = all.authorize(ctx, founding)
	}
	if err == nil {
		err = all.waitVoters(ctx)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("create the cluster: %w", err), all.Close())
	}
	return all, nil
}

// waitVoters waits until every server serves the API and is a voter.
func (all Servers) waitVoters(ctx context.Context) error {
	_, err := waitfor.Poll(ctx, electionTimeout, 50*time.Millisecond, func(ctx context.Context) error {
		for _, s := range all {
			if err := testbed.CheckVoters(ctx, s.API, len(all)); err != nil {
				return err
			}
		}
		return nil
	})
	return err
}

func newServer(o Options, name string, ports []int, join []string, founding trust.Founding) (*Server, error) {
	s := &Server{Name: name, Dir: filepath.Join(o.Dir, name), drover: o.Drover,
		hostPort: fmt.Sprintf("127.0.0.1:%d", ports[0]), Peer: fmt.Sprintf("127.0.0.1:%d", ports[1])}
	if err := os.MkdirAll(s.Dir, 0o755); err != nil {
		return nil, err
	}
	s.config = filepath.Join(s.Dir, "agent.hcl")
	text := fmt.Sprintf(`name      = %q
data_dir  = %q
bind_addr = "127.0.0.1"
log_level = "warn"

ports {
  http = %d
  rpc  = %d
  serf = %d
}

server {
  enabled          = true
  bootstrap_expect = %d
  retry_join       = [%s]
  lease_only       = true # its nodes are simulated
}
`, name, filepath.Join(s.Dir, "data"), ports[0], ports[1], ports[2], o.Servers, strings.Join(join, ", "))
	if !o.Open {
		text += fmt.Sprintf("join_token = %q\n", founding.Token())
	}
	if err := os.WriteFile(s.config, []byte(text), 0o600); err != nil {
		return nil, err
	}
	var err error
	s.Client = api.Config{Addr: "http://" + s.hostPort}
	s.API, err = api.New(s.Client)
	return s, err
}

// FreePorts returns n unused TCP ports on the loopback interface.
func FreePorts(n int) ([]int, error) {
	var ports []int
	var reserved []net.Listener
	defer func() {
		for _, l := range reserved {
			_ = l.Close() // it only reserved the port
		}
	}()
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		reserved = append(reserved, l)
		ports = append(ports, l.Addr().(*net.TCPAddr).Port)
	}
	return ports, nil
}

// Start starts the server's process on its data directory.
func (s *Server) Start() error {
	out, err := os.OpenFile(filepath.Join(s.Dir, "agent.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	cmd := exec.Command(s.drover, "agent", "--config", s.config)
	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return errors.Join(err, out.Close())
	}
	exited := make(chan struct{})
	s.mu.Lock()
	s.cmd, s.exited = cmd, exited
	s.mu.Unlock()
	s.wg.Go(func() {
		defer close(exited)
		_ = cmd.Wait()  // it was killed, or its log has the reason
		_ = out.Close() // only the child wrote to it
	})
	return nil
}

// Kill sends SIGKILL to the process and waits for it to exit.
func (s *Server) Kill() error {
	used, err := s.Usage()
	if err != nil {
		return err
	}
	s.mu.Lock()
	cmd, exited := s.cmd, s.exited
	s.mu.Unlock()
	if err := cmd.Process.Kill(); err != nil {
		return fmt.Errorf("kill server %s: %w", s.Name, err)
	}
	<-exited
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pastCPU = used.CPU
	return nil
}

// Alive reports whether the process is running.
func (s *Server) Alive() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.exited:
		return false
	default:
		return true
	}
}

// PID returns the ID of the current process.
func (s *Server) PID() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cmd.Process.Pid
}

// Usage returns the CPU time of all the server's processes and the memory of the current one.
func (s *Server) Usage() (gauge.Usage, error) {
	u, err := gauge.ReadUsage(s.PID())
	s.mu.Lock()
	defer s.mu.Unlock()
	u.CPU += s.pastCPU
	return u, err
}

// State returns a summary of the server's local state.
func (s *Server) State(ctx context.Context) (*api.StateView, error) {
	v, _, err := s.API.State(ctx, api.QueryOptions{Stale: true})
	return v, err
}

// ID returns the server's node ID.
func (s *Server) ID(ctx context.Context) (string, error) {
	if s.id == "" {
		self, err := s.API.AgentSelf(ctx)
		if err != nil {
			return "", err
		}
		s.id = self.NodeID
	}
	return s.id, nil
}

// Close kills every process and waits for it to exit. It does not remove the data.
func (all Servers) Close() error {
	var errs []error
	for _, s := range all {
		if s.Alive() {
			errs = append(errs, s.Kill())
		}
		s.wg.Wait()
		s.API.Close()
	}
	return errors.Join(errs...)
}

// Leader returns the current leader.
func (all Servers) Leader(ctx context.Context) (*Server, error) {
	err := errors.New("no server is running")
	for _, s := range all {
		if !s.Alive() {
			continue
		}
		callCtx, cancel := context.WithTimeout(ctx, 2*time.Second)
		var v *api.StateView
		v, _, err = s.API.State(callCtx, api.QueryOptions{})
		cancel()
		if err != nil {
			continue
		}
		for _, l := range all {
			if id, idErr := l.ID(ctx); idErr == nil && id == v.NodeID {
				return l, nil
			}
		}
	}
	return nil, fmt.Errorf("find the leader: %w", err)
}

// WaitLeader waits until the cluster has a leader and returns it.
func (all Servers) WaitLeader(ctx context.Context, limit time.Duration) (l *Server, err error) {
	_, err = waitfor.Poll(ctx, limit, 50*time.Millisecond, func(ctx context.Context) error {
		l, err = all.Leader(ctx)
		return err
	})
	return l, err
}

// Rows returns the largest number of rows that any running server has in a table. In Raft, an entry that any server has
// applied is committed.
func (all Servers) Rows(ctx context.Context, table string) int {
	maxRows := 0
	for _, s := range all {
		if !s.Alive() {
			continue
		}
		callCtx, cancel := context.WithTimeout(ctx, 2*time.Second)
		if v, err := s.State(callCtx); err == nil {
			maxRows = max(maxRows, v.Rows(table))
		}
		cancel()
	}
	return maxRows
}

// WaitIdle waits until all servers have been at the same index for the duration idle, and returns their states.
func (all Servers) WaitIdle(ctx context.Context, limit, idle time.Duration) (views []*api.StateView, err error) {
	var index uint64
	since := time.Now()
	_, err = waitfor.Poll(ctx, limit, 100*time.Millisecond, func(ctx context.Context) error {
		views = nil
		for _, s := range all {
			v, err := s.State(ctx)
			if err != nil {
				return fmt.Errorf("read the state of server %s: %w", s.Name, err)
			}
			if v.Index != index {
				index, since = v.Index, time.Now()
			}
			views = append(views, v)
		}
		if elapsed := time.Since(since); elapsed < idle {
			return fmt.Errorf("the servers are at index %d and still applying entries", index)
		}
		return nil
	})
	return views, err
}

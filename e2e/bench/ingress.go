package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/vishvananda/netlink"

	"github.com/drover-io/drover/e2e/gauge"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/network/edge"
	"github.com/drover-io/drover/state"
)

const (
	backendAddr = "127.0.0.1:8080" // an nginx that is the backend of both proxies
	nginxAddr   = "127.0.0.1:8081"
	edgeAddr    = "127.0.0.1:80"
)

func ingressFlags(b *bench, f *flag.FlagSet) func(context.Context) error {
	b.addRunsFlag(f)
	clients := f.Int("clients", 32, "number of concurrent connections")
	duration := f.Duration("for", 5*time.Second, "duration of the load on each proxy in a run")
	return func(ctx context.Context) (err error) {
		lo, err := netlink.LinkByName("lo")
		if err == nil {
			err = netlink.LinkSetUp(lo)
		}
		if err != nil {
			return fmt.Errorf("set up loopback: %w", err)
		}
		return (&ingressBench{bench: b, clients: *clients, duration: *duration}).measure(ctx)
	}
}

// ingressBench compares `drover edge` with Debian's nginx. Both forward the same requests to the same backend and write
// an access log.
type ingressBench struct {
	*bench
	clients  int
	duration time.Duration
}

func (i *ingressBench) measure(ctx context.Context) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	page, err := i.startNginx(ctx, &running, "page", backendAddr, `return 200 "a page of some bytes\n";`)
	if err != nil {
		return err
	}
	nginxPID, err := i.startNginx(ctx, &running, "proxy", nginxAddr,
		`proxy_pass http://page; proxy_http_version 1.1; proxy_set_header Connection "";`)
	if err != nil {
		return err
	}
	edgePID, stop, err := i.startEdge(ctx, &running)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	cost := map[int]*result{nginxPID: i.newResult("nginx, CPU time per request", "µs"),
		edgePID: i.newResult("ingress, CPU time per request", "µs")}
	rate := map[int]*result{nginxPID: i.newResult("nginx, requests", "/s"), edgePID: i.newResult("ingress, requests",
		"/s")}
	ratio := i.newTarget("ingress ÷ nginx, CPU time per request", "×", atMost, 2.5)
	for run := range i.runs {
		logf("run %d of %d", run+1, i.runs)
		for _, at := range []struct {
			pid  int
			addr string
		}{{nginxPID, nginxAddr}, {edgePID, edgeAddr}} {
			n, used, err := i.load(ctx, at.pid, at.addr)
			if err != nil {
				return fmt.Errorf("send requests to %s: %w", at.addr, err)
			}
			cost[at.pid].add(float64(used.Microseconds()) / float64(n))
			rate[at.pid].add(float64(n) / i.duration.Seconds())
		}
		ratio.add(cost[edgePID].values[run] / cost[nginxPID].values[run])
	}
	_, err = gauge.ReadUsage(page) // fails if the backend has exited
	return err
}

// startNginx starts an nginx with one server block. It is killed when ctx is done.
func (i *ingressBench) startNginx(ctx context.Context, running *sync.WaitGroup,
	name, addr, directives string) (pid int, err error) {
	dir := filepath.Join(i.dir, name)
	conf := fmt.Sprintf(`daemon off; master_process off; pid nginx.pid; error_log error.log;
events { worker_connections 4096; }
http {
  access_log access.log;
  client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi;
  scgi_temp_path scgi; keepalive_requests 1000000000;
  upstream page { server %s; keepalive 64; keepalive_requests 1000000000; }
  server { listen %s; location / { %s } }
}
`, backendAddr, addr, directives)
	path := filepath.Join(dir, "nginx.conf")
	if err := errors.Join(os.Mkdir(dir, 0o755), os.WriteFile(path, []byte(conf), 0o644)); err != nil {
		return 0, err
	}
	cmd := exec.CommandContext(ctx, "nginx", "-p", dir, "-e", "error.log", "-c", path)
	cmd.Stderr = os.Stderr
	// like the edge, because the kernel shares CPU time between sessions
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return 0, fmt.Errorf("start nginx, which `dist/deps.sh` installs: %w", err)
	}
	running.Go(func() { _ = cmd.Wait() })
	return cmd.Process.Pid, waitResponding(ctx, addr)
}

// startEdge starts the edge process of the binary under test.
func (i *ingressBench) startEdge(ctx context.Context, running *sync.WaitGroup) (pid int, stop func() error, err error) {
	to := netip.MustParseAddrPort(backendAddr)
	p := edge.New(edge.Config{Exe: i.drover, Dir: filepath.Join(i.dir, "edge"), ResolvConf: "/etc/resolv.conf",
		Addr: netip.MustParseAddrPort("127.0.0.1:53"), Web: to.Addr(), Access: filepath.Join(i.dir, "edge.access.log"),
		Log: hclog.NewNullLogger()})
	running.Go(func() { _ = p.Run(ctx) })
	p.Tell(edge.View{Table: &state.NetTable{Index: 1, Range: netip.MustParsePrefix(state.DefaultPodRange),
		Nodes: []state.NetNode{{Number: 1, HostIP: to.Addr()}},
		Services: []state.NetService{{Namespace: "default", Name: "web", Number: 1,
			Endpoints: []state.Endpoint{{AllocID: "a", Node: 1, Port: int(to.Port())}},
			Routes:    []state.Route{{Rule: "Host(`web.example.com`)"}}}}}})
	if err := waitResponding(ctx, edgeAddr); err != nil {
		return 0, nil, errors.Join(err, p.Stop())
	}
	pid, err = childPID("drover-edge")
	return pid, p.Stop, err
}

// childPID returns the PID of the child process with the given name.
func childPID(name string) (int, error) {
	lists, err := filepath.Glob("/proc/self/task/*/children")
	for _, list := range lists {
		pids, _ := os.ReadFile(list) // empty if the thread has exited
		for pid := range strings.FieldsSeq(string(pids)) {
			if comm, _ := os.ReadFile("/proc/" + pid + "/comm"); strings.TrimSpace(string(comm)) == name {
				return strconv.Atoi(pid)
			}
		}
	}
	return 0, errors.Join(fmt.Errorf("child process %s not found", name), err)
}

func waitResponding(ctx context.Context, addr string) error {
	_, err := waitfor.Poll(ctx, 20*time.Second, 20*time.Millisecond, func(context.Context) error {
		return getOnce(addr)
	})
	return err
}

func getOnce(addr string) error {
	c, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer c.Close()
	return get(c, bufio.NewReader(c))
}

// get requests the page over a keep-alive connection.
func get(c net.Conn, in *bufio.Reader) error {
	if _, err := io.WriteString(c, "GET /index.html HTTP/1.1\r\nHost: web.example.com\r\nUser-Agent: bench\r\n"+
		"Accept: */*\r\n\r\n"); err != nil {
		return err
	}
	r, err := http.ReadResponse(in, nil)
	if err != nil {
		return err
	}
	defer r.Body.Close()
	if _, err = io.Copy(io.Discard, r.Body); err == nil && r.StatusCode != http.StatusOK {
		err = fmt.Errorf("unexpected status %s", r.Status)
	}
	return err
}

// load sends requests to a proxy over many concurrent connections. It returns their number and the proxy's CPU time.
func (i *ingressBench) load(ctx context.Context, pid int, addr string) (n int64, used time.Duration, err error) {
	before, err := gauge.ReadUsage(pid)
	if err != nil {
		return 0, 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, i.duration)
	defer cancel()
	var done atomic.Int64
	errs := make([]error, i.clients)
	var all sync.WaitGroup
	for client := range i.clients {
		all.Go(func() {
			c, err := net.Dial("tcp", addr)
			if err != nil {
				errs[client] = err
				return
			}
			defer c.Close()
			for in := bufio.NewReader(c); ctx.Err() == nil && errs[client] == nil; done.Add(1) {
				errs[client] = get(c, in)
			}
		})
	}
	all.Wait()
	after, err := gauge.ReadUsage(pid)
	return done.Load(), after.CPU - before.CPU, errors.Join(append(errs, err)...)
}

package main

import (
	"bufio"
	"bytes"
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

	edgeAccessLog = "edge.access.log"
)

// nginxProxy makes nginx send the same headers as the ingress, and keep its connections to the backend open.
const nginxProxy = `proxy_pass http://page; proxy_http_version 1.1; proxy_set_header Connection "";
  proxy_set_header Host $http_host; proxy_set_header X-Forwarded-Host $http_host;
  proxy_set_header X-Forwarded-For $remote_addr; proxy_set_header X-Real-Ip $remote_addr;
  proxy_set_header X-Forwarded-Proto $scheme; proxy_set_header X-Forwarded-Port $server_port;`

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

func (i *ingressBench) measure(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	page, err := i.startNginx(ctx, &running, "page", backendAddr, `return 200 "a page of some bytes\n";`)
	if err != nil {
		return err
	}
	nginxPID, err := i.startNginx(ctx, &running, "proxy", nginxAddr, nginxProxy)
	if err != nil {
		return err
	}
	err = i.withEdge(ctx, routeTable(1), func(_ *edge.Process, pid int) error { return i.compare(ctx, nginxPID, pid) })
	if err == nil {
		err = i.measureRoutes(ctx)
	}
	if err == nil {
		_, err = gauge.ReadUsage(page) // fails if the backend has exited
	}
	return err
}

// compare measures the cost of a request in both proxies.
func (i *ingressBench) compare(ctx context.Context, nginxPID, edgePID int) error {
	cost := map[int]*result{nginxPID: i.newResult("nginx, CPU time per request", "µs"),
		edgePID: i.newResult("ingress, CPU time per request", "µs")}
	rate := map[int]*result{nginxPID: i.newResult("nginx, requests", "/s"), edgePID: i.newResult("ingress, requests",
		"/s")}
	ratio := i.newTarget("ingress ÷ nginx, CPU time per request", "×", atMost, 2)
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
	log, err := os.ReadFile(filepath.Join(i.dir, edgeAccessLog))
	if bytes.Contains(log, []byte(`"lost":`)) {
		ratio.failure = "the ingress dropped lines of its access log"
	}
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

// withEdge calls f while an edge process of the binary under test serves a table.
func (i *ingressBench) withEdge(ctx context.Context, t *state.NetTable, f func(p *edge.Process, pid int) error) error {
	p := edge.New(edge.Config{Exe: i.drover, Dir: filepath.Join(i.dir, "edge"), ResolvConf: "/etc/resolv.conf",
		Addr: netip.MustParseAddrPort("127.0.0.1:53"), Web: netip.MustParseAddrPort(edgeAddr).Addr(),
		Access: filepath.Join(i.dir, edgeAccessLog), Log: hclog.NewNullLogger()})
	runCtx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { _ = p.Run(runCtx) })
	p.Tell(edge.View{Table: t})
	var pid int
	err := waitResponding(ctx, edgeAddr)
	if err == nil {
		pid, err = childPID("drover-edge")
	}
	if err == nil {
		err = f(p, pid)
	}
	cancel()
	running.Wait()
	if err = errors.Join(err, p.Stop()); err != nil {
		return err
	}
	_, err = waitfor.Poll(ctx, 20*time.Second, 20*time.Millisecond, func(context.Context) error {
		if syscall.Kill(pid, 0) == nil {
			return errors.New("the edge process is still running")
		}
		return nil
	})
	return err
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
	return get(c, bufio.NewReader(c), http.StatusOK)
}

// get requests the page over a keep-alive connection.
func get(c net.Conn, in *bufio.Reader, wantStatus int) error {
	if _, err := io.WriteString(c, "GET /index.html HTTP/1.1\r\nHost: web.example.com\r\nUser-Agent: bench\r\n"+
		"Accept: */*\r\n\r\n"); err != nil {
		return err
	}
	r, err := http.ReadResponse(in, nil)
	if err != nil {
		return err
	}
	defer r.Body.Close()
	if _, err = io.Copy(io.Discard, r.Body); err == nil && r.StatusCode != wantStatus {
		err = fmt.Errorf("unexpected status %s", r.Status)
	}
	return err
}

// load sends requests to a proxy over many concurrent connections. It returns their number and the proxy's CPU time.
func (i *ingressBench) load(ctx context.Context, pid int, addr string) (n int64, used time.Duration, err error) {
	before, err := gauge.CPUTime(pid)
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
				errs[client] = get(c, in, http.StatusOK)
			}
		})
	}
	all.Wait()
	after, err := gauge.CPUTime(pid)
	return done.Load(), after - before, errors.Join(append(errs, err)...)
}

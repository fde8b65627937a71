package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/network"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/checks"
	"github.com/drover-io/drover/state"
)

// Limits on the concurrent health checks of one allocation, which may define thousands. The node has no limit, because
// checks that hang would use it up.
const (
	maxScriptProbes  = 8
	maxNetworkProbes = 64
)

// prober runs the health checks of this node's allocations.
type prober struct {
	c     *Client
	slots limit.Queue[probeQueue]
}

// probeQueue identifies the checks that wait for each other.
type probeQueue struct {
	allocID string
	script  bool
}

func newProber(c *Client) *prober { return &prober{c: c} }

// probe returns the function that probes a check. The check is resolved at its first probe, and again after an error.
func (p *prober) probe(in runtime.StepInput, def state.GroupCheck) runtime.Probe {
	var execErr error
	host := &checks.Host{
		Enter: func(ctx context.Context, _ *checks.Check) (func(), error) { return p.acquire(ctx, in.Alloc.ID, def) },
		Exec: func(ctx context.Context, task string, command []string, out io.Writer) (code int, _ error) {
			if def.Probe != nil && def.Probe.FromImage {
				if command, execErr = p.c.runner.ImageHealthCommand(ctx, in.Alloc.ID, task); execErr != nil {
					return -1, execErr
				}
			}
			code, execErr = p.c.runner.ExecCheck(ctx, in.Alloc.ID, task, command, out)
			return code, execErr
		},
	}
	var check *checks.Check
	return func(ctx context.Context) (status, output string) {
		if check == nil || check.Problem != "" {
			check, host.Dial = p.resolve(in, def)
			host.Dial = notifyRefused(host.Dial, in.Refused)
		}
		result, _ := host.Probe(ctx, check)
		if isNodeFault(def, execErr) {
			return state.CheckPending, result.Output
		}
		if result.Slow {
			in.Slow()
		}
		if result.ClientError {
			in.ClientError()
		}
		return result.Status, result.Output
	}
}

// isNodeFault reports whether the error with which a script failed to start says nothing about its task.
func isNodeFault(def state.GroupCheck, err error) bool {
	driverDown := def.Probe != nil && errors.Is(err, runtime.ErrUnavailable)
	return driverDown || errors.Is(err, syscall.ENOSPC)
}

// notifyRefused returns a dialer that calls refused with each address that refuses a connection.
func notifyRefused(dial checks.Dial, refused func(netip.AddrPort)) checks.Dial {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := dial(ctx, addr)
		if errors.Is(err, syscall.ECONNREFUSED) {
			if target, err := netip.ParseAddrPort(strings.Replace(addr, "localhost:", "127.0.0.1:", 1)); err == nil {
				refused(target)
			}
		}
		return conn, err
	}
}

// resolve completes a check with the values that only its node knows, and returns the function that connects for it.
func (p *prober) resolve(in runtime.StepInput, def state.GroupCheck) (*checks.Check, checks.Dial) {
	c, dial := &checks.Check{ServiceCheck: *def.ServiceCheck, Service: def.Service, Task: def.Task}, p.c.cfg.Dial
	c.Strict = def.Probe != nil
	if def.Probe != nil && def.Probe.FromImage {
		c.Command = "HEALTHCHECK" // names it in errors
	}
	if def.Type == state.CheckScript || !isLoopback(def.Address) || isForwarded(in.Alloc.Ports, def.Port) {
		def.Address = ""
	}
	// A probe must reach only the loopback interface that the group's tasks use.
	switch {
	case def.Address == "" || in.Group.UsesHostNetwork():
	case in.Alloc.Slot > 0 && p.c.pods != nil:
		dial = func(ctx context.Context, addr string) (net.Conn, error) {
			return network.DialFrom(ctx, p.c.pods.NetNS(in.Alloc.ID), addr)
		}
	default:
		def.Address = ""
	}
	if err := expandCheck(in, c, def, p.c.probeIP(in.Alloc, in.Group, def.Task)); err != nil {
		c.Problem = strings.TrimSuffix(err.Error(), ": "+runtime.ErrNotRetryable.Error())
	}
	return c, dial
}

// isLoopback reports whether a service's address refers to its own tasks. Any other address may belong to another
// host, which says nothing about the allocation that receives the traffic.
func isLoopback(address string) bool {
	return address == "localhost" || net.ParseIP(address).IsLoopback()
}

// isForwarded reports whether a label names a host port that is forwarded to the allocation's IP address.
func isForwarded(ports []state.AllocPort, label string) bool {
	return slices.ContainsFunc(ports, func(p state.AllocPort) bool { return p.Label == label && p.AllocIP != "" })
}

// probeIP returns the IP address at which a task listens on a port that is given as a number, or "" if it has none.
func (c *Client) probeIP(a *state.Alloc, g *state.TaskGroup, task string) string {
	switch {
	case a.Slot > 0 && g.ListensInside(task):
		return c.podAddr(a)
	case g.UsesHostNetwork():
		return c.cfg.HostIP
	}
	return "" // a port number would be that of the agent, a host process or another allocation
}

// acquire waits for a free slot of the allocation and returns a function that releases it.
func (p *prober) acquire(ctx context.Context, allocID string, def state.GroupCheck) (release func(), err error) {
	switch {
	case def.Probe != nil: // a task has at most three, and its liveness probe must run while its checks hang
		return func() {}, nil
	case def.Type == state.CheckScript:
		return p.slots.Acquire(ctx, probeQueue{allocID: allocID, script: true}, maxScriptProbes)
	}
	return p.slots.Acquire(ctx, probeQueue{allocID: allocID}, maxNetworkProbes)
}

// expandCheck interpolates the expressions in a check and determines its address.
func expandCheck(in runtime.StepInput, c *checks.Check, def state.GroupCheck, hostIP string) error {
	fields := struct {
		Check                  state.ServiceCheck
		Port, Service, Address string
	}{c.ServiceCheck, def.Port, c.Service, def.Address}
	text, err := json.Marshal(fields)
	if err != nil {
		return err
	}
	var generic any
	if err := json.Unmarshal(text, &generic); err != nil {
		return err
	}
	if generic, err = in.Expand(def.Home, generic); err != nil {
		return err
	}
	if text, err = json.Marshal(generic); err != nil {
		return err
	}
	fields.Check = state.ServiceCheck{} // do not decode into slices that are shared with the job
	if err := json.Unmarshal(text, &fields); err != nil {
		return err
	}
	c.ServiceCheck, c.Service = fields.Check, fields.Service
	if c.Type != state.CheckScript {
		c.Addr, err = serviceAddr(in.Alloc.Ports, fields.Port, fields.Address, hostIP)
	}
	return err
}

// serviceAddr is like checkAddr, but the service's address, if it is set, replaces that of the node or the allocation.
func serviceAddr(ports []state.AllocPort, port, address, hostIP string) (string, error) {
	addr, err := checkAddr(ports, port, cmp.Or(address, hostIP))
	if err != nil || address == "" || isForwarded(ports, port) {
		return addr, err
	}
	_, number, err := net.SplitHostPort(addr)
	return net.JoinHostPort(address, number), err
}

// checkAddr returns the address at which to probe a port: on the allocation's IP address if it has one, and otherwise
// on the node's. hostIP is used for a port that is given as a number.
func checkAddr(ports []state.AllocPort, port, hostIP string) (string, error) {
	i := slices.IndexFunc(ports, func(p state.AllocPort) bool { return p.Label == port })
	if i >= 0 && ports[i].AllocIP != "" {
		return net.JoinHostPort(ports[i].AllocIP, strconv.Itoa(ports[i].To)), nil
	}
	if i >= 0 {
		return net.JoinHostPort(ports[i].HostIP, strconv.Itoa(ports[i].HostPort)), nil
	}
	if n, err := strconv.Atoi(port); err != nil || n < 1 || n > 65535 {
		return "", fmt.Errorf("the allocation has no port %q", port)
	}
	if hostIP == "" {
		return "", fmt.Errorf("port %s cannot be reached: the allocation has no network; use a script check", port)
	}
	return net.JoinHostPort(hostIP, port), nil
}

// Checks returns the status and latest output of each health check of an allocation.
func (c *Client) Checks(allocID string) (api.AllocChecks, error) {
	list, err := c.runner.Checks(allocID)
	if err != nil {
		return nil, insideError(err)
	}
	out := api.AllocChecks{}
	for i, s := range list {
		id := strconv.Itoa(i + 1)
		out[id] = api.CheckStatus{
			ID: id, Check: s.Check.Name, Service: s.Check.Service, Task: s.Check.Task,
			Status: s.Status, Output: s.Output, Since: s.Since, Timestamp: s.At,
		}
	}
	return out, nil
}

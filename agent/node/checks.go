package node

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/checks"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// How many checks a node does at a time. A program costs more than a connection.
const (
	maxScripts = 8
	maxLooks   = 64
)

// checkers probe the checks of this node's allocations.
type checkers struct {
	c              *Client
	scripts, looks chan struct{}
}

func newCheckers(c *Client) *checkers {
	return &checkers{c: c, scripts: make(chan struct{}, maxScripts), looks: make(chan struct{}, maxLooks)}
}

// probe returns the function that probes a check. The check is resolved at its first probe, and again after an error.
func (k *checkers) probe(in runtime.StepInput, def state.GroupCheck) runtime.Probe {
	host := &checks.Host{
		Dial:  k.c.cfg.Dial,
		Enter: k.enter,
		Exec: func(ctx context.Context, task string, command []string, out io.Writer) (int, error) {
			return k.c.runner.ExecCheck(ctx, in.Alloc.ID, task, command, out)
		},
	}
	var check *checks.Check
	return func(ctx context.Context) (status, output string) {
		if check == nil || check.Problem != "" {
			check = k.resolve(in, def)
		}
		result, _ := host.Probe(ctx, check)
		return result.Status, result.Output
	}
}

// resolve completes a check with what only its node knows.
func (k *checkers) resolve(in runtime.StepInput, def state.GroupCheck) *checks.Check {
	hostIP := k.c.cfg.HostIP
	if in.Alloc.Slot > 0 && k.c.pods != nil && in.Group.ListensInside(def.Task) {
		hostIP = k.c.pods.addr(in.Alloc)
	} else if !in.Group.UsesHostNetwork() {
		hostIP = "" // a port number would be that of the agent, a host process or another allocation
	}
	c := &checks.Check{ServiceCheck: *def.ServiceCheck, Service: def.Service, Task: def.Task}
	if err := expandCheck(in, c, def, hostIP); err != nil {
		c.Problem = strings.TrimSuffix(err.Error(), ": "+runtime.ErrNotRetryable.Error())
	}
	return c
}

// enter waits for one of the places.
func (k *checkers) enter(ctx context.Context, c *checks.Check) (leave func(), err error) {
	places := k.looks
	if c.Type == state.CheckScript {
		places = k.scripts
	}
	select {
	case places <- struct{}{}:
		return func() { <-places }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// expandCheck replaces the expressions in a check and finds its address.
func expandCheck(in runtime.StepInput, c *checks.Check, def state.GroupCheck, hostIP string) error {
	written := struct {
		Check         state.ServiceCheck
		Port, Service string
	}{c.ServiceCheck, def.Port, c.Service}
	text, err := json.Marshal(written)
	if err != nil {
		return err
	}
	var plain any
	if err := json.Unmarshal(text, &plain); err != nil {
		return err
	}
	if plain, err = in.Expand(def.Home, plain); err != nil {
		return err
	}
	if text, err = json.Marshal(plain); err != nil {
		return err
	}
	written.Check = state.ServiceCheck{} // its lists are the job's
	if err := json.Unmarshal(text, &written); err != nil {
		return err
	}
	c.ServiceCheck, c.Service = written.Check, written.Service
	if c.Type != state.CheckScript {
		c.Addr, err = checkAddr(in.Alloc.Ports, written.Port, hostIP)
	}
	return err
}

// checkAddr is where a port is to be reached: at the allocation's own address, or else at its node's, hostIP.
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

// Checks is how the checks of an allocation stand, with the newest output of each.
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

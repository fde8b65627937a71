package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// dialPortTimeout limits how long connecting to a task may take.
const dialPortTimeout = 5 * time.Second

// DialPort connects to a port of an allocation. Other ports of the node cannot be reached this way.
func (c *Client) DialPort(ctx context.Context, allocID, name string) (net.Conn, error) {
	ports, err := c.runner.Ports(allocID)
	if err != nil {
		return nil, insideError(err)
	}
	a, found := c.assignedAlloc(allocID)
	if !found { // another allocation may have its address and ports by now
		return nil, api.NewError(api.CodeConflict, "list the running allocations with `drover alloc status`",
			"allocation %s is not running", allocID)
	}

	allocIP := ""
	if a.Slot > 0 && c.pods != nil {
		if _, err := os.Stat(c.pods.NetNS(allocID)); err != nil { // the connection might follow the default route
			return nil, api.NewError(api.CodeUnavailable, "check it with `drover alloc status`",
				"the network of allocation %s is not set up", allocID)
		}
		allocIP = c.pods.Addr(a.Alloc)
	}
	port, err := choosePort(ports, allocIP, name)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, dialPortTimeout)
	defer cancel()
	var last error
	for _, addr := range portAddrs(port) {
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", addr)
		if err == nil {
			return conn, nil
		}
		last = err
		if !errors.Is(err, syscall.ECONNREFUSED) {
			break
		}
	}

	expected := "$NOMAD_PORT_" + port.Label
	if port.HostPort == 0 {
		expected = "0.0.0.0:" + name
	}
	return nil, api.NewError(api.CodeUnavailable,
		"check with `drover alloc logs` that the task is ready and listens on "+expected,
		"cannot connect to port %q of allocation %s: %s", port.Label, allocID, last)
}

// assignedAlloc returns an allocation that has not been cleaned up on this node.
func (c *Client) assignedAlloc(id string) (a runtime.Local, found bool) {
	for _, a := range c.runner.Assigned() {
		if a.ID == id {
			return a, true
		}
	}
	return runtime.Local{}, false
}

// listenPorts returns the ports of an allocation's port blocks and services: those at its own IP address if it has one,
// and otherwise those on the node.
func listenPorts(a runtime.Local) (ports []int) {
	for _, p := range a.Ports {
		if p.AllocIP != "" {
			ports = append(ports, p.To)
		} else if a.Slot == 0 {
			ports = append(ports, p.HostPort)
		}
	}

	for _, s := range a.Group.AllServices() {
		if port, err := strconv.Atoi(s.PortLabel); err == nil && port > 0 {
			ports = append(ports, port)
		}
	}
	return ports
}

// choosePort finds a port by its label, its host port number or its mapped port number. If the allocation has its own
// IP address, any other number is a port at that address.
func choosePort(ports []state.AllocPort, allocIP, name string) (state.AllocPort, error) {
	var available []string
	for _, p := range ports {
		number := strconv.Itoa(p.HostPort)
		if p.Label == name || number == name || strconv.Itoa(p.To) == name {
			return p, nil
		}
		available = append(available, fmt.Sprintf("%s (%s)", p.Label, number))
	}

	if number, err := strconv.ParseUint(name, 10, 16); err == nil && number > 0 && allocIP != "" {
		return state.AllocPort{Label: name, AllocIP: allocIP, To: int(number)}, nil
	}

	if len(available) == 0 {
		return state.AllocPort{}, api.NewError(api.CodeInvalid, "add a network block with a port to the group",
			"the allocation has no ports")
	}
	return state.AllocPort{}, api.NewError(api.CodeInvalid, "specify a port by its label or number",
		"the allocation has no port %q; its ports are %s", name, strings.Join(available, ", "))
}

// portAddrs returns the addresses on which a task may be listening for p: the allocation's IP address if it has one,
// and otherwise the node's IP address and loopback.
func portAddrs(p state.AllocPort) []string {
	host := strconv.Itoa(p.HostPort)
	if p.AllocIP != "" {
		return []string{net.JoinHostPort(p.AllocIP, strconv.Itoa(p.To))}
	}
	addrs := []string{net.JoinHostPort("127.0.0.1", host)}
	if p.HostIP != "" && p.HostIP != "127.0.0.1" {
		addrs = append([]string{net.JoinHostPort(p.HostIP, host)}, addrs...)
	}
	if p.To > 0 && p.To != p.HostPort {
		addrs = append(addrs, net.JoinHostPort("127.0.0.1", strconv.Itoa(p.To)))
	}
	return addrs
}

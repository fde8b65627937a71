package node

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/network"
	"github.com/drover-io/drover/network/hostports"
)

const (
	// listenerInterval is how often the host's sockets are read. The kernel sends no notification for new ones.
	listenerInterval = time.Second
	// maxListeningPorts limits the size of state.AttrListeningPorts. The lowest ports are kept.
	maxListeningPorts = 500
	// firstEphemeralPort starts the range in which the kernel chooses ports, whose sockets come and go.
	firstEphemeralPort = 32768
)

// listeningPorts returns the ports of the host's own programs, which a job needs host access to publish.
func (c *Client) listeningPorts() []hostports.Port {
	if c.cfg.Simulated != nil {
		return nil
	}

	ports, err := network.ListeningPorts()
	if err != nil { // the pod network reports that, and publishes no port without the list
		c.log.Debug("cannot list the ports of the host's programs", "error", err)
	}

	allocated := map[int]bool{}
	if c.runner != nil { // nil during the first fingerprint
		for _, a := range c.runner.Assigned() {
			for _, p := range a.Ports {
				allocated[p.HostPort] = allocated[p.HostPort] || p.AllocIP == ""
			}
		}
	}
	ports = slices.DeleteFunc(ports, func(p hostports.Port) bool { return allocated[p.Number] })
	return ports[:min(len(ports), maxListeningPorts)]
}

// listenerLoop has the node fingerprinted when a program opens or closes a port. Ephemeral ports wait for the next
// regular fingerprint, so that a busy program cannot make the node register all the time.
func (c *Client) listenerLoop(ctx context.Context) error {
	ticker := time.NewTicker(listenerInterval)
	defer ticker.Stop()

	var before []hostports.Port
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}

		ports := slices.DeleteFunc(c.listeningPorts(), isEphemeral)
		if !slices.Equal(before, ports) {
			c.LookAgain()
		}
		before = ports
	}
}

func isEphemeral(p hostports.Port) bool { return p.Number >= firstEphemeralPort }

func joinPorts(ports []hostports.Port) string {
	var texts []string
	for _, p := range ports {
		texts = append(texts, p.String())
	}
	return strings.Join(texts, ",")
}

package dockermove

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

const (
	// portsPerRequest is the limit of the route that hands ports over.
	portsPerRequest = 256
	// closeTime is how long the sockets of a stopped container may stay open.
	closeTime = 5 * time.Second
)

// handover has the ports that pass from Docker to the node that is its machine.
type handover struct {
	published []int // by the containers that run
	needed    []int // those and the job's
	possible  []int // that a container on the host's network may be listening on
	reserved  []int // those of published that the node is known to leave to Docker
}

// portsIn returns the numbers in a node's attribute such as "80/tcp,443/tcp".
func portsIn(n *state.Node, attribute string) (ports []int) {
	for entry := range strings.SplitSeq(n.Attributes[attribute], ",") {
		number, _, _ := strings.Cut(entry, "/")
		if port, err := strconv.Atoi(number); err == nil {
			ports = append(ports, port)
		}
	}
	return ports
}

func sortedSet(ports ...[]int) []int {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(ports...))))
}

func common(a, b []int) []int {
	return slices.DeleteFunc(sortedSet(a), func(port int) bool { return !slices.Contains(b, port) })
}

func describePorts(ports []int) string {
	const shown = 12
	text := strings.ReplaceAll(strings.Trim(fmt.Sprint(ports[:min(len(ports), shown)]), "[]"), " ", ", ")
	switch {
	case len(ports) == 1:
		return "port " + text
	case len(ports) > shown:
		return fmt.Sprintf("ports %s and %d more", text, len(ports)-shown)
	}
	return "ports " + text
}

// planPorts finds the ports to hand over, and refuses if the token may not do that.
func (s *Survey) planPorts(ctx context.Context) (h handover, err error) {
	usesHost := false
	for _, c := range s.containers {
		if s.ran(c) {
			h.published = sortedSet(h.published, c.Ports())
			usesHost = usesHost || c.HostConfig.NetworkMode == "host"
		}
	}
	if s.node == nil {
		return h, nil
	}

	foreign := portsIn(s.node, state.AttrForeignPorts)
	h.needed, h.reserved = sortedSet(h.published, s.jobPorts()), common(h.published, foreign)
	if usesHost {
		h.possible = common(foreign, portsIn(s.node, state.AttrListeningPorts))
	}
	if len(h.needed)+len(h.possible) == 0 {
		return h, nil
	}

	// A request without ports is authorized, and then found invalid.
	_, err = s.Cluster.TakePorts(ctx, api.AgentRef{Node: s.node.ID}, nil)
	switch blocked := sortedSet(common(h.needed, foreign), h.possible); {
	case err == nil, errors.Is(err, api.ErrInvalid):
		return h, nil
	case errors.Is(err, api.ErrForbidden) && len(blocked) == 0:
		return handover{published: h.published}, nil
	}
	return h, fmt.Errorf("nothing was moved because node %s cannot take over Docker's ports: %w", s.node.Name, err)
}

func (s *Survey) jobPorts() (ports []int) {
	for _, g := range s.Job.TaskGroups {
		for _, n := range g.Networks {
			for _, p := range n.ReservedPorts {
				ports = append(ports, p.Value)
			}
		}
	}
	return ports
}

// takePorts hands the ports over, and adds those that going back must return to the record.
func (m *move) takePorts(ctx context.Context) error {
	m.tookPorts = true
	known, inUse := len(m.record.Ports), slices.Concat(m.ports.published, m.ports.possible)
	take := func(ports []int) error {
		resp, err := m.Cluster.TakePorts(context.WithoutCancel(ctx), api.AgentRef{Node: m.record.Node}, ports)
		if err != nil {
			return err
		}

		for _, taken := range resp.Taken {
			m.record.Ports = sortedSet(m.record.Ports, common([]int{taken.Port}, inUse))
		}
		return nil
	}

	for ports := range slices.Chunk(m.ports.needed, portsPerRequest) {
		err := retry(ctx, closeTime, func() (bool, error) {
			err := take(ports)
			return !errors.Is(err, api.ErrConflict), err
		})
		if err != nil {
			return err
		}
	}

	// A port that is still in use was not the project's.
	for _, port := range m.ports.possible {
		if err := take([]int{port}); err != nil && !errors.Is(err, api.ErrConflict) {
			return err
		}
	}

	if len(m.record.Ports) == known {
		return nil
	}
	return m.save(context.WithoutCancel(ctx), m.record, moving)
}

func (m *Mover) returnPorts(ctx context.Context, r *record) error {
	for ports := range slices.Chunk(r.Ports, portsPerRequest) {
		if err := m.Cluster.ReturnPorts(ctx, api.AgentRef{Node: r.Node}, ports, "Docker"); err != nil {
			return err
		}
	}
	return nil
}

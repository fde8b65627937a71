package api

import (
	"context"
	"reflect"
)

// TakePortsRequest hands ports that belong to other programs over to the ingress of a node.
type TakePortsRequest struct {
	Ports []int
	// ReturnTo reverses the handover: the ingress closes the ports, and leaves them to the program with this name.
	ReturnTo string `json:",omitempty"`
}

// TakePortsResponse lists the ports that were handed over. The other ports of the request belonged to no program.
type TakePortsResponse struct {
	Taken []TakenPort
}

// TakenPort is a port that was handed over to the ingress.
type TakenPort struct {
	Port     int
	Protocol string // "tcp" or "udp"
	Program  string // the program that it belonged to
}

// ForeignPort is a port that a job needs, and that belongs to another program.
type ForeignPort struct {
	Port     int
	Protocol string // "tcp" or "udp"
	HostIP   string `json:",omitempty"` // the address of a published port; empty for the port of a route
	AllNodes bool   `json:",omitempty"` // no ready node serves the route at this port
}

func ingressPortRoutes() []Route {
	return []Route{
		{
			Name: "ingress.take-ports", Method: put, Path: "/v1/client/ingress/take-ports",
			Capability: CapNodeWrite, Where: AtAgent, Retry: true,
			Request: reflect.TypeFor[TakePortsRequest](), Response: reflect.TypeFor[TakePortsResponse](),
			Doc: "hand ports that belong to other programs over to the ingress and the jobs of a node",
		},
	}
}

// TakePorts hands ports over to the ingress of a node. It fails while another program is listening on one of them.
func (c *Client) TakePorts(ctx context.Context, ref AgentRef, ports []int) (*TakePortsResponse, error) {
	return writeInto[TakePortsResponse](ctx, c, "ingress.take-ports", "", WriteOptions{}, ref.query(nil),
		TakePortsRequest{Ports: ports})
}

// ReturnPorts is the reverse of TakePorts. The jobs that publish the ports must have stopped.
func (c *Client) ReturnPorts(ctx context.Context, ref AgentRef, ports []int, program string) error {
	_, err := writeInto[TakePortsResponse](ctx, c, "ingress.take-ports", "", WriteOptions{}, ref.query(nil),
		TakePortsRequest{Ports: ports, ReturnTo: program})
	return err
}

package network

import (
	"fmt"
	"net"
	"testing"

	"github.com/drover-io/drover/state"
)

// Every node serves a TCP ingress port, also if the endpoint is in the host network of another node.
func TestIngressPortReachesHostNetwork(t *testing.T) {
	nodes := lan(t, 1500, 1500)
	var ln net.Listener
	nodes[0].in(t, func() (err error) {
		ln, err = net.Listen("tcp4", ":20000")
		return err
	})
	defer ln.Close()
	go func() {
		for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
			fmt.Fprint(c, c.RemoteAddr().(*net.TCPAddr).IP)
			c.Close()
		}
	}()

	table := *nodes[0].table
	table.Services = []state.NetService{{Name: "db", Number: 1, TCP: []state.NetPort{{Port: 5432, Listen: 80}},
		Endpoints: []state.Endpoint{{Node: 1, Listen: 80, Port: 20000}}}}
	setTableOnAll(t, nodes, &table)

	for to, client := range map[string]string{"172.31.0.1:5432": "172.31.0.100", "172.31.0.2:5432": "172.31.0.2"} {
		if got, err := fetch(to); got != client {
			t.Errorf("%s: the task sees the client %q, want %s: %v", to, got, client, err)
		}
	}
}

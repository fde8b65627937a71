package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/drover-io/drover/e2e/model/soak"
	"github.com/drover-io/drover/e2e/model/soak/workload"
	"github.com/drover-io/drover/e2e/testbed"
)

// transportIn returns a transport that connects to one address from a network namespace.
func transportIn(namespace, addr string) *http.Transport {
	return &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return testbed.DialIn(ctx, namespace, &net.Dialer{Timeout: 5 * time.Second}, "tcp4", addr)
		}}
}

// Backends sends requests from a node to the addresses that its DNS server returns, and to its ingress from outside.
func (c *cluster) Backends(ctx context.Context, node int, s soak.Service, expected int) (map[string][]string, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	n := c.bed.Nodes[node]
	name := fmt.Sprintf("%s.%s.drover.internal.", s.Name, s.Namespace)
	paths := map[string][]string{"DNS": nil, "load balancer": nil}
	for path, name := range map[string]string{"DNS": "pods." + name, "load balancer": name} {
		addrs, err := testbed.Resolve(ctx, n.NetNS(), name, 0)
		if err != nil {
			return nil, err
		}
		for _, addr := range addrs {
			t := transportIn(n.NetNS(), net.JoinHostPort(addr, strconv.Itoa(soak.ServicePort)))
			var ids []string
			if path == "DNS" {
				ids = make([]string, 1)
				ids[0], err = responder(ctx, t, s.Name)
			} else {
				ids, err = responders(ctx, t, s.Name, expected)
			}
			if err != nil {
				return nil, fmt.Errorf("%s: %s: %w", path, addr, err)
			}
			paths[path] = append(paths[path], ids...)
		}
	}
	if s.Host == "" {
		return paths, nil
	}
	var err error
	outside := c.Ingress(node)
	if paths["ingress"], err = responders(ctx, outside, s.Host, expected); err != nil {
		return nil, fmt.Errorf("ingress: %w", err)
	}
	if paths["entry point"], err = responders(ctx, outside, soak.OpenEntryPoint+"."+s.Host, expected); err != nil {
		return nil, fmt.Errorf("entry point: %w", err)
	}
	if paths["middleware"], err = responders(ctx, outside, soak.OpenMiddleware+"."+s.Host, expected); err != nil {
		return nil, fmt.Errorf("stored middleware: %w", err)
	}
	if id, err := responder(ctx, outside, soak.ClosedMiddleware+"."+s.Host); err == nil {
		return nil, fmt.Errorf("allocation %s responds behind a middleware that does not allow the client", id)
	}
	if id, err := responder(ctx, outside, soak.ClosedEntryPoint+"."+s.Host); err == nil {
		return nil, fmt.Errorf("allocation %s responds on an entry point that does not allow the client", id)
	}
	return paths, nil
}

// Responders implements soak.Kernel.
func (c *cluster) Responders(ctx context.Context, node, port int, host string, expected int) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	return responders(ctx, c.FromOutside(node, port), host, expected)
}

// Ingress implements soak.Cluster.
func (c *cluster) Ingress(node int) http.RoundTripper { return c.FromOutside(node, 80) }

// Catalog returns a transport to the catalog on a node's loopback interface.
func (c *cluster) Catalog(node int) http.RoundTripper {
	return transportIn(c.bed.Nodes[node].NetNS(), "127.0.0.1:8500")
}

// errNoBackend is returned when a proxy or load balancer has no ready allocation for a service.
var errNoBackend = errors.New("no backend")

// responders returns the allocations that respond behind one address. It sends more requests than needed to find the
// expected number, and gives up only when chance cannot explain a missing allocation.
func responders(ctx context.Context, t http.RoundTripper, host string, expected int) (ids []string, err error) {
	for sent := 0; sent <= 4*expected || len(ids) < expected && sent < 30*expected; sent++ {
		id, err := responder(ctx, t, host)
		if expected == 0 && (errors.Is(err, errNoBackend) || errors.Is(err, syscall.ECONNREFUSED)) {
			return nil, nil
		} else if err != nil {
			return nil, err
		}
		if !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids, nil
}

// responder sends one request and returns the allocation that responds.
func responder(ctx context.Context, t http.RoundTripper, host string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+host+"/", nil)
	if err != nil {
		return "", err
	}
	resp, err := t.RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusNotFound || resp.StatusCode == http.StatusServiceUnavailable {
		return "", fmt.Errorf("%w: %s", errNoBackend, resp.Status)
	} else if resp.StatusCode != http.StatusOK {
		return "", errors.New(resp.Status)
	}
	var s workload.Status
	err = json.NewDecoder(resp.Body).Decode(&s)
	return s.AllocID, err
}

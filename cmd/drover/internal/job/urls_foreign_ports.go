package job

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// readForeignPorts returns the ports of a job that belong to other programs. It drops errors, which are reported when
// the job's problems are read from the same route.
func readForeignPorts(ctx context.Context, r *cli.Query, c *api.Client, job *state.Job) []api.ForeignPort {
	found, err := cli.FetchOne(ctx, r, api.QueryOptions{Namespace: job.Namespace}, job.ID, c.JobProblems)
	if err != nil {
		return nil
	}
	return found.ForeignPorts
}

// warnOfForeignPorts warns of the routes of a registered job that some or all nodes do not serve.
func warnOfForeignPorts(ctx context.Context, a *cli.App, c *api.Client, job *state.Job) {
	for _, p := range readForeignPorts(ctx, &cli.Query{App: a}, c, job) {
		if p.HostIP != "" {
			continue // the allocation is about to be replaced, or is a problem of the job
		}

		where := "some nodes"
		if p.AllNodes {
			where = "every node"
		}
		fmt.Fprintf(a.Err, "Warning: port %d/%s belongs to another program on %s, so the ingress does not serve the "+
			"job there; `drover health` names the program and the fix\n", p.Port, p.Protocol, where)
	}
}

// withoutForeignPorts removes the URLs that reach only other programs.
func withoutForeignPorts(urls []string, foreign []api.ForeignPort) []string {
	return slices.DeleteFunc(urls, func(url string) bool {
		scheme, rest, _ := strings.Cut(url, "://")
		address, _, _ := strings.Cut(rest, "/")
		host, port, _ := net.SplitHostPort(address) // both are empty if the scheme implies the port
		port = cmp.Or(port, map[string]string{"http": "80", "https": "443"}[scheme])

		return slices.ContainsFunc(foreign, func(p api.ForeignPort) bool {
			samePort := strconv.Itoa(p.Port) == port && (p.Protocol == "udp") == (scheme == state.EntryUDP)
			return samePort && (p.AllNodes || (p.HostIP != "" && p.HostIP == host))
		})
	})
}

// withoutLocalRoutes removes the routes that only programs on a node can use, such as a web server in front of the
// ingress. Their public URLs depend on that program.
func withoutLocalRoutes(routes []state.IngressRoute, entryPoints []state.EntryPoint) []state.IngressRoute {
	return slices.DeleteFunc(routes, func(r state.IngressRoute) bool {
		name, _ := r.Route.EntryPoint()
		return slices.ContainsFunc(entryPoints, func(e state.EntryPoint) bool {
			return e.Name == name && (onlyLoopback(e.Allow) || onlyLoopback(e.Addresses))
		})
	})
}

// onlyLoopback reports whether a list of addresses and networks matches nothing but loopback addresses.
func onlyLoopback(networks []string) bool {
	return len(networks) > 0 && !slices.ContainsFunc(networks, func(network string) bool {
		text, _, _ := strings.Cut(network, "/")
		addr, err := netip.ParseAddr(text)
		return err != nil || !addr.IsLoopback()
	})
}

package job

import (
	"cmp"
	"context"
	"fmt"
	"net"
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

// withoutForeignPorts removes the URLs that lead only to other programs.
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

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

const (
	// anyNode stands for the host in the URL of a route that has no host name.
	anyNode = "<any node>"
	// maxPortURLs limits the URLs of published ports, of which every allocation has its own.
	maxPortURLs = 3
)

// jobURLs is like readURLs, but prints an error as a warning, because it says nothing about the job.
func jobURLs(ctx context.Context, r *cli.Query, c *api.Client, job *state.Job, allocs []api.AllocListItem) []string {
	urls, err := readURLs(ctx, r, c, job, allocs)
	if err != nil && !cli.IsNotFound(err) { // agents at feature level 2 have no services
		fmt.Fprintln(r.App.Err, "Warning: cannot read the job's URLs:", err)
	}
	return urls
}

// readURLs returns the URLs of a job's ingress routes or, if it has none, of its published HTTP ports.
func readURLs(ctx context.Context, r *cli.Query, c *api.Client, job *state.Job,
	allocs []api.AllocListItem) ([]string, error) {
	hasServices := slices.ContainsFunc(job.TaskGroups, func(g state.TaskGroup) bool { return len(g.AllServices()) > 0 })
	if job.Stop || !hasServices {
		return portURLs(allocs), nil
	}

	q := api.QueryOptions{Namespace: job.Namespace}
	namespaces, err := cli.FetchAll(ctx, r, q, c.Services)
	if err != nil {
		return nil, err
	}
	provided := map[string]bool{}
	for _, n := range namespaces {
		for _, s := range n.Services {
			provided[s.ServiceName] = slices.Contains(s.Jobs, job.ID)
		}
	}

	routes, err := cli.FetchAll(ctx, r, q, c.Ingress)
	if err != nil {
		return nil, err
	}
	routes = slices.DeleteFunc(routes, func(r state.IngressRoute) bool { return !provided[r.ServiceName] })
	if urls := routeURLs(routes); len(urls) > 0 {
		return urls, nil
	}
	return portURLs(allocs), nil
}

// routeURLs returns the URLs of the routes on the built-in entry points, preferring HTTPS. Reading the ports of other
// entry points needs an operator's token.
func routeURLs(routes []state.IngressRoute) (urls []string) {
	secure := map[string]bool{}
	for _, r := range routes {
		if r.TCP != 0 && !r.Inactive {
			urls = append(urls, fmt.Sprintf("tcp://%s:%d", anyNode, r.TCP))
		}
		entryPoint, protocol := r.Route.EntryPoint()
		parsed, err := r.Route.ParseRule()
		if err != nil || entryPoint != "" || r.TCP != 0 || r.Route.SendsOn() {
			continue
		}
		for _, l := range parsed.Locations() {
			address := cmp.Or(l.Host, anyNode)
			if l.Path != "/" {
				address += l.Path
			}
			secure[address] = secure[address] || protocol == state.EntryHTTPS || r.Route.Certificate != ""
		}
	}

	for _, address := range cli.SortedKeys(secure) {
		scheme := "http://"
		if secure[address] {
			scheme = "https://"
		}
		urls = append(urls, scheme+address)
	}
	return urls
}

// portURLs returns the URLs of the first published ports whose labels suggest HTTP.
func portURLs(allocs []api.AllocListItem) (urls []string) {
	schemes := map[string]string{"https": "https", "http": "http", "web": "http", "www": "http", "ui": "http"}
	for _, x := range allocs {
		for _, p := range x.Ports {
			word, _, _ := strings.Cut(p.Label, "-")
			if scheme := schemes[word]; scheme != "" && p.HostPort > 0 && x.Ready {
				urls = append(urls, scheme+"://"+net.JoinHostPort(p.HostIP, strconv.Itoa(p.HostPort)))
			}
		}
	}

	slices.Sort(urls)
	return urls[:min(len(urls), maxPortURLs)]
}

// printURLs prints where the monitored job is served.
func (m *versionMonitor) printURLs(ctx context.Context) {
	for _, url := range jobURLs(ctx, &cli.Query{App: m.app}, m.client, m.job, m.allocs) {
		_ = m.printf("URL: %s\n", url)
	}
}

func (st jobStatus) urlFields() []string {
	if len(st.URLs) == 0 {
		return nil
	}
	return []string{"URLs", strings.Join(st.URLs, ", ")}
}

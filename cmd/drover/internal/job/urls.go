package job

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/routeurl"
)

// maxPortURLs limits the URLs of published ports, of which every allocation has its own.
const maxPortURLs = 3

// jobURLs is like readURLs, but prints an error as a warning, because it says nothing about the job.
func jobURLs(ctx context.Context, r *cli.Query, c *api.Client, job *state.Job, allocs []api.AllocListItem) []string {
	urls, err := readURLs(ctx, r, c, job, allocs)
	if err != nil && !cli.IsNotFound(err) { // the job may have been deleted meanwhile
		fmt.Fprintln(r.App.Err, "Warning: cannot read the job's URLs:", err)
	}
	if len(urls) == 0 {
		return urls
	}
	return withoutForeignPorts(urls, readForeignPorts(ctx, r, c, job))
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
	routes = slices.DeleteFunc(routes, func(r state.IngressRoute) bool {
		return !provided[r.ServiceName] || !r.BelongsTo(job.ID)
	})

	var entryPoints []state.EntryPoint
	if slices.ContainsFunc(routes, namesEntryPoint) {
		entryPoints, _, err = api.All(ctx, c.EntryPoints, api.QueryOptions{})
		if err != nil && !errors.Is(err, api.ErrForbidden) { // only operators may read them
			return nil, err
		}
	}
	if urls := routeurl.Of(withoutLocalRoutes(routes, entryPoints), entryPoints); len(urls) > 0 {
		return urls, nil
	}
	return portURLs(allocs), nil
}

func namesEntryPoint(r state.IngressRoute) bool {
	name, _ := r.Route.EntryPoint()
	return name != ""
}

// portURLs returns the URLs of the first published ports whose labels suggest HTTP.
func portURLs(allocs []api.AllocListItem) (urls []string) {
	schemes := map[string]string{"https": "https", "http": "http", "web": "http", "www": "http", "ui": "http"}
	for _, x := range allocs {
		for _, p := range x.Ports {
			word, _, _ := strings.Cut(p.Label, "-")
			if scheme := schemes[word]; scheme != "" && p.HostPort > 0 && p.Protocol != state.PortUDP && x.Ready {
				urls = append(urls, scheme+"://"+net.JoinHostPort(p.HostIP, strconv.Itoa(p.HostPort)))
			}
		}
	}

	slices.Sort(urls)
	return urls[:min(len(urls), maxPortURLs)]
}

// describeURL marks an HTTPS URL unless its host name is known to have a certificate.
func describeURL(url string, found api.JobProblems) string {
	address, secure := strings.CutPrefix(url, "https://")
	host := address[:strings.IndexAny(address+"/", ":/")]
	isName := !strings.HasPrefix(host, "[") && net.ParseIP(host) == nil

	switch {
	case secure && slices.Contains(found.Uncertified, host):
		return url + " (not working: no certificate yet)"
	case secure && isName && !slices.Contains(found.Certified, host):
		return url + " (certificate not checked)"
	}
	return url
}

func (st jobStatus) urlFields() []string {
	if len(st.URLs) == 0 {
		return nil
	}

	var urls []string
	for _, url := range st.URLs {
		urls = append(urls, describeURL(url, st.Health))
	}
	return []string{"URLs", strings.Join(urls, ", ")}
}

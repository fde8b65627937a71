package ingress

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/service"
	"github.com/drover-io/drover/state"
)

func newIngressLogs(a *cli.App) *cobra.Command {
	l := &ingressLogs{app: a}
	node := ""
	cmd := &cobra.Command{
		Use:   "logs [service]",
		Short: "Show the ingress access log",
		Long: `Show the most recent requests that the nodes' reverse proxies handled. Each line has the
time, node, client address, status, duration and request, followed by the allocation
that served the request or the reason why none did.`,
		Example: `  drover ingress logs shop
  drover ingress logs -f --status 5xx
  drover ingress logs --node web-1 --tail 1000 --json`,
		SuggestFor: []string{"log", "access", "requests"},
		Args:       cli.RangeArgs(0, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if l.req.Tail < 0 {
				return errors.New("--tail must not be negative")
			}
			if len(args) == 1 {
				l.req.Service = args[0]
			}
			nodes, err := ingressNodes(ctx, c, node)
			if err != nil {
				return err
			}
			return l.print(ctx, c, nodes)
		}),
		ValidArgsFunction: service.Complete(a),
	}
	cmd.Flags().BoolVarP(&l.req.Follow, "follow", "f", false, "stream new requests")
	cmd.Flags().IntVarP(&l.req.Tail, "tail", "n", 100, "show the last `N` requests")
	cmd.Flags().StringVar(&l.req.Status, "status", "", "show only responses with this `status`, such as 404 or 5xx")
	cmd.Flags().StringVar(&node, "node", "", "show only requests that this `node` handled")
	cmd.Flags().BoolVar(&l.json, "json", false, "print one JSON object per line")
	_ = cmd.RegisterFlagCompletionFunc("node", a.CompleteNodes) // cannot fail: the flag is defined above
	return cmd
}

// ingressNodes returns the named node, or all nodes that are not down if name is empty.
func ingressNodes(ctx context.Context, c *api.Client, name string) (nodes []api.NodeListItem, err error) {
	if name != "" {
		n, err := c.FindNode(ctx, name, api.QueryOptions{})
		return []api.NodeListItem{n}, err
	}
	all, _, err := api.All(ctx, c.Nodes, api.QueryOptions{Stale: true})
	for _, n := range all {
		if n.Status != state.NodeStatusDown {
			nodes = append(nodes, n)
		}
	}
	return nodes, err
}

// ingressLogs merges and prints the access logs of several nodes.
type ingressLogs struct {
	app  *cli.App
	req  api.IngressLogsRequest
	json bool

	mu      sync.Mutex
	entries []accessLogEntry // entries of all nodes, sorted before printing
}

// accessLogEntry is one request in a node's access log.
type accessLogEntry struct {
	Time                                                        time.Time
	Namespace, Service, Alloc, Client, Method, Host, URI, Error string
	Status, Lost                                                int
	MS                                                          float64

	node string
	line []byte
}

func (l *ingressLogs) print(ctx context.Context, c *api.Client, nodes []api.NodeListItem) error {
	errs := make([]error, len(nodes))
	handle := l.buffer
	if l.req.Follow {
		handle = l.write
	}
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() { errs[i] = l.read(ctx, c, n, handle) })
	}
	wg.Wait()
	if ctx.Err() != nil {
		return nil // an interrupt is the normal way to stop following
	}
	slices.SortStableFunc(l.entries, func(a, b accessLogEntry) int { return a.Time.Compare(b.Time) })
	for _, x := range l.entries[max(0, len(l.entries)-l.req.Tail):] {
		l.write(x)
	}
	if len(nodes) > 0 && !slices.Contains(errs, nil) {
		return errs[0] // all nodes failed, most likely for the same reason
	}
	for i, err := range errs {
		if err != nil {
			fmt.Fprintf(l.app.Err, "Warning: %s: %s\n", nodes[i].Name, cli.BriefError(err))
		}
	}
	return nil
}

// read calls handle for each entry in the access log of one node.
func (l *ingressLogs) read(ctx context.Context, c *api.Client, n api.NodeListItem, handle func(accessLogEntry)) error {
	body, err := c.IngressLogs(ctx, api.AgentRef{Node: n.ID}, l.req)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // read-only
	in := bufio.NewScanner(body)
	in.Buffer(nil, alloc.MaxLogLine)
	for in.Scan() {
		x := accessLogEntry{node: n.Name, line: slices.Clone(in.Bytes())}
		if err := json.Unmarshal(x.line, &x); err != nil {
			return fmt.Errorf("parse the access log: %w", err)
		}
		handle(x)
	}
	return in.Err()
}

func (l *ingressLogs) buffer(x accessLogEntry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = append(l.entries, x)
}

func (l *ingressLogs) write(x accessLogEntry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	name, _ := json.Marshal(x.node) // never fails
	timestamp := x.Time.Local().Format("2006-01-02 15:04:05.000")
	switch {
	case l.json:
		fmt.Fprintf(l.app.Out, "{\"node\":%s,%s\n", name, x.line[1:])
	case x.Lost > 0:
		fmt.Fprintf(l.app.Out, "%s  %s  %d requests were not logged because the disk was too slow\n", timestamp,
			cli.OneLine(x.node),
			x.Lost)
	default:
		backend := x.Error
		if backend == "" {
			backend = cli.ShortID(x.Alloc, false)
		}
		fmt.Fprintln(l.app.Out, cli.OneLine(fmt.Sprintf("%s  %s  %-15s  %d  %6.0f ms  %s %s%s  %s", timestamp, x.node,
			x.Client,
			x.Status, x.MS, x.Method, x.Host, x.URI, backend)))
	}
}

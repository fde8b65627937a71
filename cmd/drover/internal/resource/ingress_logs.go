package resource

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
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/state"
)

func newIngressLogs(a *cli.App) *cobra.Command {
	l := &ingressLogs{a: a}
	node := ""
	cmd := &cobra.Command{
		Use:   "logs [service]",
		Short: "Print which requests from outside were answered, and how",
		Long: `Print the newest requests from outside that the nodes have answered: when, by
which node, who asked, the status, how long it took, the request, and the
allocation that answered or why none did.`,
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
			nodes, err := answering(ctx, c, node)
			if err != nil {
				return err
			}
			return l.print(ctx, c, nodes)
		}),
		ValidArgsFunction: completeServices(a),
	}
	cmd.Flags().BoolVarP(&l.req.Follow, "follow", "f", false, "print new requests as they are answered")
	cmd.Flags().IntVarP(&l.req.Tail, "tail", "n", 100, "the last `N` requests")
	cmd.Flags().StringVar(&l.req.Status, "status", "", "only answers with this `status`, such as 404 or 5xx")
	cmd.Flags().StringVar(&node, "node", "", "only requests that this `node` answered")
	cmd.Flags().BoolVar(&l.json, "json", false, "print one JSON object a line")
	_ = cmd.RegisterFlagCompletionFunc("node", a.CompleteNodes) // the flag is there
	return cmd
}

// answering are the nodes that may have answered requests: all that live, or the one that is named.
func answering(ctx context.Context, c *api.Client, name string) (nodes []api.NodeListItem, err error) {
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

// ingressLogs prints the access logs of nodes together.
type ingressLogs struct {
	a    *cli.App
	req  api.IngressLogsRequest
	json bool

	mu    sync.Mutex
	older []answered // of all nodes, to be sorted
}

// answered is one request from outside.
type answered struct {
	Time                                                        time.Time
	Namespace, Service, Alloc, Client, Method, Host, URI, Error string
	Status, Lost                                                int
	MS                                                          float64

	node string
	line []byte
}

func (l *ingressLogs) print(ctx context.Context, c *api.Client, nodes []api.NodeListItem) error {
	errs := make([]error, len(nodes))
	each := l.keep
	if l.req.Follow {
		each = l.write
	}
	var reading sync.WaitGroup
	for i, n := range nodes {
		reading.Go(func() { errs[i] = l.read(ctx, c, n, each) })
	}
	reading.Wait()
	if ctx.Err() != nil {
		return nil // interrupted: that is how following ends
	}
	slices.SortStableFunc(l.older, func(a, b answered) int { return a.Time.Compare(b.Time) })
	for _, x := range l.older[max(0, len(l.older)-l.req.Tail):] {
		l.write(x)
	}
	if len(nodes) > 0 && !slices.Contains(errs, nil) {
		return errs[0] // most likely that of all
	}
	for i, err := range errs {
		if err != nil {
			fmt.Fprintf(l.a.Err, "Warning: %s: %s\n", nodes[i].Name, humanize.BriefError(err))
		}
	}
	return nil
}

// read reads the log of one node.
func (l *ingressLogs) read(ctx context.Context, c *api.Client, n api.NodeListItem, each func(answered)) error {
	body, err := c.IngressLogs(ctx, api.AgentRef{Node: n.ID}, l.req)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // read to its end, or given up
	in := bufio.NewScanner(body)
	in.Buffer(nil, alloc.MaxLogLine)
	for in.Scan() {
		x := answered{node: n.Name, line: slices.Clone(in.Bytes())}
		if err := json.Unmarshal(x.line, &x); err != nil {
			return fmt.Errorf("read its log: %w", err)
		}
		each(x)
	}
	return in.Err()
}

func (l *ingressLogs) keep(x answered) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.older = append(l.older, x)
}

func (l *ingressLogs) write(x answered) {
	l.mu.Lock()
	defer l.mu.Unlock()
	name, _ := json.Marshal(x.node) // never fails
	when := x.Time.Local().Format("2006-01-02 15:04:05.000")
	switch {
	case l.json:
		fmt.Fprintf(l.a.Out, "{\"node\":%s,%s\n", name, x.line[1:])
	case x.Lost > 0:
		fmt.Fprintf(l.a.Out, "%s  %s  %d requests are not noted: the disk was slow\n", when, cli.OneLine(x.node),
			x.Lost)
	default:
		by := x.Error
		if by == "" {
			by = humanize.ShortID(x.Alloc, false)
		}
		fmt.Fprintln(l.a.Out, cli.OneLine(fmt.Sprintf("%s  %s  %-15s  %d  %6.0f ms  %s %s%s  %s", when, x.node,
			x.Client,
			x.Status, x.MS, x.Method, x.Host, x.URI, by)))
	}
}

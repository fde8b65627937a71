package alloc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/state"
)

// maxForwarded bounds the open connections of one command.
const maxForwarded = 100

// NewPortForwardCommand returns the `alloc port-forward` command.
func NewPortForwardCommand(a *cli.App) *cobra.Command {
	var bind string
	cmd := &cobra.Command{
		Use:   "port-forward <allocation|job> [local:]<port>...",
		Short: "Forward local ports to an allocation",
		Long: `Listen on local ports and forward connections to ports of an allocation, until
interrupted. Traffic passes through the agent you are connected to. Name a port
by its label or number; to choose the local port, put it in front: 8080:http.
Local port 0 picks a free one.`,
		Example:    "  drover alloc port-forward hello http\n  drover alloc port-forward 8f3c 8080:http 9000:9090",
		SuggestFor: []string{"forward", "proxy", "tunnel"},
		Args:       cli.RangeArgs(2, 20),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			x, err := a.ResolveAlloc(ctx, c, args[0], false)
			if err != nil {
				return err
			}
			err = forward(ctx, a, c, x, bind, args[1:])
			if ctx.Err() != nil {
				return nil // interrupted: that is how it ends
			}
			return err
		}),
		ValidArgsFunction: a.CompleteAllocs,
	}
	cmd.Flags().StringVar(&bind, "bind", "127.0.0.1", "local `address` to listen on")
	return cmd
}

// forwarding is one local port and where it leads.
type forwarding struct {
	l    net.Listener
	port string
}

// forward listens on every port and forwards until ctx ends.
func forward(ctx context.Context, a *cli.App, c *api.Client, x api.AllocListItem, bind string, words []string) error {
	var all []forwarding
	defer func() {
		for _, f := range all {
			_ = f.l.Close() // closed already when ctx has ended
		}
	}()
	for _, word := range words {
		local, port, err := splitPorts(x, word)
		if err != nil {
			return err
		}
		var lc net.ListenConfig
		l, err := lc.Listen(ctx, "tcp", net.JoinHostPort(bind, local))
		if err != nil {
			return fmt.Errorf("listen: %w\n  Pick another local port: drover alloc port-forward %s 0:%s",
				err, humanize.ShortID(x.ID, false), port)
		}
		all = append(all, forwarding{l, port})
		fmt.Fprintf(a.Out, "Forwarding %s to port %q of %s (%s) on %s\n",
			l.Addr(), port, humanize.ShortID(x.ID, false), x.Name, x.NodeName)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	slots := make(chan struct{}, maxForwarded)
	var wg sync.WaitGroup
	for _, f := range all {
		stop := context.AfterFunc(ctx, func() { _ = f.l.Close() }) // wakes Accept
		defer stop()
		wg.Go(func() { cancel(acceptForwarded(ctx, a, c, x.ID, f, slots, &wg)) })
	}
	wg.Wait()
	return context.Cause(ctx)
}

// acceptForwarded forwards the connections to one local port.
func acceptForwarded(
	ctx context.Context, a *cli.App, c *api.Client, id string, f forwarding, slots chan struct{}, wg *sync.WaitGroup,
) error {
	var said sync.Mutex
	for {
		conn, err := f.l.Accept()
		if err != nil {
			return fmt.Errorf("accept a connection on %s: %w", f.l.Addr(), err)
		}
		select {
		case slots <- struct{}{}:
		default:
			_ = conn.Close() // the client sees a refused connection
			fmt.Fprintf(a.Err, "Warning: refused a connection: %d are open already\n", maxForwarded)
			continue
		}
		wg.Go(func() {
			defer func() { <-slots }()
			if err := c.ForwardPort(ctx, id, f.port, conn); err != nil && ctx.Err() == nil {
				said.Lock()
				defer said.Unlock()
				fmt.Fprintln(a.Err, "Warning:", cli.FormatError(a, err))
			}
		})
	}
}

// splitPorts reads "port" or "local:port". The port must be one of the allocation.
func splitPorts(x api.AllocListItem, word string) (local, port string, err error) {
	local, port, both := strings.Cut(word, ":")
	if !both {
		local, port = "", word
	}
	var known *state.AllocPort
	var names []string
	for i, p := range x.Ports {
		if p.Label == port || strconv.Itoa(p.HostPort) == port || strconv.Itoa(p.To) == port {
			known = &x.Ports[i]
		}
		names = append(names, fmt.Sprintf("%s (%d)", p.Label, p.To))
	}
	switch {
	case len(x.Ports) == 0:
		return "", "", errors.New("the allocation has no ports; add a network block with a port to its group")
	case known == nil:
		return "", "", fmt.Errorf("the allocation has no port %q; its ports are %s", port, strings.Join(names, ", "))
	case both && local == "":
		local = "0"
	case !both:
		local = strconv.Itoa(known.To)
	}
	if _, err := strconv.ParseUint(local, 10, 16); err != nil {
		return "", "", fmt.Errorf("invalid local port %q: must be 0 to 65535", local)
	}
	return local, port, nil
}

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
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// maxForwarded limits the number of concurrent connections that one command forwards.
const maxForwarded = 100

// NewPortForwardCommand returns the `alloc port-forward` command.
func NewPortForwardCommand(a *cli.App) *cobra.Command {
	var bind string
	cmd := &cobra.Command{
		Use:   "port-forward <allocation|job> [local:]<port>...",
		Short: "Forward local ports to an allocation",
		Long: `Listen on local ports and forward connections to an allocation until interrupted.
Traffic is tunneled through the agent that you are connected to.

Specify each port by label or number. To choose the local port, add it as a prefix,
as in 8080:http. Local port 0 selects a free port.`,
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
				return nil // an interrupt is the normal way to stop forwarding
			}
			return err
		}),
		ValidArgsFunction: a.CompleteAllocs,
	}
	cmd.Flags().StringVar(&bind, "bind", "127.0.0.1", "local `address` to listen on")
	return cmd
}

// forwardedPort is a local listener and the allocation port that it forwards to.
type forwardedPort struct {
	listener net.Listener
	port     string
}

// forward listens on the local port of each spec and forwards connections until ctx is canceled.
func forward(ctx context.Context, a *cli.App, c *api.Client, x api.AllocListItem, bind string, specs []string) error {
	var all []forwardedPort
	defer func() {
		for _, f := range all {
			_ = f.listener.Close() // already closed if ctx was canceled
		}
	}()
	for _, spec := range specs {
		local, port, err := parsePortSpec(x, spec)
		if err != nil {
			return err
		}
		var lc net.ListenConfig
		l, err := lc.Listen(ctx, "tcp", net.JoinHostPort(bind, local))
		if err != nil {
			return fmt.Errorf("listen: %w\n  Choose another local port: %s", err,
				wording.Command("alloc port-forward", x.Namespace, cli.ShortID(x.ID, false), "0:"+port))
		}
		all = append(all, forwardedPort{l, port})
		fmt.Fprintf(a.Out, "Forwarding %s to port %q of %s (%s) on %s\n",
			l.Addr(), port, cli.ShortID(x.ID, false), x.Name, x.NodeName)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	slots := make(chan struct{}, maxForwarded)
	var wg sync.WaitGroup
	for _, f := range all {
		stop := context.AfterFunc(ctx, func() { _ = f.listener.Close() }) // unblocks Accept
		defer stop()
		wg.Go(func() { cancel(acceptForwarded(ctx, a, c, x.ID, f, slots, &wg)) })
	}
	wg.Wait()
	return context.Cause(ctx)
}

// acceptForwarded accepts and forwards connections on one local port until its listener fails.
func acceptForwarded(
	ctx context.Context, a *cli.App, c *api.Client, id string, f forwardedPort, slots chan struct{}, wg *sync.WaitGroup,
) error {
	var errMu sync.Mutex
	for {
		conn, err := f.listener.Accept()
		if err != nil {
			return fmt.Errorf("accept a connection on %s: %w", f.listener.Addr(), err)
		}
		select {
		case slots <- struct{}{}:
		default:
			_ = conn.Close() // the client sees a refused connection
			fmt.Fprintf(a.Err, "Warning: refused a connection because the limit of %d open connections was reached\n",
				maxForwarded)
			continue
		}
		wg.Go(func() {
			defer func() { <-slots }()
			if err := c.ForwardPort(ctx, id, f.port, conn); err != nil && ctx.Err() == nil {
				errMu.Lock()
				defer errMu.Unlock()
				fmt.Fprintln(a.Err, "Warning:", cli.FormatError(a, err))
			}
		})
	}
}

// parsePortSpec parses "port" or "local:port". It returns an error if the allocation does not have the port. One with
// its own IP address has every port number.
func parsePortSpec(x api.AllocListItem, spec string) (local, port string, err error) {
	local, port, hasLocal := strings.Cut(spec, ":")
	if !hasLocal {
		local, port = "", spec
	}
	var match *state.AllocPort
	var names []string
	for i, p := range x.Ports {
		if p.Label == port || strconv.Itoa(p.HostPort) == port || strconv.Itoa(p.To) == port {
			match = &x.Ports[i]
		}
		names = append(names, fmt.Sprintf("%s (%d)", p.Label, p.To))
	}

	if match == nil && x.Address != "" {
		number, err := strconv.ParseUint(port, 10, 16)
		if err == nil && number > 0 {
			match = &state.AllocPort{To: int(number)}
		} else if len(x.Ports) == 0 {
			return "", "", fmt.Errorf("the allocation has no port %q; specify a number from 1 to 65535", port)
		}
	}

	switch {
	case match == nil && len(x.Ports) == 0:
		return "", "", errors.New("the allocation has no ports; add a network block with a port to its group")
	case match == nil:
		return "", "", fmt.Errorf("the allocation has no port %q; its ports are %s", port, strings.Join(names, ", "))
	case hasLocal && local == "":
		local = "0"
	case !hasLocal:
		local = strconv.Itoa(match.To)
	}
	if _, err := strconv.ParseUint(local, 10, 16); err != nil {
		return "", "", fmt.Errorf("invalid local port %q: must be 0 to 65535", local)
	}
	return local, port, nil
}

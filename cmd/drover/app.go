package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"time"

	"github.com/mattn/go-isatty"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/clienttls"
	"github.com/drover-io/drover/internal/preflight"
	"github.com/drover-io/drover/runtime"
)

// app is what all commands share: the streams, the global flags and the client.
type app struct {
	in       io.Reader
	out, err io.Writer

	address    string
	region     string
	namespace  string
	token      string
	useContext string // --context
	caCert     string
	caPath     string
	serverName string // --tls-server-name
	everywhere bool   // --all-namespaces
	noColor    bool
	color      bool // --force-color

	cmd     *cobra.Command // the one that runs
	saved   savedContext   // the context in use; the zero value where there is none
	asked   *api.Client    // made when it is first needed
	asks    target         // whom it asks
	conn    *connection    // how, unless by a socket
	answers *bufio.Reader  // of confirm

	getenv  func(name string) string
	notify  func(c chan<- os.Signal, signals ...os.Signal) // signal.Notify, for `agent`
	dial    clienttls.DialFunc                             // for tests; nil means TCP
	drivers map[string]runtime.Driver                      // of `agent`, for tests; nil means the machine's

	machine machine // that services are installed on

	announced string // begins the names by which agents of this machine are found, see announce
	link      string // leads to the socket of this machine's agent, for people
	fallback  string // the URL to ask where none is found

	patience time.Duration // how long to wait for a local agent that is starting or slow

	gather func(context.Context, preflight.Spec) preflight.Facts // reads this machine
}

func newApp(in io.Reader, out, errOut io.Writer) *app {
	return &app{in: in, out: out, err: errOut, getenv: os.Getenv, notify: signal.Notify, machine: thisMachine(),
		announced: "drover/agent/", fallback: api.DefaultAddr, link: "/run/drover.sock", patience: agentPatience,
		gather: preflight.Gather}
}

// env reads DROVER_<name>, or else NOMAD_<name>.
func (a *app) env(name string) string {
	return orElse(a.getenv("DROVER_"+name), a.getenv("NOMAD_"+name))
}

// addGlobalFlags defines the flags of all commands that ask an agent. The environment is read later, so that help is
// the same everywhere and shows no token.
func (a *app) addGlobalFlags(fs *pflag.FlagSet) {
	fs.StringVar(&a.address, "address", "",
		"`URL` of the agent, or several with commas (DROVER_ADDR; default the agent of this machine)")
	fs.StringVar(&a.region, "region", "", "`region` of the request (DROVER_REGION; default that of the agent)")
	fs.StringVar(&a.namespace, "namespace", "", "`namespace`, * for all (DROVER_NAMESPACE; default \"default\")")
	fs.BoolVarP(&a.everywhere, "all-namespaces", "A", false, "all namespaces, same as --namespace '*'")
	fs.StringVar(&a.token, "token", "", "access `token` (DROVER_TOKEN)")
	fs.StringVar(&a.caCert, "ca-cert", "", "`file` with the cluster's CA certificate (DROVER_CACERT)")
	fs.StringVar(&a.caPath, "ca-path", "", "`directory` of CA certificates (DROVER_CAPATH)")
	fs.StringVar(&a.serverName, "tls-server-name", "",
		"`name` to expect in the agent's certificate (DROVER_TLS_SERVER_NAME)")
	fs.StringVar(&a.useContext, "context", "", "saved `context` to use (DROVER_CONTEXT; see drover context)")
	fs.BoolVar(&a.noColor, "no-color", false, "disable colors (DROVER_CLI_NO_COLOR, NO_COLOR)")
	fs.BoolVar(&a.color, "force-color", false, "use colors even if this is no terminal (DROVER_CLI_FORCE_COLOR)")
}

func orElse(v, def string) string {
	if v != "" {
		return v
	}
	return def
}

// prepare sets up the screen and, for commands that ask an agent, the context in use.
func (a *app) prepare(cmd *cobra.Command) error {
	a.cmd = cmd
	if _, done := a.out.(*screen); !done {
		s := &screen{Writer: a.out, terminal: isTerminal(a.out), color: a.colored(a.out)}
		if s.terminal {
			s.width = a.columns()
		}
		a.out = s
	}
	a.warnIgnored(cmd)
	if cmd.Annotations[offline] != "" {
		return nil
	}
	if a.everywhere && a.namespace != "" && a.namespace != api.AllNamespaces {
		return errors.New("use either --all-namespaces or --namespace, not both")
	}
	var err error
	a.saved, err = a.contextInUse()
	return err
}

// inNamespace is the namespace the user asked for, "" for none.
func (a *app) inNamespace() string {
	if a.everywhere {
		return api.AllNamespaces
	}
	return orElse(a.namespace, orElse(a.env("NAMESPACE"), a.saved.Namespace))
}

// ask makes the RunE of a command that asks an agent.
func (a *app) ask(
	do func(ctx context.Context, c *api.Client, args []string) error,
) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		c, err := a.client()
		if err != nil {
			return err
		}
		return do(cmd.Context(), c, args)
	}
}

// terminal reports whether the output is one.
func (a *app) terminal() bool { return isTerminal(a.out) }

func isTerminal(stream any) bool {
	if s, ok := stream.(*screen); ok {
		return s.terminal
	}
	if w, ok := stream.(io.Writer); ok {
		stream = unescaped(w)
	}
	f, ok := stream.(*os.File)
	return ok && isatty.IsTerminal(f.Fd())
}

// columns is the width of the terminal, 80 if unknown.
func (a *app) columns() int {
	if f, ok := unescaped(a.out).(*os.File); ok {
		if width, _, err := term.GetSize(int(f.Fd())); err == nil && width > 0 {
			return width
		}
	}
	return 80
}

// colored reports whether a stream may have colors.
func (a *app) colored(stream io.Writer) bool {
	if a.color || a.env("CLI_FORCE_COLOR") != "" {
		return true
	}
	return isTerminal(stream) && !a.noColor && a.env("CLI_NO_COLOR") == "" && a.getenv("NO_COLOR") == ""
}

// marked warns that an answer may be out of date.
func (a *app) marked(meta api.QueryMeta) {
	fmt.Fprintf(a.err, "Warning: the cluster has no leader. This is the state that the agent at %s had %s ago.\n",
		a.agentURL(), meta.LastContact.Round(time.Second))
}

package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/jobspecs"
)

// App holds the state that all commands share: the standard streams, the global flags and the API client.
type App struct {
	In        io.Reader
	Out, Err  io.Writer
	OnWarning func(text string) // if not nil, it also gets the text of each call of Warnf

	Address       string
	region        string
	Namespace     string
	Token         string
	contextName   string // --context
	caCert        string
	caPath        string
	ServerName    string // --tls-server-name
	AllNamespaces bool   // --all-namespaces
	noColor       bool
	forceColor    bool // --force-color

	Cmd          *cobra.Command // the running command
	Context      SavedContext   // the active context, or the zero value if there is none
	credentials  []SavedContext // from DROVER_CREDENTIALS; nil if the saved contexts apply
	CachedClient *api.Client    // created on first use, see Client
	Target       Target         // the agent that the client talks to
	Conn         *Connection    // nil if the client uses a Unix socket
	promptReader *bufio.Reader  // buffers In for Confirm

	// Execute runs the current command line with another App, for --region '*'. Package main sets it.
	Execute   func(context.Context, *App) error
	prepared  *App          // in such a run, the settings that replace those of the flags
	inputs    *sharedInputs // in such a run, the inputs that all regions read
	responded func()        // if not nil, called after each successful response

	Getenv func(name string) string
	Notify func(c chan<- os.Signal, signals ...os.Signal) // signal.Notify, for `agent`
	Dial   DialFunc                                       // for tests; nil means TCP

	Machine Machine // where services are installed

	AnnouncePrefix string // prefix of the names by which local agents are found, see Announce
	SocketLink     string // path of a convenience link to the local agent's socket
	FallbackURL    string // used if no local agent is found

	AgentTimeout time.Duration // how long to wait for a local agent that is starting or slow

	// These need the agent's packages, which this package must not import. The root command sets the functions.
	CheckJob  jobspecs.Check       // validates the driver configuration of a job's tasks
	StartHint func(Machine) string // how to start the machine's agent; "" if it has none
	Inspector any                  // a daemon.Inspector in tests; nil means the real machine
	Drivers   any                  // a map[string]runtime.Driver in tests; nil means the real drivers
}

// NewApp returns an App that uses the given streams and the environment of the process.
func NewApp(in io.Reader, out, errOut io.Writer) *App {
	return &App{In: in, Out: out, Err: errOut, Getenv: os.Getenv, Notify: signal.Notify, Machine: localMachine(),
		AnnouncePrefix: "drover/agent/", FallbackURL: api.DefaultAddr, SocketLink: "/run/drover.sock",
		AgentTimeout: DefaultAgentTimeout,
		StartHint:    func(Machine) string { return "" }}
}

// Env returns the environment variable DROVER_<name>, falling back to NOMAD_<name>.
func (a *App) Env(name string) string {
	return cmp.Or(a.Getenv("DROVER_"+name), a.Getenv("NOMAD_"+name))
}

// AddGlobalFlags registers the flags of all commands that contact an agent. The environment is read later, so that
// the help is the same everywhere and never shows a token.
func (a *App) AddGlobalFlags(fs *pflag.FlagSet) {
	fs.StringVar(&a.Address, "address", "",
		"agent `URL`, or a comma-separated list (DROVER_ADDR; default: the local agent)")
	fs.StringVar(&a.region, "region", "", "`region` to use, * for all (DROVER_REGION; see drover region)")
	fs.StringVar(&a.Namespace, "namespace", "", "`namespace`, * for all (DROVER_NAMESPACE; default \"default\")")
	fs.BoolVarP(&a.AllNamespaces, "all-namespaces", "A", false, "all namespaces, same as --namespace '*'")
	fs.StringVar(&a.Token, "token", "", "access `token` (DROVER_TOKEN)")
	fs.StringVar(&a.caCert, "ca-cert", "", "`file` with the cluster's CA certificate (DROVER_CACERT)")
	fs.StringVar(&a.caPath, "ca-path", "", "`directory` of CA certificates (DROVER_CAPATH)")
	fs.StringVar(&a.ServerName, "tls-server-name", "",
		"`name` to expect in the agent's certificate (DROVER_TLS_SERVER_NAME)")
	fs.StringVar(&a.contextName, "context", "", "saved `context` to use (DROVER_CONTEXT; see drover context)")
	fs.BoolVar(&a.noColor, "no-color", false, "disable colors (DROVER_CLI_NO_COLOR, NO_COLOR)")
	fs.BoolVar(&a.forceColor, "force-color", false,
		"use colors even if the output is not a terminal (DROVER_CLI_FORCE_COLOR)")
}

// Prepare sets up the screen and, for commands that contact an agent, loads the active context.
func (a *App) Prepare(cmd *cobra.Command) error {
	if a.prepared != nil {
		*a = *a.prepared
		a.Cmd = cmd
		return nil
	}

	a.Cmd = cmd
	if _, done := a.Out.(*Screen); !done {
		s := &Screen{Writer: a.Out, terminal: IsTerminal(a.Out), color: a.useColor(a.Out)}
		if s.terminal {
			s.Width = a.TerminalWidth()
		}
		a.Out = s
	}
	a.warnIgnored(cmd)
	if cmd.Annotations[AnnotationOffline] != "" {
		return nil
	}
	if a.AllNamespaces && a.Namespace != "" && a.Namespace != api.AllNamespaces {
		return errors.New("use either --all-namespaces or --namespace, not both")
	}
	return a.SelectContext()
}

// CurrentNamespace returns the namespace that the user selected, or "" if there is none.
func (a *App) CurrentNamespace() string {
	if a.AllNamespaces {
		return api.AllNamespaces
	}
	return cmp.Or(a.Namespace, cmp.Or(a.Env("NAMESPACE"), a.Context.Namespace))
}

// WithClient returns a RunE function that calls do with an API client.
func (a *App) WithClient(
	do func(ctx context.Context, c *api.Client, args []string) error,
) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		c, err := a.Client()
		if err != nil {
			return err
		}
		return do(cmd.Context(), c, args)
	}
}

// IsTerminal reports whether a.Out is a terminal.
func (a *App) IsTerminal() bool { return IsTerminal(a.Out) }

// IsTerminal reports whether stream is a terminal.
func IsTerminal(stream any) bool {
	if s, ok := stream.(*Screen); ok {
		return s.terminal
	}
	if w, ok := stream.(io.Writer); ok {
		stream = RawWriter(w)
	}
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// TerminalWidth returns the width of the terminal, or 80 if it is unknown.
func (a *App) TerminalWidth() int {
	if f, ok := RawWriter(a.Out).(*os.File); ok {
		if width, _, err := term.GetSize(int(f.Fd())); err == nil && width > 0 {
			return width
		}
	}
	return 80
}

// useColor reports whether output to stream may be colored.
func (a *App) useColor(stream io.Writer) bool {
	if a.forceColor || a.Env("CLI_FORCE_COLOR") != "" {
		return true
	}
	return IsTerminal(stream) && !a.noColor && a.Env("CLI_NO_COLOR") == "" && a.Getenv("NO_COLOR") == ""
}

// warnStale warns that a response may be out of date.
func (a *App) warnStale(meta api.QueryMeta) {
	fmt.Fprintf(a.Err, "Warning: the cluster has no leader. Showing the state known to the agent at %s as of %s ago.\n",
		a.AgentURL(), meta.LastContact.Round(time.Second))
}

// Warnf prints a warning.
func (a *App) Warnf(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	fmt.Fprintln(a.Err, "Warning:", text)
	if a.OnWarning != nil {
		a.OnWarning(text)
	}
}

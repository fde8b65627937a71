package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// exitIncomplete is the exit code if something cannot be read or imported.
const exitIncomplete = 2

// NewCommand returns the `migrate` command.
func NewCommand(a *cli.App) *cobra.Command {
	return cli.NewGroupCommand("migrate", "Import a cluster from Nomad", "  drover migrate nomad", newNomadCommand(a))
}

// options holds the flags and arguments of `migrate nomad`.
type options struct {
	apply, overwrite bool
	jobs             []string // IDs or patterns; empty selects all
	namespace        string   // "" selects all
}

func newNomadCommand(a *cli.App) *cobra.Command {
	var o options
	var from sourceConfig
	out := cli.Output{ExampleField: "Complete"}
	cmd := &cobra.Command{
		Use:   "nomad [job]...",
		Short: "Import the jobs, variables and policies of a Nomad cluster",
		Long: `Read a Nomad cluster and report what can be imported, what the jobs still need, and
what cannot work. With --apply, import its namespaces, node pools, policies, roles,
variables and jobs. Nothing is changed in Nomad.

Jobs arrive stopped, in the version that serves and with their current counts. The report
names the clients that hold their data. Run each job with "drover job start".
A repeat imports what is new and updates the jobs that have not been started. Anything
else that differs in Drover is kept.

Arguments select jobs by ID or by a pattern such as 'shop-*', along with what these
jobs use. --namespace selects one namespace.

The NOMAD_* variables apply only to Nomad: NOMAD_ADDR, NOMAD_TOKEN, NOMAD_CACERT,
NOMAD_CAPATH, NOMAD_CLIENT_CERT, NOMAD_CLIENT_KEY, NOMAD_TLS_SERVER_NAME,
NOMAD_SKIP_VERIFY, NOMAD_HTTP_AUTH and NOMAD_REGION. Drover is selected by the global
flags, the DROVER_* variables, the context or the local agent.

The exit code is 0 if nothing is missing, 2 if something cannot be read or imported,
and 1 after an error that ended the run.`,
		Example: `  drover migrate nomad
  drover migrate nomad --apply
  drover migrate nomad --apply --namespace shop web 'worker-*'`,
		Args: cli.RangeArgs(0, 10_000),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.jobs = args
			if a.Namespace != api.AllNamespaces {
				o.namespace = a.Namespace
			}
			m, err := connect(cmd, a, from.withEnv(a.Getenv))
			if err != nil {
				return err
			}
			defer m.nomad.http.CloseIdleConnections()
			m.options = o
			if err := m.list(cmd.Context()); err != nil {
				return err
			}
			err = m.run(cmd.Context())
			printErr := out.Print(a.Out, m.report, func(w io.Writer) error { return m.report.write(w) })
			if err = errors.Join(err, printErr); err == nil && !m.report.Complete {
				return cli.ExitCode(exitIncomplete)
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&o.apply, "apply", false, "import, instead of only printing the report")
	cmd.Flags().BoolVar(&o.overwrite, "overwrite", false,
		"also replace the variables, policies, roles, namespaces and node pools that differ in Drover")
	from.addFlags(cmd.Flags())
	out.AddJSONFlags(cmd)
	return cmd
}

// connect returns a migration with clients for both clusters. Both products use the same port and paths, so it checks
// what each address serves before it sends a token there.
func connect(cmd *cobra.Command, a *cli.App, from sourceConfig) (*migration, error) {
	nomad, err := newSource(from, a.Dial)
	if err != nil {
		return nil, err
	}
	getenv := a.Getenv
	a.Getenv = func(name string) string { // other commands fall back to these variables
		if strings.HasPrefix(name, "NOMAD_") {
			return ""
		}
		return getenv(name)
	}
	if err := a.Prepare(cmd); err != nil { // selects the context again
		return nil, err
	}
	drover, err := a.Client()
	if err != nil {
		return nil, err
	}
	if err := nomad.identify(cmd.Context()); err != nil {
		return nil, err
	}
	if err := checkDestination(cmd.Context(), a); err != nil {
		return nil, err
	}
	if token := a.CurrentToken(); token != "" && token == nomad.token {
		return nil, errors.New("the same token is set for Nomad and for Drover\n" +
			"  Set NOMAD_TOKEN to Nomad's token, and DROVER_TOKEN or --token to Drover's")
	}
	return &migration{nomad: nomad, drover: drover, progress: a.Err, report: newReport(nomad.display, a.Target.URL)},
		nil
}

// checkDestination returns an error if another program responds at an address of the destination.
func checkDestination(ctx context.Context, a *cli.App) error {
	if a.Conn == nil { // a Unix socket, which may be given explicitly
		return checkDestinationSocket(ctx, a)
	}
	client := newHTTPClient(a.Conn.Verifier.Transport(a.Dial))
	defer client.CloseIdleConnections()
	for _, address := range a.Conn.URLs {
		if err := rejectForeign(ctx, a, client, address, address); err != nil {
			return err
		}
	}
	return nil
}

func checkDestinationSocket(ctx context.Context, a *cli.App) error {
	client := newHTTPClient(socketTransport(strings.TrimPrefix(a.Target.URL, "unix://")))
	defer client.CloseIdleConnections()
	return rejectForeign(ctx, a, client, socketURL, a.Target.URL)
}

// rejectForeign probes one address. It leaves an unreachable one to the API client, which fails over or explains why.
func rejectForeign(ctx context.Context, a *cli.App, client *http.Client, base, name string) error {
	res, err := probe(ctx, client, base)
	if err != nil || res.fromDrover || res.status >= http.StatusBadGateway {
		return nil
	}
	if !res.fromNomad {
		return fmt.Errorf("the destination %s (%s) does not respond like a Drover agent: status %d: %s\n"+
			"  Check the address, and whether it needs https://", name, a.Target.Source, res.status, res.text)
	}
	return fmt.Errorf("the destination %s (%s) is not a Drover agent\n"+
		"  Select one with --address, DROVER_ADDR or `drover context`; this command uses NOMAD_ADDR only for Nomad",
		name, a.Target.Source)
}

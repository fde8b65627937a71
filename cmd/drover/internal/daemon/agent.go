package daemon

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/config"
)

// agentFlags holds the flags of `drover agent` that are not configuration keys.
type agentFlags struct {
	dev     bool
	configs []string
}

// NewAgentCommand returns the `agent` command.
func NewAgentCommand(a *cli.App) *cobra.Command {
	var f agentFlags
	cmd := &cobra.Command{
		Use:   "agent",
		Short: "Run a Drover agent",
		Long: `Run an agent in the foreground as a server, a client, or both. Logs go to standard
error. With --dev, the agent runs a single-node cluster and needs no configuration.
To create a secure cluster, use "drover up" and "drover join" instead.

SIGINT and SIGTERM stop the agent. Its tasks keep running, and the agent reattaches
to them when it restarts. With leave_on_interrupt or leave_on_terminate, the agent
leaves the cluster first.

SIGHUP reloads the configuration. The log shows which changes took effect and which
require a restart. An invalid configuration is rejected as a whole. If the agent
runs in a terminal, closing the terminal stops it.

To check a configuration without starting an agent, use "drover config validate".`,
		Example: `  drover agent --dev
  drover agent --config /etc/drover.d
  drover agent --server --client --data-dir /var/lib/drover --bootstrap-expect 3 \
    --retry-join 10.0.0.1 --bind 10.0.0.2 --insecure`,
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			src := config.Sources{Dev: f.dev, Files: f.configs, Env: a.Getenv, Flags: changedConfigFlags(cmd.Flags())}
			return runForeground(a, cmd, src)
		},
	}
	fs := cmd.Flags()
	fs.BoolVar(&f.dev, "dev", false, "run a single-node cluster with its data in a temporary directory")
	addConfigFlags(fs, &f.configs, func(config.Key) bool { return true })
	cmd.AddCommand(newAgentLeave(a), newAgentMoveContainerd(a), newAgentShutdown(a))
	return cmd
}

// addConfigFlags adds --config and a flag for each configuration key that include accepts.
func addConfigFlags(fs *pflag.FlagSet, files *[]string, include func(config.Key) bool) {
	fs.StringArrayVar(files, "config", nil,
		"configuration `file` or directory, HCL or JSON (repeatable; later files take precedence)")
	for _, k := range config.Keys() {
		switch {
		case k.Flag == "" || !include(k):
		case k.IsBool():
			fs.Bool(k.Flag, false, k.Meaning)
		case k.IsList():
			fs.StringArray(k.Flag, nil, k.Meaning+" (repeatable)")
		default:
			fs.String(k.Flag, "", k.Meaning)
		}
	}
}

// changedConfigFlags returns the configuration flags that were set on the command line.
func changedConfigFlags(fs *pflag.FlagSet) []config.Flag {
	var out []config.Flag
	for _, k := range config.Keys() {
		f := fs.Lookup(k.Flag)
		if k.Flag == "" || f == nil || !f.Changed {
			continue
		}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			for _, v := range list.GetSlice() {
				out = append(out, config.Flag{Name: k.Flag, Value: v})
			}
			continue
		}
		out = append(out, config.Flag{Name: k.Flag, Value: f.Value.String()})
	}
	return out
}

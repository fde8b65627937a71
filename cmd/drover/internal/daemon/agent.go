package daemon

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// agentFlags are the flags of `drover agent` beside those of the configuration.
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
		Long: `Run an agent in the foreground: a server, a client, or both. SIGINT and SIGTERM
stop it. Its tasks keep running, and the agent finds them again when it restarts.
With leave_on_interrupt or leave_on_terminate it first leaves the cluster.

SIGHUP reloads the configuration. The log says which changes took effect and
which need a restart; an invalid configuration changes nothing. If the agent runs
on a terminal, closing the terminal stops it.

With --dev the agent is a cluster of its own and needs no configuration.

"drover config validate" checks the configuration without starting anything.
Logs go to standard error.`,
		Example: `  drover agent --dev
  drover agent --config /etc/drover.d
  drover agent --server --client --data-dir /var/lib/drover --bootstrap-expect 3 \
    --retry-join 10.0.0.1 --bind 10.0.0.2 --insecure`,
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			src := config.Sources{Dev: f.dev, Files: f.configs, Env: a.Getenv, Flags: givenKeys(cmd.Flags())}
			return runAgent(cmd.Context(), a, src, nil)
		},
	}
	fs := cmd.Flags()
	fs.BoolVar(&f.dev, "dev", false, "run a cluster of one node, with its data in a temporary directory")
	addConfigFlags(fs, &f.configs, func(config.Key) bool { return true })
	cmd.AddCommand(newAgentLeave(a), newAgentShutdown(a))
	return cmd
}

// addConfigFlags adds the flags of the configuration that are wanted.
func addConfigFlags(fs *pflag.FlagSet, files *[]string, wanted func(config.Key) bool) {
	fs.StringArrayVar(files, "config", nil,
		"configuration `file` or directory, HCL or JSON (repeatable, later ones win)")
	for _, k := range config.Keys() {
		switch {
		case k.Flag == "" || !wanted(k):
		case k.IsBool():
			fs.Bool(k.Flag, false, k.Meaning)
		case k.IsList():
			fs.StringArray(k.Flag, nil, k.Meaning+" (repeatable)")
		default:
			fs.String(k.Flag, "", k.Meaning)
		}
	}
}

// givenKeys are the configuration flags on the command line.
func givenKeys(fs *pflag.FlagSet) []config.Flag {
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

// loadConfig reads and checks a configuration, and prints its warnings.
func loadConfig(a *cli.App, src config.Sources, member bool) (config.Config, error) {
	cfg, warnings, err := config.Load(src)
	cfg.Secure = member || agent.WillHaveKeys(cfg)
	for _, w := range warnings {
		fmt.Fprintln(a.Err, "Warning:", w)
	}
	if err != nil {
		return cfg, err
	}
	if err := cfg.Validate(); err != nil {
		return cfg, err
	}
	for _, w := range cfg.Warnings() {
		fmt.Fprintln(a.Err, "Warning:", w)
	}
	return cfg, nil
}

// printScreen tells what was started, where it listens and what to do next.
func printScreen(a *cli.App, cfg config.Config, ag *agent.Agent) {
	w := a.Out
	name, _ := cli.BuildVersion()
	_, peer, gossip := ag.Addrs()
	var roles []string
	self := ag.Self()
	if self.Server {
		roles = append(roles, "server")
	}
	if self.Client {
		roles = append(roles, "client")
	}
	mode := strings.Join(roles, " and ")
	if cfg.Dev {
		mode += " (development)"
	}
	fmt.Fprintf(w, `Drover %s

        Node  %s  (%s)
        Mode  %s
         API  %s
       Peers  %s
      Gossip  %s
        Data  %s
`, name, cfg.Name, ag.NodeID(), mode, ag.URL(), peer, gossip, cfg.DataDir)
	if addr := ag.NomadAddr(); addr != "" {
		fmt.Fprintf(w, "       Nomad  http://%s  (for clients made for it)\n", addr)
	}
	if ag.Secured() {
		fmt.Fprint(w, "      Access  root of this machine; users with a token; agents that were invited\n")
	}
	fmt.Fprint(w, "\nNext, in another terminal:\n")
	local := "http://" + ag.LocalAddr()
	if ag.Secured() {
		local = "unix://" + ag.Socket()
	}
	if t, _ := a.ChooseAgent(a.LocalAgents()); t.URL != "http://"+ag.LocalAddr() { // commands would ask another
		fmt.Fprintf(w, "  export DROVER_ADDR=%s\n", local)
	}
	if cfg.Dev {
		fmt.Fprint(w, "  drover job init && drover job run hello.nomad.hcl\n  drover job status hello\n\n")
		return
	}
	fmt.Fprint(w, "  drover server members\n  drover node status\n\n")
}

package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/health/preflight"
)

// doctorReport is the result of `drover doctor`.
type doctorReport struct {
	Failed   int // number of failed findings
	Findings []api.Finding
	Probes   []api.PortProbe
}

// NewDoctorCommand returns the `doctor` command.
func NewDoctorCommand(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Failed"}
	var files []string
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Check the machines and the connections between nodes",
		Long: `Check each node's machine (runc, cgroups, ports, clock, firewall), every port
between the nodes in both directions, and clock skew. On each node that runs an
allocation, check that a task can use DNS and reach the other nodes. Each problem is
printed with its fix. The exit code is 1 if any check fails.

The command works without a leader. If no agent responds, it checks only this
machine, as "drover up" and "drover join" do. In that case, --config and --data-dir
specify the agent's configuration. Checks that cannot run are listed as skipped.`,
		Example: "  drover doctor\n  drover doctor --json",
		Args:    cli.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := doctorConfig(a, files, changedConfigFlags(cmd.Flags()))
			if err != nil && (len(files) > 0 || len(changedConfigFlags(cmd.Flags())) > 0) {
				return err
			}
			r, err := diagnose(cmd.Context(), a, localSetup{cfg, err})
			if err != nil {
				return err
			}
			if err := s.Print(a.Out, r, r.write); err != nil || r.Failed == 0 {
				return err
			}
			return cli.ExitCode(1)
		},
	}
	s.AddFlags(cmd)
	addConfigFlags(cmd.Flags(), &files, func(k config.Key) bool { return k.Flag == "data-dir" })
	return cmd
}

// diagnose collects the findings of all agents. If no agent responds, it checks this machine directly.
func diagnose(ctx context.Context, a *cli.App, local localSetup) (*doctorReport, error) {
	r := &doctorReport{}
	a.AgentTimeout = min(a.AgentTimeout, doctorAgentTimeout)
	c, err := a.Client()
	if err != nil && !errors.Is(err, cli.ErrAgentSlow) {
		return nil, err
	}
	if err == nil {
		err = pingAgent(ctx, a, c)
	}
	if err == nil {
		err = r.queryAgents(ctx, c)
	}
	if err != nil {
		diagnoseWithoutAgent(ctx, a, r, local, err)
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	r.Probes = append([]api.PortProbe{}, preflight.MergeProbes(r.Probes)...)
	r.Findings = append(r.Findings, preflight.CheckProbes(r.Probes)...)
	if err == nil && len(r.Probes) == 0 {
		r.skip("", preflight.NameReachability, "the agent knows of no other nodes")
	}
	slices.SortStableFunc(r.Findings, func(x, y api.Finding) int {
		return cmp.Or(statusRank(x.Status)-statusRank(y.Status), cmp.Compare(x.Check, y.Check),
			cmp.Compare(x.Node, y.Node))
	})
	r.Failed = r.count(api.FindingFailed)
	return r, nil
}

const (
	// doctorAgentTimeout is how long doctor waits for a slow local agent before it reports a failure.
	doctorAgentTimeout = 30 * time.Second
	// doctorMaxNodes limits the size of a cluster in which every node probes every other.
	doctorMaxNodes = 50
	// doctorConcurrency limits the number of agents that probe concurrently.
	doctorConcurrency = 8
)

// pingAgent returns an error if the agent does not respond, sooner than a full diagnosis would. The timeout is shorter
// if no agent has announced itself, because the default port may belong to another program.
func pingAgent(ctx context.Context, a *cli.App, c *api.Client) error {
	limit := doctorAgentTimeout
	if a.Target.Source == cli.SourceDefault {
		limit = 5 * time.Second
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	_, err := c.AgentHealth(ctx)
	return err
}

// queryAgents makes the connected agent probe in both directions, and then every other agent in one direction.
func (r *doctorReport) queryAgents(ctx context.Context, c *api.Client) error {
	first, err := c.Diagnose(ctx, api.AgentRef{}, false)
	if err != nil {
		return err
	}
	r.Findings, r.Probes = first.Findings, first.Probes
	others := slices.DeleteFunc(slices.Clone(first.Probes), func(p api.PortProbe) bool {
		return p.FromID != first.NodeID || p.Purpose != api.PurposeRPC
	})
	const hint = "run `drover doctor` on the node to check its machine and its connections to the others"
	if len(others) >= doctorMaxNodes {
		r.skip("", preflight.NameAgent, fmt.Sprintf("the other %d nodes are too many to query; %s", len(others),
			hint))
		return nil
	}
	var mu sync.Mutex
	var g errgroup.Group
	g.SetLimit(doctorConcurrency)
	for _, p := range others {
		g.Go(func() error {
			d := &api.Diagnosis{}
			err := errors.New("its agent is unreachable")
			if p.Status == api.FindingOK && p.ToID != "" {
				d, err = c.Diagnose(ctx, api.AgentRef{Node: p.ToID}, true)
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				r.skip(p.To, preflight.NameAgent, skipReason(err)+"; "+hint)
			} else {
				r.Findings = append(r.Findings, d.Findings...)
				r.Probes = append(r.Probes, d.Probes...)
			}
			return nil
		})
	}
	return g.Wait()
}

func skipReason(err error) string {
	var e *api.Error
	switch {
	case !errors.As(err, &e):
		return err.Error()
	case e.Code == api.CodeForbidden:
		return "querying another agent requires a token, or root on a server"
	}
	return e.Message
}

func (r *doctorReport) skip(node, check, reason string) {
	r.Findings = append(r.Findings, api.Finding{Node: node, Check: check, Status: api.FindingSkipped, Message: reason})
}

func (r *doctorReport) count(status string) (n int) {
	for _, f := range r.Findings {
		if f.Status == status {
			n++
		}
	}
	return n
}

// statusRank returns the sort order of a status. Failures sort last, so that they stay on the screen.
func statusRank(status string) int {
	return slices.Index([]string{api.FindingOK, api.FindingSkipped, api.FindingWarning, api.FindingFailed}, status)
}

// write prints the report. Identical findings of several nodes are merged into one line.
func (r *doctorReport) write(w io.Writer) error {
	const statusWidth, checkWidth = 9, 14
	text := func(f api.Finding) string {
		return f.Message + formatFix(f, strings.Repeat(" ", statusWidth+checkWidth+2))
	}
	for rest := slices.Clone(r.Findings); len(rest) > 0; {
		f := rest[0]
		var nodes []string
		rest = slices.DeleteFunc(rest, func(x api.Finding) bool {
			same := x.Status == f.Status && x.Check == f.Check && text(x) == text(f)
			if same && x.Node != "" {
				nodes = append(nodes, x.Node)
			}
			return same
		})
		where := ""
		if len(nodes) > 0 {
			where = strings.Join(nodes, ", ") + ": "
		}
		fmt.Fprintf(w, "%-*s%-*s%s%s\n", statusWidth, f.Status, checkWidth, f.Check, where, text(f))
	}
	_, err := fmt.Fprintf(w, "\n%d passed, %d skipped, %s, %d failed.\n", r.count(api.FindingOK),
		r.count(api.FindingSkipped), cli.Plural(r.count(api.FindingWarning), "warning"), r.Failed)
	return err
}

// formatFix returns the fix for a finding as indented lines to append to its message.
func formatFix(f api.Finding, indent string) string {
	if f.Fix == "" {
		return ""
	}
	text := "\n" + indent + f.Fix
	for _, command := range f.Commands {
		text += "\n" + indent + "  " + command
	}
	return text
}

// localSetup holds the configuration of the local agent, and the error from loading it.
type localSetup struct {
	cfg config.Config
	err error
}

// doctorConfig loads the given configuration files, or the service's configuration if there are none.
func doctorConfig(a *cli.App, files []string, flags []config.Flag) (config.Config, error) {
	if len(files) == 0 && a.Machine.Exists(cli.ConfigDir) {
		files = []string{a.Machine.Path(cli.ConfigDir)}
	}
	flags = append(flags, config.Flag{Name: "client", Value: "true"})
	cfg, _, err := config.Load(config.Sources{Files: files, Env: a.Getenv, Flags: flags})
	cfg.DataDir = cmp.Or(cfg.DataDir, a.Machine.Path(cli.DefaultDataDir))
	return cfg, err
}

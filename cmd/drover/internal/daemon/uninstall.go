package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/moby/sys/mountinfo"
	"github.com/spf13/cobra"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/host"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
)

// uninstalling are the flags of `drover uninstall`.
type uninstalling struct {
	dryRun, keepData, yes, force bool
	dataDir                      string
	out                          cli.Output
}

// traceView is something that Drover has put on this machine.
type traceView struct {
	Kind string
	Name string
	Runs bool `json:",omitempty"` // a task that runs

	remove func() error // of a file
}

// inventory is what uninstall has found.
type inventory struct {
	all            []traceView
	kept           []agent.Trace
	running        int
	others         bool // the machine has another agent
	foreignService bool // the service is that of the other agent
}

// removeWithin bounds the removal of one trace.
const removeWithin = 2 * time.Minute

// NewUninstallCommand returns the `uninstall` command.
func NewUninstallCommand(a *cli.App) *cobra.Command {
	u := uninstalling{out: cli.Output{ExampleField: "Name"}}
	cmd := &cobra.Command{
		Use:   "uninstall",
		Short: "Remove Drover and all that it made from this machine",
		Long: `List what Drover has put on this machine, ask, and remove it: tasks, images, the
network, the service, your contexts and the data directory with its volumes. It
refuses while tasks are running, and fails if it cannot remove something.

Take the machine out of its cluster first: drover node remove NAME. Of a Debian
package the files stay: apt purge drover.`,
		Example:     "  drover uninstall --dry-run\n  drover uninstall --keep-data",
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(0, 0),
		RunE:        func(cmd *cobra.Command, _ []string) error { return u.run(cmd.Context(), a) },
	}
	fs := cmd.Flags()
	fs.BoolVar(&u.dryRun, "dry-run", false, "only list what would be removed")
	fs.BoolVar(&u.keepData, "keep-data", false, "keep the data directory, with the node's identity, and contexts")
	fs.BoolVarP(&u.yes, "yes", "y", false, "do not ask")
	fs.BoolVar(&u.force, "force", false, "stop the tasks that run here")
	fs.StringVar(&u.dataDir, "data-dir", "", "data `directory` (default that of the service, or "+host.DefaultDataDir+
		")")
	u.out.AddFlags(cmd)
	return cmd
}

func (u *uninstalling) run(ctx context.Context, a *cli.App) error {
	cfg, err := a.Machine.Config(u.dataDir)
	if err != nil {
		return err
	}
	if cfg.DataDir, err = filepath.Abs(cfg.DataDir); err != nil {
		return err
	}
	in, err := u.find(ctx, a, cfg)
	if errors.Is(err, os.ErrPermission) && a.Machine.UID != 0 {
		return fmt.Errorf("%w\n  Run it as root: sudo drover uninstall", err)
	}
	if err != nil {
		return err
	}
	if err := u.list(a, in); err != nil || u.dryRun || len(in.all) == 0 {
		return err
	}
	switch {
	case a.Machine.UID != 0:
		return errors.New("only root can remove this: sudo drover uninstall")
	case in.running > 0 && !u.force:
		return fmt.Errorf("tasks that run here: %d\n  Take the node out of its cluster "+
			"(`drover node remove`), or stop them with --force", in.running)
	case !u.yes:
		if err := a.Confirm("Remove all this from the machine?"); err != nil {
			return err
		}
	}
	return u.remove(ctx, a, cfg, in)
}

// find lists what there is to remove.
func (u *uninstalling) find(ctx context.Context, a *cli.App, cfg config.Config) (in inventory, err error) {
	traces, release, err := a.Machine.Traces(ctx, cfg)
	if err != nil {
		return in, fmt.Errorf("find out what Drover has on this machine: %w", err)
	}
	defer func() { _ = release() }() // only connections
	service, err := a.Machine.Config("")
	if err != nil {
		return in, err
	}
	for _, t := range traces {
		if t.Kind == agent.KindOtherAgent {
			in.others = true
			in.foreignService = in.foreignService || t.Name == filepath.Clean(service.DataDir)
		}
		if t.Kept != "" {
			in.kept = append(in.kept, t)
			continue
		}
		in.all = append(in.all, traceView{Kind: t.Kind, Name: t.Name, Runs: t.Runs})
		if t.Runs {
			in.running++
		}
	}
	if !u.keepData && hasData(cfg.DataDir) {
		in.all = append(in.all, traceView{Kind: "data directory", Name: cfg.DataDir})
	}
	in.all = append(in.all, u.ownFiles(a, in, cfg.DataDir)...)
	return in, nil
}

// hasData reports whether a data directory exists and is not an empty mount point, which cannot be removed.
func hasData(dir string) bool {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return false
	}
	mounted, _ := mountinfo.Mounted(dir) // if that is unknown, removal is attempted
	return !mounted || slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() != "lost+found" })
}

func (u *uninstalling) list(a *cli.App, in inventory) error {
	empty := "Drover has nothing on this machine."
	if in.others {
		empty = "This data directory has nothing on this machine."
	}
	err := cli.PrintList(a.Out, u.out, cli.List[traceView]{
		Items: in.all, Empty: empty, Name: func(t traceView) string { return t.Name },
		Columns: []cli.Column[traceView]{
			{Header: "Kind", Cell: func(t traceView) string { return t.Kind }},
			{Header: "Name", Cell: func(t traceView) string { return t.Name }},
			{Header: "Running Task", Cell: func(t traceView) string { return humanize.YesNo(t.Runs) }},
		},
	})
	for _, t := range in.kept {
		fmt.Fprintf(a.Err, "Keeping %s: %s.\n", strings.TrimSpace(t.Kind+" "+t.Name), t.Kept)
	}
	if in.others {
		fmt.Fprintln(a.Err, "Keeping what agents share, such as the pod network and the binary.")
	}
	return err
}

// remove ends the agent first: it would start again what it misses.
func (u *uninstalling) remove(ctx context.Context, a *cli.App, cfg config.Config, in inventory) error {
	m := a.Machine
	if !in.foreignService {
		if err := uninstall(ctx, m); err != nil {
			return err
		}
	}
	if err := agent.Unused(cfg.DataDir); err != nil {
		return fmt.Errorf("an agent is at work: %w", err)
	}
	if err := removeTraces(ctx, m, cfg); err != nil {
		return fmt.Errorf("%w\n  The data directory and the files stay: fix this and try again", err)
	}
	if !u.keepData {
		if err := agent.RemoveDataDir(cfg.DataDir); err != nil {
			return fmt.Errorf("remove the data directory: %w", err)
		}
	}
	for _, file := range in.all {
		if file.remove == nil {
			continue
		}
		if err := file.remove(); err != nil {
			return fmt.Errorf("remove %s: %w", file.Name, err)
		}
	}
	fmt.Fprintln(a.Out, "Removed.")
	if m.Exists(host.PackageUnitPath) && !in.others {
		fmt.Fprintln(a.Out, "The package is still installed: apt purge drover")
	}
	return nil
}

// removeTraces removes traces in passes, because removing one can reveal others: a daemon leaves its shims. What fails
// is tried again in the next pass. It returns the errors of the last one.
func removeTraces(ctx context.Context, m host.Machine, cfg config.Config) (err error) {
	const passes = 3
	removed := map[string]bool{}
	for range passes {
		traces, release, listErr := m.Traces(ctx, cfg)
		if listErr != nil {
			return errors.Join(err, fmt.Errorf("find out what Drover has on this machine: %w", listErr))
		}
		key := func(t agent.Trace) string { return t.Kind + " " + t.Name }
		traces = slices.DeleteFunc(traces, func(t agent.Trace) bool { return t.Kept != "" || removed[key(t)] })
		for _, t := range traces {
			removed[key(t)] = true
		}
		err = nil
		for _, t := range traces {
			ctx, cancel := context.WithTimeout(ctx, removeWithin)
			if failed := t.Remove(ctx); failed != nil {
				removed[key(t)] = false
				err = errors.Join(err, fmt.Errorf("remove %s: %w", key(t), failed))
			}
			cancel()
		}
		_ = release() // only connections
		if len(traces) == 0 {
			break
		}
	}
	return err
}

// uninstall removes the service. What a package has installed stays for it to remove.
func uninstall(ctx context.Context, m host.Machine) error {
	if m.HasSystemd() && (m.Exists(host.UnitPath) || m.Exists(host.PackageUnitPath)) {
		ctx, cancel := context.WithTimeout(ctx, stopWithin)
		defer cancel()
		if err := m.Systemctl(ctx, "disable", "--now", "drover.service"); err != nil {
			return err
		}
	}
	if m.HasSystemd() && (m.Exists(host.ShutdownUnitPath) || m.Exists(host.PackageShutdownUnitPath)) {
		if err := m.Systemctl(ctx, "stop", "drover-shutdown.service"); err != nil {
			return err
		}
	}
	if !m.Exists(host.UnitPath) && !m.Exists(host.ShutdownUnitPath) {
		return nil
	}
	err := errors.Join(os.RemoveAll(m.Path(host.UnitPath)), os.RemoveAll(m.Path(host.ShutdownUnitPath)))
	if err != nil || !m.HasSystemd() {
		return err
	}
	return m.Systemctl(ctx, "daemon-reload")
}

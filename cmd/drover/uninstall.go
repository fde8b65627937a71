package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/agent/config"
)

// uninstalling are the flags of `drover uninstall`.
type uninstalling struct {
	dryRun, keepData, yes, force bool
	dataDir                      string
	out                          output
}

// traceView is something that Drover has put on this machine.
type traceView struct {
	Kind string
	Name string
	Runs bool `json:",omitempty"` // a task that runs
}

func newUninstall(a *app) *cobra.Command {
	u := uninstalling{out: output{example: "Name"}}
	cmd := &cobra.Command{
		Use:   "uninstall",
		Short: "Remove Drover and all that it made from this machine",
		Long: `List what Drover has put on this machine, ask, and remove it: containers, programs,
network, the service and the data directory with its volumes. While tasks run here it
refuses.

Take the machine out of its cluster first: drover agent leave --drain. Of a Debian
package the files stay: apt purge drover.`,
		Example:     "  drover uninstall --dry-run\n  drover uninstall --keep-data",
		Annotations: map[string]string{offline: "true"},
		Args:        arguments(0, 0),
		RunE:        func(cmd *cobra.Command, _ []string) error { return u.run(cmd.Context(), a) },
	}
	fs := cmd.Flags()
	fs.BoolVar(&u.dryRun, "dry-run", false, "only list what would be removed")
	fs.BoolVar(&u.keepData, "keep-data", false, "keep the data directory, and with it who this node is")
	fs.BoolVarP(&u.yes, "yes", "y", false, "do not ask")
	fs.BoolVar(&u.force, "force", false, "stop the tasks that run here")
	fs.StringVar(&u.dataDir, "data-dir", "", "data `directory` (default that of the service, or "+usualDataDir+")")
	u.out.addFlags(cmd)
	return cmd
}

func (u *uninstalling) run(ctx context.Context, a *app) error {
	cfg, err := a.machine.config(u.dataDir)
	if err != nil {
		return err
	}
	all, running, err := u.find(ctx, a.machine, cfg)
	if err != nil {
		return err
	}
	if err := u.list(a, all); err != nil || u.dryRun || len(all) == 0 {
		return err
	}
	switch {
	case a.machine.user != 0:
		return errors.New("only root can remove this: sudo drover uninstall")
	case running > 0 && !u.force:
		return fmt.Errorf("tasks that run here: %d\n  Take the node out of its cluster "+
			"(`drover agent leave --drain`), or stop them with --force", running)
	case !u.yes:
		if err := a.confirm("Remove all this from the machine?"); err != nil {
			return err
		}
	}
	return u.remove(ctx, a, cfg)
}

// find lists what there is to remove, and counts the tasks that run.
func (u *uninstalling) find(ctx context.Context, m machine, cfg config.Config) (
	all []traceView, running int, err error,
) {
	traces, release, err := m.traces(ctx, cfg)
	if err != nil {
		return nil, 0, fmt.Errorf("find out what Drover has on this machine: %w", err)
	}
	defer func() { _ = release() }() // only connections
	for _, t := range traces {
		all = append(all, traceView{t.Kind, t.Name, t.Runs})
		if t.Runs {
			running++
		}
	}
	if _, err := os.Stat(cfg.DataDir); err == nil && !u.keepData {
		all = append(all, traceView{Kind: "data directory", Name: cfg.DataDir})
	}
	for _, name := range m.files() {
		all = append(all, traceView{Kind: "file", Name: name})
	}
	return all, running, nil
}

func (u *uninstalling) list(a *app, all []traceView) error {
	return printList(a.out, u.out, list[traceView]{
		items: all, empty: "Drover has nothing on this machine.", name: func(t traceView) string { return t.Name },
		columns: []column[traceView]{
			{head: "Kind", cell: func(t traceView) string { return t.Kind }},
			{head: "Name", cell: func(t traceView) string { return t.Name }},
			{head: "Running Task", cell: func(t traceView) string { return yesNo(t.Runs) }},
		},
	})
}

// remove ends the agent first: it would start again what it misses.
func (u *uninstalling) remove(ctx context.Context, a *app, cfg config.Config) error {
	m := a.machine
	files := m.files()
	if err := m.uninstall(ctx); err != nil {
		return err
	}
	if err := agent.Unused(cfg.DataDir); err != nil {
		return fmt.Errorf("an agent is at work: %w", err)
	}
	traces, release, err := m.traces(ctx, cfg) // it may have started something since
	if err != nil {
		return fmt.Errorf("find out what Drover has on this machine: %w", err)
	}
	defer func() { _ = release() }() // only connections
	var errs []error
	for _, t := range traces {
		if err := t.Remove(ctx); err != nil {
			errs = append(errs, fmt.Errorf("remove %s %s: %w", t.Kind, t.Name, err))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("%w\n  The rest, and the data, stays: try again", err)
	}
	if !u.keepData {
		if err := agent.RemoveDataDir(cfg.DataDir); err != nil {
			return err
		}
	}
	for _, name := range files {
		if err := os.RemoveAll(m.path(name)); err != nil {
			return err
		}
	}
	fmt.Fprintln(a.out, "Removed.")
	if m.has(packageUnit) {
		fmt.Fprintln(a.out, "The package is still installed: apt purge drover")
	}
	return nil
}

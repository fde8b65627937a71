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

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
)

// traceView describes a file, process or other resource that Drover created on this machine.
type traceView struct {
	Kind string
	Name string
	Runs bool `json:",omitempty"` // the resource is a running task

	remove func() error // set for files
}

// inventory lists the resources that uninstall found.
type inventory struct {
	removable      []traceView
	kept           []agent.Trace
	running        int
	hasOtherAgent  bool // the machine has another agent
	foreignService bool // the service belongs to the other agent
}

// removeTimeout limits the removal of one resource.
const removeTimeout = 2 * time.Minute

func (u *uninstallOptions) run(ctx context.Context, a *cli.App) error {
	cfg, err := serviceConfig(a.Machine, u.dataDir)
	if err != nil {
		return err
	}
	if cfg.DataDir, err = filepath.Abs(cfg.DataDir); err != nil {
		return err
	}
	inv, err := u.find(ctx, a, cfg)
	if errors.Is(err, os.ErrPermission) && a.Machine.UID != 0 {
		return fmt.Errorf("%w\n  Run it as root: sudo drover uninstall", err)
	}
	if err != nil {
		return err
	}
	if err := u.list(a, inv); err != nil || u.dryRun || len(inv.removable) == 0 {
		return err
	}
	switch {
	case a.Machine.UID != 0:
		return errors.New("only root can uninstall Drover: sudo drover uninstall")
	case inv.running > 0 && !u.force:
		return fmt.Errorf("tasks running on this machine: %d\n  Remove the node from its cluster (`drover node "+
			"remove`), or stop the tasks with --force", inv.running)
	case !u.yes:
		if err := a.Confirm("Remove all of this from the machine?"); err != nil {
			return err
		}
	}
	return u.remove(ctx, a, cfg, inv)
}

// find returns the resources to remove.
func (u *uninstallOptions) find(ctx context.Context, a *cli.App, cfg config.Config) (inv inventory, err error) {
	traces, release, err := listTraces(ctx, inspector(a), cfg)
	if err != nil {
		return inv, fmt.Errorf("list Drover's resources on this machine: %w", err)
	}
	defer func() { _ = release() }() // only closes connections
	service, err := serviceConfig(a.Machine, "")
	if err != nil {
		return inv, err
	}
	for _, t := range traces {
		if t.Kind == agent.KindOtherAgent {
			inv.hasOtherAgent = true
			inv.foreignService = inv.foreignService || t.Name == filepath.Clean(service.DataDir)
		}
		if t.Kept != "" {
			inv.kept = append(inv.kept, t)
			continue
		}
		inv.removable = append(inv.removable, traceView{Kind: t.Kind, Name: t.Name, Runs: t.Runs})
		if t.Runs {
			inv.running++
		}
	}
	switch {
	case !hasData(cfg.DataDir):
	case u.deleteData:
		inv.removable = append(inv.removable, traceView{Kind: "data directory", Name: cfg.DataDir})
	default:
		inv.kept = append(inv.kept, agent.Trace{Kind: "data directory", Name: cfg.DataDir,
			Kept: "it has the volumes and the node's identity; --delete-data deletes it"})
	}
	inv.removable = append(inv.removable, u.filesToRemove(a, inv, cfg.DataDir)...)
	return inv, nil
}

// hasData reports whether a data directory exists and is not an empty mount point, which cannot be removed.
func hasData(dir string) bool {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return false
	}
	mounted, _ := mountinfo.Mounted(dir) // on error, removal is attempted
	return !mounted || slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() != "lost+found" })
}

func (u *uninstallOptions) list(a *cli.App, inv inventory) error {
	empty := "Nothing to remove: Drover has no resources on this machine."
	if inv.hasOtherAgent {
		empty = "Nothing to remove: no resources on this machine belong to this data directory."
	}
	err := cli.PrintList(a.Out, u.out, cli.List[traceView]{
		Items: inv.removable, Empty: empty, Name: func(t traceView) string { return t.Name },
		Columns: []cli.Column[traceView]{
			{Header: "Kind", Cell: func(t traceView) string { return t.Kind }},
			{Header: "Name", Cell: func(t traceView) string { return t.Name }},
			{Header: "Running Task", Cell: func(t traceView) string { return cli.YesNo(t.Runs) }},
		},
	})
	for _, t := range inv.kept {
		fmt.Fprintf(a.Err, "Keeping %s: %s.\n", strings.TrimSpace(t.Kind+" "+t.Name), t.Kept)
	}
	if inv.hasOtherAgent {
		fmt.Fprintln(a.Err,
			"Keeping resources that are shared with another agent, such as the pod network and the binary.")
	}
	return err
}

// remove deletes the resources in the inventory. It stops the agent first, which would otherwise recreate them.
func (u *uninstallOptions) remove(ctx context.Context, a *cli.App, cfg config.Config, inv inventory) error {
	m := a.Machine
	if !inv.foreignService {
		if err := removeService(ctx, m); err != nil {
			return err
		}
	}
	if err := agent.Unused(cfg.DataDir); err != nil {
		return fmt.Errorf("an agent is still running: %w", err)
	}
	if err := removeTraces(ctx, inspector(a), cfg); err != nil {
		return fmt.Errorf("%w\n  The data directory and the installed files were kept: fix the problem and try again",
			err)
	}
	if u.deleteData {
		if err := agent.RemoveDataDir(cfg.DataDir); err != nil {
			return fmt.Errorf("remove the data directory: %w", err)
		}
	}
	for _, file := range inv.removable {
		if file.remove == nil {
			continue
		}
		if err := file.remove(); err != nil {
			return fmt.Errorf("remove %s: %w", file.Name, err)
		}
	}
	fmt.Fprintln(a.Out, "Removed.")
	if m.Exists(cli.PackageUnitPath) && !inv.hasOtherAgent {
		fmt.Fprintln(a.Out, "The package is still installed: apt purge drover")
	}
	return nil
}

// listTraces lists Drover's resources. It retries while a driver is unavailable, because the agent of a node that was
// just removed stops its containerd when it exits.
func listTraces(ctx context.Context, m Inspector, cfg config.Config) ([]agent.Trace, func() error, error) {
	const attempts = 4
	backoff := pause.Backoff{Initial: 100 * time.Millisecond}
	for attempt := 1; ; attempt++ {
		traces, release, err := m.Traces(ctx, cfg)
		if !errors.Is(err, runtime.ErrUnavailable) || attempt == attempts || backoff.Wait(ctx) != nil {
			return traces, release, err
		}
	}
}

// removeTraces removes resources in several passes, because removing one can reveal others: a daemon leaves its shims
// behind. Failed removals are retried in the next pass. It returns the errors of the last pass.
func removeTraces(ctx context.Context, m Inspector, cfg config.Config) (err error) {
	const passes = 3
	removed := map[string]bool{}
	for range passes {
		traces, release, listErr := m.Traces(ctx, cfg)
		if listErr != nil {
			return errors.Join(err, fmt.Errorf("list Drover's resources on this machine: %w", listErr))
		}
		key := func(t agent.Trace) string { return t.Kind + " " + t.Name }
		traces = slices.DeleteFunc(traces, func(t agent.Trace) bool { return t.Kept != "" || removed[key(t)] })
		for _, t := range traces {
			removed[key(t)] = true
		}
		err = nil
		for _, t := range traces {
			ctx, cancel := context.WithTimeout(ctx, removeTimeout)
			if removeErr := t.Remove(ctx); removeErr != nil {
				removed[key(t)] = false
				err = errors.Join(err, fmt.Errorf("remove %s: %w", key(t), removeErr))
			}
			cancel()
		}
		_ = release() // only closes connections
		if len(traces) == 0 {
			break
		}
	}
	return err
}

// removeService stops and removes the service. Files that belong to a package are left to the package manager.
func removeService(ctx context.Context, m cli.Machine) error {
	if m.HasSystemd() && (m.Exists(cli.UnitPath) || m.Exists(cli.PackageUnitPath)) {
		ctx, cancel := context.WithTimeout(ctx, stopTimeout)
		defer cancel()
		if err := m.Systemctl(ctx, "disable", "--now", "drover.service"); err != nil {
			return err
		}
	}
	if m.HasSystemd() && (m.Exists(cli.ShutdownUnitPath) || m.Exists(cli.PackageShutdownUnitPath)) {
		if err := m.Systemctl(ctx, "stop", "drover-shutdown.service"); err != nil {
			return err
		}
	}
	if !m.Exists(cli.UnitPath) && !m.Exists(cli.ShutdownUnitPath) {
		return nil
	}
	err := errors.Join(os.RemoveAll(m.Path(cli.UnitPath)), os.RemoveAll(m.Path(cli.ShutdownUnitPath)))
	if err != nil || !m.HasSystemd() {
		return err
	}
	return m.Systemctl(ctx, "daemon-reload")
}

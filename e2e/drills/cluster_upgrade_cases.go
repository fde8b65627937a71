package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/state"
)

const (
	nextVersion  = "99.0.0"
	crashMessage = "crash of the drill"

	// crashSource makes the agent panic after three seconds, if a file is named like its binary with the suffix .crash.
	crashSource = `package main

import (
	"os"
	"time"
)

func init() {
	_, err := os.Stat(os.Args[0] + ".crash")
	if err == nil && len(os.Args) > 1 && (os.Args[1] == "up" || os.Args[1] == "join") {
		time.AfterFunc(3*time.Second, func() { panic("` + crashMessage + `") })
	}
}
`
)

// buildVersions builds the binaries to upgrade to. They stay in bin, so that the next drill need not link them again.
func (c *clusterUpgrade) buildVersions(ctx context.Context) error {
	source, overlay := filepath.Join(c.dir, "crash.go"), filepath.Join(c.dir, "overlay.json")
	c.next, c.crashing = "bin/drover-next", "bin/drover-crashing"
	if err := errors.Join(
		os.WriteFile(source, []byte(crashSource), 0o644),
		os.WriteFile(overlay, fmt.Appendf(nil, `{"Replace": {"cmd/drover/crash.go": %q}}`, source), 0o644),
	); err != nil {
		return err
	}

	for _, flags := range [][]string{
		{"-o", c.next, "-ldflags=-s -w -X main.version=" + nextVersion},
		{"-o", c.crashing, "-ldflags=-s -w -X main.version=99.0.1", "-overlay", overlay},
	} {
		cmd := exec.CommandContext(ctx, "go", append(append([]string{"build"}, flags...), "./cmd/drover")...)
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", cmd, err, out)
		}
	}
	return nil
}

// status returns the progress of the latest upgrade.
func (c *clusterUpgrade) status(ctx context.Context) (u state.Upgrade, err error) {
	out, err := c.bed.Nodes[0].Drover(ctx, "upgrade", "status", "--json")
	if err != nil && !json.Valid([]byte(out)) { // a failed upgrade has the exit code 1
		return u, fmt.Errorf("drover upgrade status: %w: %s", err, out)
	}
	err = json.Unmarshal([]byte(out), &u)
	return u, err
}

// waitUpgraded waits until an upgrade is complete on all nodes, including those that it has skipped at first.
func (c *clusterUpgrade) waitUpgraded(ctx context.Context, binary string) error {
	if err := eventually(ctx, func(ctx context.Context) error {
		u, err := c.status(ctx)
		for _, n := range u.Nodes {
			if n.Status != state.UpgradeNodeDone || u.Status != state.UpgradeComplete {
				return fmt.Errorf("the upgrade is %s, and %s is %s: %s", u.Status, n.Name, n.Status, u.Reason)
			}
		}
		return err
	}); err != nil {
		return err
	}
	return c.bed.CheckBinary(binary)
}

func (c *clusterUpgrade) upgrade(ctx context.Context) error {
	if err := c.drover(ctx, "upgrade", "--from", c.next, "--dry-run"); err != nil {
		return err
	}
	if err := c.bed.CheckBinary(c.original); err != nil {
		return fmt.Errorf("after a dry run: %w", err)
	}

	if err := c.drover(ctx, "upgrade", "--from", c.next, "--yes"); err != nil {
		return err
	}
	return c.waitUpgraded(ctx, c.next)
}

func (c *clusterUpgrade) rollBack(ctx context.Context) error {
	if err := c.drover(ctx, "upgrade", "rollback", "--yes"); err != nil {
		return err
	}
	return c.waitUpgraded(ctx, c.original)
}

// failingUpgrade runs an upgrade that must exit with 1, and returns its output.
func (c *clusterUpgrade) failingUpgrade(ctx context.Context, binary string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, upgradePatience)
	defer cancel()

	out, err := c.bed.Nodes[0].Drover(ctx, "upgrade", "--from", binary, "--yes")
	if exit := new(exec.ExitError); !errors.As(err, &exit) || exit.ExitCode() != 1 {
		return "", errors.Join(fmt.Errorf("the upgrade to %s did not exit with 1:\n%s", binary, out), err)
	}

	_, reason, _ := strings.Cut(out, "Error:")
	c.progress("as expected:%s", strings.TrimRight(reason, "\n"))
	return reason, nil
}

// truncatedFile tries half of a binary. The CLI must reject it, and so must the nodes if it is sent through the API.
func (c *clusterUpgrade) truncatedFile(ctx context.Context) error {
	binary, err := os.ReadFile(c.next)
	half, path := binary[:len(binary)/2], filepath.Join(c.dir, "drover-truncated")
	if err := errors.Join(err, os.WriteFile(path, half, 0o755)); err != nil {
		return err
	}
	if _, err := c.failingUpgrade(ctx, path); err != nil {
		return err
	}

	if c.startThroughAPI(ctx, half, sha256.Sum256(binary)) == nil {
		return errors.New("the leader has accepted a file that differs from its digest")
	}
	if err := c.startThroughAPI(ctx, half, sha256.Sum256(half)); err != nil {
		return err
	}

	var u state.Upgrade
	if err := eventually(ctx, func(ctx context.Context) (err error) {
		if u, err = c.status(ctx); err == nil && u.Status != state.UpgradeFailed {
			err = fmt.Errorf("the upgrade to a truncated binary is %s", u.Status)
		}
		return err
	}); err != nil {
		return err
	}
	c.progress("as expected: %s", u.Reason)

	return errors.Join(c.bed.CheckBinary(c.original), c.rollBack(ctx))
}

// startThroughAPI starts an upgrade without the checks of the CLI.
func (c *clusterUpgrade) startThroughAPI(ctx context.Context, binary []byte, digest [sha256.Size]byte) error {
	client := c.bed.Nodes[0].API
	f := state.UpgradeFile{Arch: runtime.GOARCH, Digest: fmt.Sprintf("sha256:%x", digest), Size: int64(len(binary))}
	if err := client.UploadUpgradeFile(ctx, f, bytes.NewReader(binary)); err != nil {
		return err
	}

	req := &api.UpgradeRequest{Source: "drill", Files: []state.UpgradeFile{f}}
	_, err := client.StartUpgrade(ctx, req, api.WriteOptions{})
	return err
}

// crashingBinary upgrades to a binary that crashes on the database's node, and then rolls the other nodes back.
func (c *clusterUpgrade) crashingBinary(ctx context.Context) error {
	n := c.dbNode
	if err := os.WriteFile(n.Binary+".crash", nil, 0o644); err != nil {
		return err
	}

	reason, err := c.failingUpgrade(ctx, c.crashing)
	if err != nil {
		return err
	}
	if !strings.Contains(reason, crashMessage) || !strings.Contains(reason, n.Name) {
		return fmt.Errorf("the upgrade has stopped for another reason: %s", reason)
	}

	if err := n.AdoptAgent(); err != nil {
		return err
	}
	last := c.bed.Nodes[len(c.bed.Nodes)-1] // its turn has not come
	if err := errors.Join(n.CheckBinary(c.original), last.CheckBinary(c.original)); err != nil {
		return err
	}
	if out, err := n.Drover(ctx, "health"); err == nil || !strings.Contains(out, "upgrade") {
		return fmt.Errorf("drover health does not report the failed upgrade:\n%s", out)
	}
	return c.rollBack(ctx)
}

// killLeader kills the leader's agent when both followers have restarted, and starts it again after the election.
func (c *clusterUpgrade) killLeader(ctx context.Context) error {
	leader, err := c.bed.Leader(ctx)
	if err != nil {
		return err
	}

	g, groupCtx := errgroup.WithContext(ctx)
	g.Go(func() error { return c.drover(groupCtx, "upgrade", "--from", c.next, "--yes") })
	g.Go(func() error {
		for _, n := range c.bed.Except(leader)[:2] {
			if err := eventually(groupCtx, func(ctx context.Context) error { return runsNext(ctx, n) }); err != nil {
				return err
			}
		}
		if err := leader.KillAgent(groupCtx); err != nil {
			return err
		}

		return errors.Join(eventually(groupCtx, func(ctx context.Context) error {
			_, err := c.bed.Leader(ctx)
			return err
		}), leader.StartAgent())
	})

	if err := g.Wait(); err != nil {
		return err
	}
	return c.waitUpgraded(ctx, c.next)
}

// runsNext returns nil if a healthy agent runs clusterUpgrade.next.
func runsNext(ctx context.Context, n *testbed.Node) error {
	self, err := n.API.AgentSelf(ctx)
	if err == nil && self.Version != nextVersion {
		err = fmt.Errorf("%s runs version %s", n.Name, self.Version)
	}
	return errors.Join(err, n.CheckHealthy(ctx))
}

// powerOffWorker drains the worker without the database, and powers it off.
func (c *clusterUpgrade) powerOffWorker(ctx context.Context) error {
	n := c.bed.Nodes[len(c.bed.Nodes)-1]
	if err := c.drover(ctx, "node", "drain", "--enable", "--yes", n.Name); err != nil {
		return err
	}
	if err := eventually(ctx, c.converged(c.bed.Nodes...)); err != nil {
		return err
	}
	return errors.Join(c.waitServing(ctx, c.allocCount), n.Crash())
}

// workerOff installs the original binary as another upgrade, which must include the worker when it returns.
func (c *clusterUpgrade) workerOff(ctx context.Context) error {
	if err := c.drover(ctx, "upgrade", "--from", c.original, "--yes"); err != nil {
		return err
	}
	if err := c.bed.CheckBinary(c.original); err != nil {
		return err
	}

	n := c.bed.Nodes[len(c.bed.Nodes)-1]
	if err := n.PowerOn(); err != nil {
		return err
	}
	return errors.Join(c.waitUpgraded(ctx, c.original), c.drover(ctx, "node", "eligibility", "--enable", n.Name))
}

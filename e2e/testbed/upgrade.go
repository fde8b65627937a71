package testbed

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/drover-io/drover/upgrade"
)

// installBinary copies the binary to the machine's disk if Options.OwnBinaries is set.
func (n *Node) installBinary() error {
	if !n.bed.OwnBinaries {
		return nil
	}

	binary, err := os.ReadFile(n.bed.Drover)
	if err != nil {
		return err
	}
	n.Binary = filepath.Join(n.Dir, "drover")
	return os.WriteFile(n.Binary, binary, 0o755)
}

// AdoptAgent makes the process that has locked the data directory the node's agent. Call it after the watchdog of an
// upgrade has restarted the agent.
func (n *Node) AdoptAgent() error {
	text, err := os.ReadFile(n.Path(filepath.Join(n.dataDir(), "lock")))
	if err != nil {
		return err
	}
	if n.agentPID, err = strconv.Atoi(strings.TrimSpace(string(text))); err != nil {
		return err
	}

	_, err = n.call(request{Op: "adopt", PID: n.agentPID})
	return err
}

// CheckBinary returns nil if the agent's process and its installed binary have the same content as a file.
func (n *Node) CheckBinary(file string) error {
	want, err := upgrade.DigestOf(file)
	if err != nil {
		return err
	}

	for _, path := range []string{n.Path(fmt.Sprintf("/proc/%d/exe", n.agentPID)), n.Binary} {
		if got, err := upgrade.DigestOf(path); err != nil || got != want {
			return errors.Join(fmt.Errorf("on %s, %s differs from %s", n.Name, path, file), err)
		}
	}
	return nil
}

// CheckBinary calls Node.CheckBinary for every machine that is on.
func (tb *Testbed) CheckBinary(file string) (err error) {
	for _, n := range tb.Nodes {
		if n.InitPID() != 0 {
			err = errors.Join(err, n.CheckBinary(file))
		}
	}
	return err
}

// CheckUpgradeCleaned returns nil if no running node has the watchdog or the previous binary of an upgrade.
func (tb *Testbed) CheckUpgradeCleaned(context.Context) error {
	for _, n := range tb.RunningNodes() {
		if _, err := os.Stat(n.Path(filepath.Join(upgrade.Dir(n.dataDir()), "previous"))); err == nil {
			return fmt.Errorf("%s still has its previous binary", n.Name)
		}

		// A watchdog that has become the agent has the agent's arguments.
		if p, err := n.Daemon("upgrade-watchdog"); err == nil {
			return fmt.Errorf("the watchdog still runs on %s, as process %d", n.Name, p.PID)
		}
	}
	return nil
}

// CheckNoZombies returns nil if every process that has exited on the machine has been waited for.
func (m *Machine) CheckNoZombies() error {
	paths, _ := filepath.Glob(m.Path("/proc/[0-9]*/stat")) // the pattern is valid
	for _, path := range paths {
		stat, _ := os.ReadFile(path) // empty if the process is gone
		if strings.Contains(string(stat), ") Z ") {
			return fmt.Errorf("%s has a zombie: %.50s", m.Name, stat)
		}
	}
	return nil
}

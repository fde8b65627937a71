package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/drover-io/drover/e2e/testbed"
)

// clusterRecord describes a cluster that the demo left running.
type clusterRecord struct {
	Dir  string
	PIDs []int // the machines' init processes, or the agents
}

func recordFile() string {
	return filepath.Join(os.TempDir(), fmt.Sprintf("drover-demo-kept-%d.json", testbed.OuterUID()))
}

// leaveRunning leaves the cluster running and prints commands to try next.
func (d *demo) leaveRunning() error {
	record := clusterRecord{Dir: d.dir}
	if err := d.bed.Detach(); err != nil {
		return err
	}
	for _, n := range d.bed.Nodes {
		if pid := n.InitPID(); pid != 0 {
			record.PIDs = append(record.PIDs, pid)
		}
	}
	n := d.bed.RunningNodes()[0]
	ui := n.HostPort()
	if d.namespaced && testbed.OuterUID() == 0 {
		addr, pid, err := startForward(n)
		if err != nil {
			return err
		}
		record.PIDs, ui = append(record.PIDs, pid), addr
	}
	data, err := json.Marshal(record)
	if err != nil {
		return err
	}
	if err := os.WriteFile(recordFile(), data, 0o600); err != nil {
		return err
	}
	enter := ""
	if d.namespaced {
		enter = fmt.Sprintf("nsenter --target %d --net ", n.InitPID())
		if testbed.OuterUID() != 0 {
			enter = fmt.Sprintf("nsenter --target %d --user --preserve-credentials --net ", n.InitPID())
		}
	}
	fmt.Printf("\nThe cluster is still running (KEEP=1). Try these commands:\n")
	for _, cmd := range []string{"node status", "job status hello", "alloc status", "job why hello"} {
		fmt.Printf("  %s%s --address %s %s\n", enter, d.opts.drover, n.Addr(), cmd)
	}
	hint := ""
	if d.namespaced && testbed.OuterUID() != 0 {
		hint = " (from inside the nodes' network namespace)"
	}
	fmt.Printf("Web UI:     http://%s/ui/%s\n", ui, hint)
	fmt.Printf("Agent logs: %s/*/agent.log\nStop it:    bin/demo --stop\n", d.dir)
	return nil
}

// stopCluster stops a cluster that an earlier run left running.
func stopCluster() error {
	data, err := os.ReadFile(recordFile())
	if errors.Is(err, os.ErrNotExist) {
		return errors.New("no demo cluster is running; start one with `make demo KEEP=1`")
	}
	if err != nil {
		return err
	}
	var record clusterRecord
	if err := json.Unmarshal(data, &record); err != nil {
		return fmt.Errorf("read %s: %w", recordFile(), err)
	}
	if !strings.HasPrefix(filepath.Base(record.Dir), "drover-demo-") {
		return fmt.Errorf("%s refers to %s, which is not a demo directory", recordFile(), record.Dir)
	}
	for _, pid := range record.PIDs {
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
			return fmt.Errorf("kill the node with init process %d: %w", pid, err)
		}
	}
	if err := testbed.RemoveTraces(record.Dir); err != nil {
		return err
	}
	if err := os.RemoveAll(record.Dir); err != nil {
		return err
	}
	fmt.Println("The cluster is stopped.")
	return os.Remove(recordFile())
}

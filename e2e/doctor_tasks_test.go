package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/need"
)

// TestDoctorProbesFromTasks drops the packets of tasks with rules that spare those of their nodes.
func TestDoctorProbesFromTasks(t *testing.T) {
	t.Parallel()
	need.Program(t, "nft")
	n := newCluster(t, testbed.Options{Servers: 1, Clients: 1, Driver: testbed.DriverContainerd}).Nodes[0]
	expect := func(want ...string) {
		t.Helper()
		eventually(t, time.Minute, strings.Join(want, ", "), func(ctx context.Context) error {
			out, exit := n.Drover(ctx, "doctor", "--json") // other checks may fail on a test machine
			var report struct{ Findings []api.Finding }
			if err := json.Unmarshal([]byte(out), &report); err != nil {
				return errors.Join(err, exit)
			}

			var got []string
			for _, f := range report.Findings {
				if f.Node == n.Name && strings.HasPrefix(f.Check, "task-") {
					got = append(got, f.Status+" "+f.Check)
				}
			}
			if !slices.Equal(got, want) {
				return fmt.Errorf("got %q", got)
			}
			return nil
		})
	}
	drop := func(match string) {
		t.Helper()
		_, err := n.Run(t.Context(), "/bin/sh", "-ec", `PATH=$PATH:/usr/sbin; nft "$0"`, "add table ip host; "+
			"add chain ip host early { type filter hook prerouting priority 0; }; flush chain ip host early; "+
			`add rule ip host early iifname "dr*" iifname != "drover*" `+match+" drop")
		must(t, err)
	}
	expect("skipped task-dns", "skipped task-traffic")

	command(t, n, 0, "image", "import", "--name", "web:1", helloImage(t))
	command(t, n, 0, "deploy", "web:1", "--name", "web", "--port", "8080", "--count", "2")
	expect("ok task-dns", "ok task-traffic")

	drop("udp dport 53")
	expect("ok task-traffic", "failed task-dns")

	drop("meta l4proto tcp ct state new")
	expect("ok task-dns", "failed task-traffic")
}

package agenttest

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/drover-io/drover/config"
)

func TestFailingAuditLogIsReported(t *testing.T) {
	var dir string
	configure := func(_ int, cfg *config.Config) { dir = filepath.Join(cfg.DataDir, "audit", "changes") }

	inBubble(t, Options{Servers: 1, Config: configure}, func(t *testing.T, c *Cluster) {
		server := c.Nodes[0]
		run := func(name string) {
			if err := c.Run(server, Job(name, 1)); err != nil {
				t.Fatal(err)
			}
		}

		run("first")
		files, _ := filepath.Glob(filepath.Join(dir, "*"))
		failWrites(t, files[0])
		run("second")
		c.Eventually(20*time.Second, hasConditions(t, server, 0, "n1 AuditLogFailing"))
	})
}

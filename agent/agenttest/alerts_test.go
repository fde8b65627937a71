package agenttest

import (
	"bytes"
	"cmp"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/alertsink"
	"github.com/drover-io/drover/internal/testing/tier"
)

// received returns a check that the webhook has accepted exactly these messages with the given alert name, each as
// "STATUS SUBJECT". An empty name matches all.
func (c *Cluster) received(name string, want ...string) func() error {
	return func() error {
		var got []string
		for _, m := range c.Alerts.Messages() {
			if l := m.CommonLabels; name == "" || l["alertname"] == name {
				got = append(got, m.Status+" "+cmp.Or(l["job"], l["volume"], l["node"], l["server"], l["alertname"]))
			}
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("the webhook has received %q, want %q", got, want)
		}
		return nil
	}
}

func (c *Cluster) runUnplaceable(id string) {
	j := Job(id, 1)
	j.TaskGroups[0].Tasks[0].Resources.MemoryMB = 900_000
	c.submit(c.Leader(), j)
}

func (c *Cluster) purgeJob(id string) {
	if _, err := c.Leader().API.StopJob(c.t.Context(), id, true, api.WriteOptions{}); err != nil {
		c.t.Fatal(err)
	}
}

func (c *Cluster) crashAndRestartServers() {
	servers := c.Nodes[:c.opts.Servers]
	for _, n := range servers {
		n.Crash()
	}
	for _, n := range servers {
		n.Restart()
	}
	c.WaitReady(time.Minute)
}

func (c *Cluster) configureAlerts(req api.AlertSettingsRequest) {
	c.Eventually(10*time.Second, func() error { // until the feature level has risen
		_, err := c.Nodes[0].API.ConfigureAlerts(c.t.Context(), &req, api.WriteOptions{})
		return err
	})
}

func TestAlertsSurviveElectionsRestartsAndAnOutage(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds")
	inBubble(t, Options{Servers: 3, Alerts: true}, func(t *testing.T, c *Cluster) {
		c.runUnplaceable("a")
		c.Eventually(45*time.Second, c.received("", "firing a"))
		time.Sleep(time.Second)

		old := c.Leader()
		old.Crash()
		time.Sleep(5 * time.Second)
		old.Restart()
		c.Always(time.Minute, c.received("", "firing a"))
		index := c.Leader().agent.Self().Stats["state"]["index"]
		time.Sleep(time.Minute)
		if now := c.Leader().agent.Self().Stats["state"]["index"]; now != index {
			t.Errorf("an open alert moved the log from index %s to %s", index, now)
		}

		c.Alerts.Respond(func(alertsink.Message) int { return http.StatusInternalServerError })
		c.runUnplaceable("b")
		time.Sleep(time.Minute)
		c.purgeJob("b")
		time.Sleep(time.Minute)
		c.Eventually(0, hasConditions(t, c.Leader(), 1, c.Leader().Name+" AlertsFailing"))

		c.purgeJob("a")
		c.crashAndRestartServers()
		time.Sleep(3 * time.Minute)
		c.Alerts.Respond(nil)
		time.Sleep(90 * time.Second)
		c.Eventually(0, c.received("", "firing a", "firing b", "resolved b", "resolved a"))
		c.Eventually(0, hasConditions(t, c.Leader(), 1))
		if open, err := c.Nodes[0].API.Alerts(t.Context()); err != nil || len(open) > 0 {
			t.Errorf("open alerts: %+v, %v", open, err)
		}
	})
}

func TestAlertsBeyondTheOverviewsLimit(t *testing.T) {
	inBubble(t, Options{Servers: 1, Alerts: true}, func(t *testing.T, c *Cluster) {
		for i := range 60 {
			c.runUnplaceable(fmt.Sprint("j", i))
		}
		time.Sleep(time.Minute)
		c.purgeJob("j7")
		c.crashAndRestartServers()
		time.Sleep(time.Minute)

		if got := c.Alerts.Messages(); len(got) != 61 || got[60].Status != "resolved" {
			t.Errorf("got %d messages, want 60 alerts and one resolution", len(got))
		}
	})
}

func TestRejectedAlertDoesNotBlockOthers(t *testing.T) {
	for _, status := range []int{http.StatusBadRequest, http.StatusInternalServerError} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			inBubble(t, Options{Servers: 1, Alerts: true}, func(t *testing.T, c *Cluster) {
				c.Alerts.Respond(func(m alertsink.Message) int {
					if m.CommonLabels["job"] == "bad" {
						return status
					}
					return http.StatusOK
				})
				c.runUnplaceable("bad")
				time.Sleep(10 * time.Second)
				c.runUnplaceable("good")
				time.Sleep(90 * time.Second)

				c.Eventually(0, c.received("", "firing good"))
				open, err := c.Nodes[0].API.Alerts(t.Context())
				if err != nil || len(open) != 2 || open[0].Delivery != "rejected" || open[1].Delivery != "delivered" {
					t.Errorf("open alerts: %+v, %v", open, err)
				}
			})
		})
	}
}

func TestAlertAboutTheOnlyServerWithAWebhook(t *testing.T) {
	onlyFirst := func(i int, cfg *config.Config) {
		if i > 0 {
			cfg.Server.Webhook = ""
		}
	}
	inBubble(t, Options{Servers: 3, Alerts: true, Config: onlyFirst}, func(t *testing.T, c *Cluster) {
		c.submit(c.Leader(), Job("web", 3))
		time.Sleep(15 * time.Second)
		c.Nodes[0].Die()
		time.Sleep(2 * time.Minute)
		c.Eventually(0, c.received("", "firing n1"))
		if text := c.Alerts.Messages()[0].Text; !strings.Contains(text, "Consequences:\n- n1: ") {
			t.Errorf("the alert lists no consequence: %s", text)
		}
	})
}

func TestAlertFromALeaderThatCannotCommit(t *testing.T) {
	inBubble(t, Options{Servers: 1, Alerts: true}, func(t *testing.T, c *Cluster) {
		c.configureAlerts(api.AlertSettingsRequest{Heartbeat: new(c.alertsURL())})
		time.Sleep(12 * time.Second)

		failWrites(t, filepath.Join(c.Nodes[0].Dir, "raft", "raft.wal"))
		time.Sleep(2 * time.Minute)
		got := c.Alerts.Messages()
		if !strings.Contains(fmt.Sprint(got), "cannot write its Raft log") || c.Alerts.Heartbeats() != 1 {
			t.Errorf("got %d heartbeats, want 1; messages: %+v", c.Alerts.Heartbeats(), got)
		}
		c.Eventually(0, c.received("HeartbeatFailing"))
	})
}

func TestAlertSettingsAndHeartbeat(t *testing.T) {
	inBubble(t, Options{Servers: 3}, func(t *testing.T, c *Cluster) {
		c.serveAlerts()
		c.configureAlerts(api.AlertSettingsRequest{Webhook: new(c.alertsURL()), Heartbeat: new(c.alertsURL())})
		expectHeartbeats := func(when string, want int) {
			time.Sleep(20 * time.Second)
			before := c.Alerts.Heartbeats()
			time.Sleep(time.Minute)
			if got := c.Alerts.Heartbeats() - before; got != want {
				t.Errorf("%s: %d heartbeats in a minute, want %d", when, got, want)
			}
		}
		expectHeartbeats("at first", 2)

		followers := c.Others(c.Leader())
		followers[0].Crash()
		followers[1].Crash()
		expectHeartbeats("without a quorum", 0)
		followers[0].Restart()
		followers[1].Restart()
		c.WaitReady(time.Minute)
		expectHeartbeats("with a quorum again", 2)

		c.Alerts.Respond(func(alertsink.Message) int { return http.StatusNotFound })
		c.Eventually(time.Minute, hasConditions(t, c.Leader(), 1, c.Leader().Name+" HeartbeatFailing"))
		res, err := c.Follower().API.TestAlerts(t.Context())
		want := api.AlertTestResult{Receiver: "webhook", Status: 404, Body: "cannot serve /***/***",
			Error: "the receiver responded with 404 Not Found"}
		if err != nil || len(res.Results) != 2 || res.Results[0] != want {
			t.Errorf("the test gives %+v, %v", res, err)
		}

		c.Alerts.Respond(nil)
		c.configureAlerts(api.AlertSettingsRequest{Heartbeat: new("")})
		expectHeartbeats("after its removal", 0)
		c.Eventually(0, hasConditions(t, c.Leader(), 1))

		wal, err := os.ReadFile(filepath.Join(c.Leader().Dir, "raft", "raft.wal"))
		if err != nil || bytes.Contains(slices.Concat(wal, c.logs.Bytes(), c.backup(c.Leader())), []byte("s3cret")) {
			t.Errorf("the Raft log, the agents' logs or a backup contain the URL (error: %v)", err)
		}
	})
}

func TestAlertAnnouncesAFailoverOnce(t *testing.T) {
	withJournal(t, 0, func(t *testing.T, j *journal, primary, _ *Node) {
		c := j.c
		c.serveAlerts()
		c.configureAlerts(api.AlertSettingsRequest{Webhook: new(c.alertsURL())})

		primary.Die()
		c.Eventually(30*time.Second, c.received("failover", "firing pg"))
		time.Sleep(time.Second)
		c.crashAndRestartServers()
		c.Always(time.Minute, c.received("failover", "firing pg"))
	})
}

func TestAlertAnnouncesARollbackOnce(t *testing.T) {
	inBubble(t, Options{Servers: 1, Alerts: true}, func(t *testing.T, c *Cluster) {
		c.submit(c.Leader(), rollingJob("web", 1, "1"))
		c.waitDeployment(c.Leader(), "web", time.Minute)

		broken := rollingJob("web", 1, "2")
		g := &broken.TaskGroups[0]
		g.Tasks[0].Resources.MemoryMB = 900_000
		g.Update.AutoRevert, g.Update.HealthyDeadline, g.Update.ProgressDeadline = true, 15*time.Second, 20*time.Second
		c.submit(c.Leader(), broken)

		time.Sleep(3 * time.Minute)
		c.Eventually(0, c.received("rollback", "firing web"))
	})
}

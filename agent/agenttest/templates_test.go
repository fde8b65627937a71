package agenttest

import (
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// TestPeersAreListedBeforeTheyAreReady checks that nomadService lists all allocations of a group at their first start,
// so that none of them restarts when the others become ready.
func TestPeersAreListedBeforeTheyAreReady(t *testing.T) {
	withSite(t, func(t *testing.T, s *website, _ *Node) {
		j := withConfig(siteJob("peer", 3, "/"), state.ChangeRestart, `{{ len (nomadService "peer") }}`)
		j.TaskGroups[0].Tasks[0].Env["START_DELAY"] = "15s"
		s.deploy(j)
		time.Sleep(time.Minute)
		s.Always(time.Second, s.configured("peer", "3", 3))
		s.wantCounts("peer", 3, 3)
	})
}

// TestTemplatesTrackServiceDetails checks that changes which do not affect traffic reach templates.
func TestTemplatesTrackServiceDetails(t *testing.T) {
	withSite(t, func(t *testing.T, s *website, _ *Node) {
		db := siteJob("db", 1, "/")
		service := &db.TaskGroups[0].Services[0]
		service.Address, service.Meta = "203.0.113.9", map[string]string{"role": "primary"}
		service.Checks[0].Interval = time.Second
		s.deploy(db)
		s.deploy(withConfig(siteJob("app", 1, "/"), state.ChangeRestart,
			`{{ range service "db|any" }}{{ .Address }} {{ .ServiceMeta.role }} {{ .Status }}{{ end }} `+
				`{{ datacenters }}`))
		s.Always(time.Second, s.configured("app", "203.0.113.9 primary passing [dc1]", 1))
		service.Meta = map[string]string{"role": "replica"}
		s.register(db)
		s.Eventually(time.Minute, s.configured("app", "203.0.113.9 replica passing [dc1]", 1))
		s.locked(func() {
			for w := range s.running {
				w.failing = w.job == "db"
			}
		})
		s.Eventually(time.Minute, s.configured("app", "203.0.113.9 replica critical [dc1]", 1))
	})
}

// TestTemplateReadsComputedPathAndVersion checks that the servers allow a path that starts with the job's name, and
// that a pinned version stays while the latest one changes.
func TestTemplateReadsComputedPathAndVersion(t *testing.T) {
	withSite(t, func(t *testing.T, s *website, _ *Node) {
		s.register(withConfig(siteJob("app", 1, "/"), state.ChangeRestart,
			`{{ $p := printf "%s/data/db" (env "NOMAD_JOB_ID") }}{{ (secret (print $p "?version=1")).Data.data.v }} `+
				`{{ with secret $p }}{{ .Data.data.v }} {{ .Data.metadata.version }}{{ end }}`))
		time.Sleep(10 * time.Second)
		for _, task := range s.live("app")[0].TaskStates {
			want := "template local/config: line 1: variable app/db does not exist yet; "
			if got := task.Events[len(task.Events)-1].Message; !strings.HasPrefix(got, want) ||
				strings.Contains(got, "unavailable") {
				t.Errorf("event %q, want %q", got, want)
			}
		}
		s.putVariable("app/db", "one")
		s.Eventually(time.Minute, s.configured("app", "one one 1", 1))
		s.putVariable("app/db", "two")
		s.Eventually(2*time.Minute, s.configured("app", "one two 2", 1))
		time.Sleep(time.Minute)
		if stale := s.live("app")[0].StaleVariables; len(stale) > 0 {
			t.Errorf("stale variables: %q", stale)
		}
	})
}

package agenttest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/git/gitapply"
	"github.com/drover-io/drover/state"
)

func (g *mockGit) setResult(res *gitapply.Result) { g.locked(func() { g.result = res }) }

func TestGitPlanWaitsForResume(t *testing.T) {
	withFollowedStack(t, 3, func(t *testing.T, c *gitCluster) {
		ctx, w := t.Context(), api.WriteOptions{}
		c.must(c.client().UnfollowStack(ctx, "shop", w))
		c.git.setResult(&gitapply.Result{Outcome: gitapply.Planned, Output: "the plan"})
		two := c.git.push(shopFile("two"))
		c.follow("shop", api.StackFollowRequest{
			URL: shopRepository, Policy: gitPolicy, StatusToken: new("status-token"),
		})

		c.awaitResult(two, "waiting")
		c.replaceLeader()
		time.Sleep(twoPolls)
		if run, err := c.sync(); err != nil || run.Applied || run.Output != "the plan" {
			t.Errorf("sync returned %+v, %v", run, err)
		}
		c.expect("one", 0, 2)
		c.expectHealth("warning shop is paused. Its first commit would change")

		c.must(c.client().ResumeStack(ctx, "shop", w))
		c.awaitStatuses(two, "pending success")
		c.expect("two", 1, 3)
	})
}

func TestGitRevertWithDataPauses(t *testing.T) {
	withSteadyNetwork(t, 1, 1, func(t *testing.T, l *releaseLog) {
		c := &gitCluster{l.Cluster, &mockGit{}}
		l.git = c.git.tools
		l.via.Crash()
		l.via.Restart()
		l.WaitReady(time.Minute)

		req := &api.ApplyRequest{Stack: "shop", Namespace: api.DefaultNamespace,
			Jobs: []api.ApplyJob{{Job: slowJob("a", "pg")}}}
		c.must(c.client().ApplyJobs(t.Context(), req, api.WriteOptions{}))
		l.settle("db")
		l.deploy(slowJob("b", "pg"))

		c.git.setResult(&gitapply.Result{Outcome: gitapply.Rejected, Error: "refused"})
		first := c.git.push(shopFile("one"))
		c.follow("shop", api.StackFollowRequest{URL: shopRepository, Policy: gitPolicy})
		c.awaitResult(first, "rejected")

		l.mustRevertData("db")
		if paused := c.source().Paused; paused != state.SourcePausedByRevert {
			t.Errorf("the source is paused by %q", paused)
		}
	})
}

func TestGitRevertedCommitIsNotRecommended(t *testing.T) {
	withFollowedStack(t, 1, func(t *testing.T, c *gitCluster) {
		wantAdvice := func(verb string) {
			t.Helper()
			o, err := c.client().Overview(t.Context())
			c.must(nil, err)
			drift := o.Warnings[len(o.Warnings)-1]
			if !strings.Contains(drift.What, "differs") || !strings.Contains(drift.Suggestions[0].Command, verb) {
				t.Errorf("got %+v, want the advice %q", drift, verb)
			}
		}

		c.deploy("two", "deployed")
		c.must(c.client().StopJob(t.Context(), "shop", false, api.WriteOptions{}))
		wantAdvice("stack sync")

		c.must(c.client().RevertStack(t.Context(), "shop", 0, api.WriteOptions{}))
		wantAdvice("stack status")
		c.must(c.client().ResumeStack(t.Context(), "shop", api.WriteOptions{}))
		wantAdvice("stack pause")
	})
}

func TestGitWarningsOfARunAreInHealth(t *testing.T) {
	withFollowedStack(t, 1, func(t *testing.T, c *gitCluster) {
		c.git.setResult(&gitapply.Result{Outcome: gitapply.Applied, Warnings: []string{"web is not built"}})
		two := c.deploy("two", "deployed")
		c.expectHealth("warning shop: commit " + two[:7] + " was applied with warnings. Web is not built")
	})
}

func TestGitCrashLoopFailsBeforeTheDeadline(t *testing.T) {
	withFollowedStack(t, 1, func(t *testing.T, c *gitCluster) {
		crash := c.git.push(strings.NewReplacer("= true", "= false", `group "main" {`, `group "main" {
    restart {
      attempts = 1000
      interval = "1h"
      delay    = "2s"
    }`).Replace(shopFile("crash")))
		c.must(c.sync())
		c.awaitResult(crash, "failed")
		c.awaitStatuses(crash, "pending failure")
		if reason := c.source().Reason; !strings.Contains(reason, "keeps crashing") {
			t.Errorf("got the reason %q", reason)
		}

		c.Eventually(time.Minute, func() error {
			o, err := c.client().Overview(t.Context())
			c.must(nil, err)
			for _, p := range o.Problems {
				if p.Kind == state.ProblemFailing && strings.Contains(p.What, "(commit "+crash[:7]+")") {
					return nil
				}
			}
			return fmt.Errorf("no problem names the commit: %+v", o.Problems)
		})

		fix := c.deploy("fix", "deployed")
		c.awaitStatuses(fix, "pending success")
	})
}

func TestGitUnfollowingEndsAPendingStatus(t *testing.T) {
	for version, want := range map[string]string{"slow": "pending failure", "two": "pending success"} {
		t.Run(version, func(t *testing.T) {
			withFollowedStack(t, 1, func(t *testing.T, c *gitCluster) {
				commit := c.deploy(version, "deploying")
				time.Sleep(time.Minute)
				c.must(c.Leader().Root().UnfollowStack(t.Context(), "shop", api.WriteOptions{}))
				time.Sleep(10 * time.Second)
				c.awaitStatuses(commit, want)
			})
		})
	}
}

func TestGitStoppedScheduleIsDrift(t *testing.T) {
	withFollowedStack(t, 1, func(t *testing.T, c *gitCluster) {
		commit := c.git.push(strings.Replace(shopFile("two"), `group "main" {`, `group "backup" {
    count = 0
    schedule { cron = "0 3 * * *" }
    task "backup" { driver = "fake" }
  }
  group "main" {`, 1))
		c.must(c.sync())
		c.awaitResult(commit, "deployed")
		c.expectHealth()

		c.must(c.client().StopJob(t.Context(), "shop-backup", false, api.WriteOptions{}))
		c.expectHealth()
		c.must(c.sync())
		c.awaitResult(commit, "deployed")
		if j, _, err := c.client().Job(t.Context(), "shop-backup", api.QueryOptions{}); err != nil || !j.Stop {
			t.Errorf("the sync has started the schedule: %v", err)
		}
	})
}

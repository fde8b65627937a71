package agenttest

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/git/gitfetch"
	"github.com/drover-io/drover/state"
)

// twoPolls is long enough for a source to be polled twice.
const twoPolls = 2*time.Minute + 5*time.Second

func TestGitRevertAndStopLastUntilTheNextChange(t *testing.T) {
	withFollowedStack(t, 3, func(t *testing.T, c *gitCluster) {
		ctx, w := t.Context(), api.WriteOptions{}
		two := c.git.push(shopFile("two"))
		c.awaitResult(two, "deployed")
		k := c.readStack(c.Leader(), "shop")
		j, _, err := c.client().Job(ctx, "shop", api.QueryOptions{})
		if err != nil || k.Versions[0].Commit != two || j.SubmittedBy != "git:shop@"+two[:7] {
			t.Fatalf("versions %+v, job %+v, error %v", k.Versions, j, err)
		}
		c.expectHealth()

		c.must(c.client().RevertStack(ctx, "shop", 0, w))
		c.git.push(shopFile("two") + "\n# comment")
		time.Sleep(twoPolls)
		c.expect("one", 2, 2)
		c.expectHealth("warning shop is paused. It was reverted", "differs from commit")

		c.git.push(shopFile("two"))
		c.must(c.client().ResumeStack(ctx, "shop", w))
		time.Sleep(twoPolls)
		c.replaceLeader()
		c.must(c.client().RotateKeyring(ctx, w))
		c.follow("shop", api.StackFollowRequest{Password: new("other")})
		time.Sleep(twoPolls)
		c.expect("one", 2, 2)
		c.expectHealth("warning shop: differs from commit " + two[:7] + `. Job "shop" was changed.`)

		c.must(c.sync())
		c.expect("two", 3, 3)
		c.expectHealth()

		c.must(c.client().StopJob(ctx, "shop", false, w))
		time.Sleep(twoPolls)
		c.expect("stopped", 3, 3)
		c.expectHealth(`Job "shop" was stopped`)

		c.awaitResult(c.git.push(shopFile("three")), "deployed")
		c.expect("three", 4, 4)
	})
}

func TestGitPollWithoutNewsWritesNothing(t *testing.T) {
	withFollowedStack(t, 1, func(t *testing.T, c *gitCluster) {
		index := func() uint64 { return c.Leader().snapshot().StackSource("default", "shop").ModifyIndex }
		time.Sleep(time.Second)
		before := index()
		c.git.pushUnrelated()
		time.Sleep(2 * twoPolls)

		c.git.locked(func() {
			if c.git.fetches != 2 {
				t.Errorf("two commits were fetched %d times", c.git.fetches)
			}
		})
		if index() != before {
			t.Error("the source's row was written")
		}

		t.Log("a commit that changes no job")
		comment := c.git.push(shopFile("one") + "\n# comment")
		c.awaitResult(comment, "deployed")
		c.awaitStatuses(comment, "success")
		time.Sleep(twoPolls)
		c.expect("one", 0, 2)

		t.Log("the variable and the flags are inputs too")
		c.deploy("$COLOR", "deployed")
		c.must(c.client().PutVariable(t.Context(), "stacks/shop/env", map[string]string{"COLOR": "red"}, nil,
			api.WriteOptions{}))
		time.Sleep(twoPolls)
		c.expect("red", 2, 4)
		c.follow("shop", api.StackFollowRequest{Args: &[]string{"--prune"}})
		time.Sleep(twoPolls)
		c.expect("red", 2, 5)
	})
}

func TestGitRejectedCommit(t *testing.T) {
	withFollowedStack(t, 1, func(t *testing.T, c *gitCluster) {
		bad := c.git.push(`job "shop" { portz = 80 }`)
		if run, err := c.sync(); err != nil || run.Commit != bad || run.Applied || run.Error == "" {
			t.Fatalf("sync returned %+v, %v", run, err)
		}
		c.git.pushUnrelated()
		time.Sleep(twoPolls)
		c.expectHealth("problem shop: commit " + bad[:7] + " was not applied. ")
		c.expectHealth("portz")
		c.awaitStatuses(bad, "failure")

		t.Log("a Git revert to the earlier tree")
		c.awaitResult(c.git.push(shopFile("one")), "deployed")
		applies := c.git.applyCount()
		c.expect("one", 0, applies)
		c.expectHealth()

		t.Log("a removed directory stops nothing")
		removed := c.git.push("")
		c.awaitResult(removed, "rejected")
		c.git.pushUnrelated()
		time.Sleep(twoPolls)
		c.expect("one", 0, applies)
		c.expectHealth(removed[:7] + " was not applied")
	})
}

func TestGitCrashingCommitIsTriedOnce(t *testing.T) {
	withFollowedStack(t, 1, func(t *testing.T, c *gitCluster) {
		crash := c.deploy("crash", "failed")
		time.Sleep(twoPolls)
		c.expect("one", 2, 2) // the rollback
		c.awaitStatuses(crash, "pending failure")
		c.expectHealth("warning shop: version 1 (commit " + crash[:7] + ") failed and was rolled back")

		t.Log("a fix overtakes a deployment")
		slow := c.deploy("slow", "deploying")
		began := time.Now()
		fix := c.deploy("fix", "deployed")
		if time.Since(began) > time.Minute {
			t.Errorf("the fix took %s", time.Since(began))
		}
		c.awaitStatuses(slow, "pending failure")
		c.awaitStatuses(fix, "success")
		c.expectHealth()
	})
}

func TestGitLeaderDiesDuringApply(t *testing.T) {
	withFollowedStack(t, 3, func(t *testing.T, c *gitCluster) {
		crashDuringApply := func(stored bool, version string) string {
			reached := make(chan struct{})
			c.git.once(stored, func(ctx context.Context, _ mockRun) error {
				close(reached)
				<-ctx.Done()
				return ctx.Err()
			})
			commit := c.git.push(shopFile(version))
			<-reached
			c.replaceLeader()
			return commit
		}

		c.awaitResult(crashDuringApply(false, "two"), "deployed")
		c.expect("two", 1, 3)

		t.Log("the new leader posts the status of a run whose result was never recorded")
		slow := crashDuringApply(true, "slow")
		c.awaitStatuses(slow, "pending")
		c.replaceLeader()
		c.awaitStatuses(slow, "pending success")
		c.replaceLeader()
		time.Sleep(5 * time.Second)
		c.awaitStatuses(slow, "pending success")
		c.expect("slow", 2, 4)

		t.Log("a user reverts between the apply and its result")
		reverted := make(chan error)
		c.git.once(true, func(ctx context.Context, run mockRun) error {
			_, err := run.node.API.RevertStack(ctx, "shop", 1, api.WriteOptions{})
			reverted <- err
			<-ctx.Done()
			return ctx.Err()
		})
		c.git.push(shopFile("three"))
		c.must(nil, <-reverted)
		c.replaceLeader()
		time.Sleep(twoPolls)
		c.expect("two", 4, 5)
	})
}

// The cluster is open, so another server would allow any request that the former leader forwarded.
func TestGitRunOfADeposedLeaderChangesNothing(t *testing.T) {
	withFollowedStack(t, 3, func(t *testing.T, c *gitCluster) {
		commit, run, release := c.hold(false, shopFile("two"))
		c.Split([]*Node{run.node}, c.Others(run.node))
		written := make(chan error, 2)
		write := func() {
			_, err := run.client.PutVariable(t.Context(), "late", map[string]string{"k": "v"}, nil, api.WriteOptions{})
			written <- err
		}
		go write()
		time.Sleep(4 * time.Second)
		c.Net.Heal()
		time.Sleep(10 * time.Second)
		write()
		release()

		c.awaitResult(commit, "deployed")
		c.expect("two", 1, 3)
		first, second := <-written, <-written
		if first == nil || second == nil || c.Leader().snapshot().Variable("default", "late") != nil {
			t.Error("the former leader's run wrote a variable")
		}
	})
}

func TestGitSourceChangesDuringARun(t *testing.T) {
	withFollowedStack(t, 1, func(t *testing.T, c *gitCluster) {
		ctx, w := t.Context(), api.WriteOptions{}
		interrupt := func(version string, change func()) {
			t.Helper()
			_, run, release := c.hold(false, shopFile(version))
			defer release()
			change()
			if _, err := run.client.PutVariable(ctx, "late", map[string]string{"k": "v"}, nil, w); err == nil {
				t.Fatal("an outdated run wrote a variable")
			}
		}

		interrupt("two", func() { c.must(c.client().PauseStack(ctx, "shop", w)) })
		time.Sleep(twoPolls)
		c.expect("one", 0, 2)
		c.expectHealth("warning shop is paused")
		if _, err := c.sync(); !errors.Is(err, api.ErrConflict) {
			t.Errorf("sync of a paused stack: %v", err)
		}
		c.must(c.client().ResumeStack(ctx, "shop", w))
		time.Sleep(5 * time.Second)
		c.expect("two", 1, 3)

		interrupt("three", func() { c.follow("shop", api.StackFollowRequest{Path: "other"}) })
		time.Sleep(5 * time.Second)
		c.expect("three", 2, 5)

		interrupt("four", func() { c.must(c.client().UnfollowStack(ctx, "shop", w)) })
		time.Sleep(twoPolls)
		c.expect("three", 2, 6)
		c.expectHealth()
	})
}

func TestGitRunHasOnlyItsPolicy(t *testing.T) {
	withFollowedStack(t, 1, func(t *testing.T, c *gitCluster) {
		ctx, w := t.Context(), api.WriteOptions{}
		_, run, release := c.hold(false, shopFile("two"))
		if _, err := run.client.PutACLPolicy(ctx, state.AllowAll("mine"), w); !errors.Is(err, api.ErrForbidden) {
			t.Errorf("writing a policy: %v", err)
		}
		for _, token := range []string{"", "wrong"} {
			stranger := socketClient(run.node, run.Socket, token)
			if _, _, err := stranger.Jobs(ctx, api.QueryOptions{}); !errors.Is(err, api.ErrForbidden) {
				t.Errorf("listing jobs with the token %q: %v", token, err)
			}
			stranger.Close()
		}
		release()

		elsewhere := strings.Replace(shopFile("two"), "{", "{\nnamespace = \"other\"", 1)
		c.awaitResult(c.git.push(elsewhere), "rejected")
		c.expectHealth(`in namespace "other", but the source`)

		t.Log("the policy is looked up for each run")
		policy := &state.ACLPolicy{Name: "team", Namespaces: []state.NamespaceRule{
			{Name: "default", Capabilities: []string{"read-job", "submit-job", "host-access"}},
		}}
		c.must(c.client().PutACLPolicy(ctx, policy, w))
		c.follow("shop", api.StackFollowRequest{Policy: "team"})
		c.must(c.client().PutACLPolicy(ctx, &state.ACLPolicy{Name: "team", Namespaces: []state.NamespaceRule{
			{Name: "default", Capabilities: []string{"read-job"}},
		}}, w))
		c.deploy("three", "rejected")
		c.must(c.client().PutACLPolicy(ctx, policy, w))
		c.deploy("three", "deployed")

		t.Log("a commit is applied once the deleted policy is back")
		four, _, release := c.hold(false, shopFile("four"))
		c.must(c.client().DeleteACLPolicy(ctx, "team", w))
		release()
		time.Sleep(11 * time.Minute)
		c.expectHealth(`policy "team" does not exist`, "was not applied")
		c.must(c.client().PutACLPolicy(ctx, policy, w))
		c.awaitResult(four, "deployed")
		c.expectHealth()
	})
}

func TestGitFailuresAreRetried(t *testing.T) {
	withFollowedStack(t, 1, func(t *testing.T, c *gitCluster) {
		var first string
		c.git.locked(func() { first, c.git.down = c.git.head, fmt.Errorf("%w: main", gitfetch.ErrNoBranch) })
		if _, err := c.sync(); !strings.Contains(fmt.Sprint(err), "no such branch") {
			t.Errorf("sync without a branch: %v", err)
		}
		index := c.Leader().snapshot().StackSource("default", "shop").ModifyIndex
		time.Sleep(9 * time.Minute)
		c.expectHealth()
		time.Sleep(twoPolls)
		c.expectHealth("problem shop: cannot sync with its Git repository. No such branch")
		if c.Leader().snapshot().StackSource("default", "shop").ModifyIndex != index {
			t.Error("the same failure was stored again")
		}
		c.git.locked(func() { c.git.down = nil })
		time.Sleep(twoPolls)
		c.expectHealth()
		c.expect("one", 0, 1)

		t.Log("a rejection is reported once, and retried")
		c.git.locked(func() {
			c.git.during = func(context.Context, mockRun) error { return errors.New("the registry is down") }
		})
		two := c.git.push(shopFile("two"))
		c.awaitStatuses(two, "failure")
		c.expectHealth("problem shop: commit " + two[:7] + " was not applied. The registry is down")
		time.Sleep(time.Second)
		index = c.Leader().snapshot().StackSource("default", "shop").ModifyIndex
		time.Sleep(12 * time.Minute)
		if n := c.git.applyCount() - 1; n < 4 || n > 9 {
			t.Errorf("apply ran %d times in 12 minutes", n)
		}
		if c.Leader().snapshot().StackSource("default", "shop").ModifyIndex != index {
			t.Error("the same rejection was stored again")
		}
		c.git.locked(func() { c.git.during = nil })
		time.Sleep(11 * time.Minute)
		c.awaitStatuses(two, "failure pending success")
		c.expectHealth()

		t.Log("an error after the jobs were stored, and a force push")
		applies := c.git.applyCount()
		c.git.once(true, func(context.Context, mockRun) error { return errors.New("connection reset") })
		c.git.locked(func() { c.git.head = first })
		c.awaitResult(first, "failed")
		time.Sleep(twoPolls)
		c.expect("one", 2, applies+1)
		c.expectHealth("was applied with an error. Connection reset")
	})
}

func TestGitRefusedStatusIsAWarning(t *testing.T) {
	withFollowedStack(t, 1, func(t *testing.T, c *gitCluster) {
		c.git.locked(func() { c.git.refusal = &url.Error{Op: "Post", Err: errors.New("connection refused")} })
		two := c.deploy("two", "deployed")
		c.expectHealth("warning shop: the status of commit " + two[:7] + " was not posted")
		c.git.locked(func() { c.git.refusal = nil })
		c.awaitStatuses(two, "success")
		time.Sleep(time.Second)
		c.expectHealth()

		c.git.locked(func() { c.git.refusal = errors.New("bad credentials") })
		three := c.deploy("three", "deployed")
		time.Sleep(5 * time.Second)
		c.git.locked(func() { c.git.refusal = nil })
		time.Sleep(twoPolls)
		c.expectHealth("Bad credentials")
		c.follow("shop", api.StackFollowRequest{StatusToken: new("status-token")})
		c.awaitStatuses(three, "success")
	})
}

func TestGitHangingRepositoriesDoNotStarveOthers(t *testing.T) {
	withFollowedStack(t, 1, func(t *testing.T, c *gitCluster) {
		for i := range 12 {
			c.follow(fmt.Sprint("hanging-", i), api.StackFollowRequest{URL: shopRepository + "2", Policy: gitPolicy})
		}
		time.Sleep(2 * time.Second) // until all are polled

		began := time.Now()
		c.git.push(shopFile("two"))
		c.must(c.sync())
		if time.Since(began) > 15*time.Second {
			t.Errorf("the sync took %s", time.Since(began))
		}
	})
}

func TestGitSyncWaitsForALaterRun(t *testing.T) {
	withFollowedStack(t, 1, func(t *testing.T, c *gitCluster) {
		_, _, release := c.hold(false, shopFile("two"))
		three := c.git.push(shopFile("three"))
		time.AfterFunc(10*time.Second, release)
		if run, err := c.sync(); err != nil || run.Commit != three || !run.Applied || run.Output != "applied shop" {
			t.Fatalf("sync returned %+v, %v", run, err)
		}
	})
}

func TestGitRunsOneApplyAtATime(t *testing.T) {
	withFollowedStack(t, 1, func(t *testing.T, c *gitCluster) {
		_, _, release := c.hold(true, shopFile("two"))
		c.follow("second", api.StackFollowRequest{URL: shopRepository, Policy: gitPolicy})
		time.Sleep(10 * time.Second)
		c.expect("two", 1, 2)
		release()
		time.Sleep(time.Second)
		c.expect("two", 1, 3) // the job belongs to the first stack
	})
}

func TestGitDeletedStackReturnsOnlyWithAChange(t *testing.T) {
	withFollowedStack(t, 1, func(t *testing.T, c *gitCluster) {
		ctx, w := t.Context(), api.WriteOptions{}
		_, err := c.client().DeleteStack(ctx, "shop", &api.StackDeleteRequest{}, w)
		if !errors.Is(err, api.ErrConflict) {
			t.Fatalf("deleting a followed stack: %v", err)
		}
		c.expect("one", 0, 1)

		c.must(c.client().StopJob(ctx, "shop", true, w))
		time.Sleep(twoPolls)
		c.expectHealth("The stack was deleted")
		c.awaitResult(c.git.push(shopFile("two")), "deployed")
		c.expect("two", 0, 2)
		c.expectHealth()
	})
}

func TestGitRestorePausesSources(t *testing.T) {
	withFollowedStack(t, 1, func(t *testing.T, c *gitCluster) {
		backup := c.backup(c.Leader())
		two := c.deploy("two", "deployed")
		c.restore(c.Leader(), backup)

		var contacts int
		c.git.locked(func() { contacts = c.git.contacts })
		time.Sleep(twoPolls)
		c.git.locked(func() { contacts = c.git.contacts - contacts })
		if contacts > 0 {
			t.Errorf("the restored cluster contacted the Git server %d times", contacts)
		}
		c.expect("one", 0, 2)
		c.expectHealth("The cluster was restored")

		c.must(c.client().ResumeStack(t.Context(), "shop", api.WriteOptions{}))
		c.awaitResult(two, "deployed")
	})
}

func TestGitPassiveClusterDoesNothing(t *testing.T) {
	git := &mockGit{}
	inSecureBubble(t, func(t *testing.T, secure *secureCluster) {
		ctx, w, c := t.Context(), api.WriteOptions{}, &gitCluster{secure.Cluster, git}
		first := git.push(shopFile("one"))
		c.follow("shop", api.StackFollowRequest{URL: shopRepository, Policy: "ci@default,host-access"})
		c.awaitResult(first, "deployed")

		restored := c.Add(false)
		secure.nextMembership = secure.saveForRestore()
		c.Nodes[0].Die()
		restored.Start()
		c.Eventually(time.Minute, func() error {
			source, _, err := restored.Root().StackSource(ctx, "shop", api.QueryOptions{})
			if err == nil && source.Paused != state.SourcePausedByRestore {
				t.Fatalf("the restored source is %+v", source)
			}
			return err
		})

		two := git.push(shopFile("two"))
		c.must(restored.Root().ResumeStack(ctx, "shop", w))
		if _, err := restored.Root().SyncStack(ctx, "shop", w); !strings.Contains(fmt.Sprint(err), "passive") {
			t.Errorf("sync in a passive cluster: %v", err)
		}
		time.Sleep(twoPolls)
		if n := git.applyCount(); n != 1 {
			t.Fatalf("apply ran %d times", n)
		}

		c.resume(restored)
		c.Eventually(time.Minute, func() error {
			if run := restored.snapshot().StackSource("default", "shop").LastRun; run.Commit != two || !run.Applied {
				return fmt.Errorf("the last run is %+v", run)
			}
			return nil
		})
	}, func(first *Node) { first.c.git = git.tools })
}

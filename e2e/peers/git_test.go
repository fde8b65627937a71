package peers

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/apply/git/gitfetch"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/speed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// TestGit follows repositories in Gitea from a cluster with one server.
func TestGit(t *testing.T) {
	c := newGitCluster(t, 1)
	t.Run("formats", c.testFormats)
	t.Run("restarts", c.testRestarts)
	t.Run("webhook", c.testWebhook)
	t.Run("invalid", c.testInvalidCommit)
	t.Run("crash", c.testCrashingCommit)
	t.Run("prune", c.testPrune)
	t.Run("secrets", c.testSecrets)
	t.Run("checkout", c.testStaysInCheckout)
	t.Run("policy", c.testPolicy)
	t.Run("host key", c.testHostKey)
	t.Run("rehearsal", c.testRehearsal)
}

// TestGitFailover changes the leader of three servers.
func TestGitFailover(t *testing.T) {
	c := newGitCluster(t, 3)
	t.Run("drift", c.testDrift)
	t.Run("killed", c.testKilledLeader)
}

// testFormats deploys a push of each format, by deploy key and by HTTPS.
func (c *gitCluster) testFormats(t *testing.T) {
	formats := map[string]func(stack, value string) string{
		"web.nomad.hcl": func(stack, value string) string { return c.jobFile(stack, "web", strconv.Quote(value), "") },
		"compose.yml":   c.project,
		"manifest.yaml": c.manifest,
	}
	// One follows the root of its repository, and the other a subdirectory.
	for scheme, dir := range map[string]string{"ssh": ".", "https": "app"} {
		for file, content := range formats {
			name := scheme + "-" + strings.Split(file, ".")[0]
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				s := c.newStack(t, name, dir+"/"+file, content(name, "one"), dir+"/README.md", "# Shop\n",
					dir+"/.sops.yaml", "creation_rules: []\n")
				s.follow(t, map[string]string{"ssh": s.sshURL(), "https": s.httpsURL()}[scheme], "--path "+dir)
				s.addWebhook(t)
				s.sync(t, 0)
				s.runs(t, "web", "one")

				commit := s.push(t, dir+"/"+file, content(name, "two"))
				s.runs(t, "web", "two")
				s.awaitStatus(t, commit, "success")
				c.drover(t, 0, s.line("status"), commit[:7])
				s.unchanged(t, func() { s.sync(t, 0) }, "web")
			})
		}
	}
}

// testRestarts checks that a commit restarts only the services whose files it changes, although their tag has moved.
func (c *gitCluster) testRestarts(t *testing.T) {
	const mounts = ", volumes: ['./web.conf:/etc/web.conf:ro']"
	project := "services:\n" + c.service("restarts", "web", "one", "", mounts) +
		c.service("restarts", "db", "one", "", ", volumes: ['./assets:/assets:ro']")
	s := c.newStack(t, "restarts", "app/compose.yml", project, "app/web.conf", "first", "app/assets/logo", "\x00\xff")
	s.follow(t, s.httpsURL(), "").sync(t, 0)
	web, db := s.runs(t, "web", "one"), s.runs(t, "db", "one")
	s.awaitStatus(t, s.git(t, "rev-parse", "HEAD"), "success")

	c.pushImage(t, "2")
	s.unchanged(t, func() {
		s.push(t, "README.md", "outside")
		s.poll(t, 1)
		s.push(t, "app/README.md", "inside")
		s.sync(t, 0)
	}, "web", "db")

	commit := s.push(t, "app/web.conf", "second")
	s.sync(t, 0)
	s.awaitStatus(t, commit, "success")
	next := s.runs(t, "web", "one")
	conf, _ := os.ReadFile(fmt.Sprintf("/proc/%d/root/etc/web.conf", next.PID))
	if next.PID == web.PID || string(conf) != "second" || next.Getenv("HELLO_VERSION") != "1" {
		t.Errorf("web went from process %d to %d, and has file %q and build %s", web.PID, next.PID, conf,
			next.Getenv("HELLO_VERSION"))
	}
	if s.runs(t, "db", "one").PID != db.PID {
		t.Error("db was restarted")
	}
}

func (c *gitCluster) testWebhook(t *testing.T) {
	s := c.newStack(t, "hook", "app/compose.yml", c.project("hook", "one"))
	s.follow(t, s.httpsURL(), "").sync(t, 0)
	s.addWebhook(t)
	s.runs(t, "web", "one")

	s.push(t, "app/compose.yml", c.project("hook", "two"))
	pushed := time.Now()
	gitAwait(t, func(context.Context) error {
		if s.version(t) == 0 {
			return errors.New("the commit is not applied")
		}
		return nil
	})
	gitCheck(t, speed.Check(time.Since(pushed), 5*time.Second))
	s.runs(t, "web", "two")

	for secret, want := range map[string]int{s.hookSecret: http.StatusAccepted, "wrong": http.StatusUnauthorized} {
		if got := s.callWebhook(t, secret); got != want {
			t.Errorf("a webhook with secret %q got status %d, want %d", secret, got, want)
		}
	}
}

// testInvalidCommit pushes commits that apply or the servers refuse, along with new secrets and volumes.
func (c *gitCluster) testInvalidCommit(t *testing.T) {
	c.drover(t, 0, "namespace apply restricted --restricted")
	s := c.newStack(t, "invalid", "app/compose.yml", c.project("invalid", "one"))
	s.namespace = "restricted"
	s.follow(t, s.httpsURL(), "").sync(t, 0)
	s.runs(t, "web", "one")
	stored := func() string {
		return c.drover(t, 0, "var list -A -t {{range.}}{{.Path}},{{.ModifyIndex}};{{end}}") +
			c.drover(t, 0, "volume list -A -t {{range.}}{{.Name}};{{end}}")
	}
	before := stored()

	const more = ", env_file: [web.env], volumes: ['./data:/data']"
	for want, keys := range map[string]string{"portz": ", portz: [80]", "privileged": ", privileged: true"} {
		s.unchanged(t, func() {
			commit := s.push(t, "app/compose.yml", "services:\n"+c.service("invalid", "web", "two", "", more+keys),
				"app/web.env", "DB_PASSWORD=first-password\n", "app/data/seed", "text")
			s.poll(t, 1)
			s.awaitStatus(t, commit, "failure")
			c.drover(t, 1, "health", "commit "+commit[:7]+" was not applied", want)
			s.sync(t, 1, want)
		}, "web")
	}
	if after := stored(); after != before {
		t.Errorf("variables and volumes have changed from %s to %s", before, after)
	}

	s.push(t, "app/compose.yml", "services:\n"+c.service("invalid", "web", "two", "", more))
	s.sync(t, 0)
	s.runs(t, "web", "two")
	c.awaitOutput(t, "health", "(?i)healthy")
}

func (c *gitCluster) testCrashingCommit(t *testing.T) {
	good := func(value string) string { return c.jobFile("crash", "web", strconv.Quote(value), "") }
	crashing := func(update string) string {
		return strings.NewReplacer(`update { min_healthy_time = "1s" }`, "update {\n"+update+"\n}",
			"env {", "env {\nHELLO_CRASH = \"1ms\"").Replace(good("broken"))
	}
	s := c.newStack(t, "crash", "app/web.hcl", good("one"))
	s.follow(t, s.httpsURL(), "").sync(t, 0)
	s.awaitStatus(t, s.git(t, "rev-parse", "HEAD"), "success")

	// The rollback lasts.
	commit := s.push(t, "app/web.hcl", crashing("fail_fast = true\nauto_revert = true"))
	s.poll(t, 1)
	s.awaitStatus(t, commit, "failure")
	c.awaitOutput(t, "health", commit[:7])
	s.runs(t, "web", "one")
	s.unchanged(t, func() { s.poll(t, 3) }, "web")

	// The fix overtakes a deployment that would take an hour to fail.
	commit = s.push(t, "app/web.hcl", crashing("healthy_deadline = \"1h\"\nprogress_deadline = \"2h\""))
	s.poll(t, 1)
	s.awaitStatus(t, commit, "pending")
	commit = s.push(t, "app/web.hcl", good("two"))
	s.poll(t, 1)
	s.runs(t, "web", "two")
	s.awaitStatus(t, commit, "success")
}

func (c *gitCluster) testPrune(t *testing.T) {
	db := c.service("prune", "db", "one", "", ", volumes: ['data:/data']") + "volumes: {data: {}}\n"
	s := c.newStack(t, "prune", "app/compose.yml", c.project("prune", "one")+db, "README.md", "text")
	s.follow(t, s.httpsURL(), "-- --prune").sync(t, 0)
	s.runs(t, "web", "one")
	row := func() string { return fmt.Sprintf("/proc/%d/root/data/row", s.runs(t, "db", "one").PID) }
	gitWriteFile(t, row(), "kept")

	s.push(t, "app/compose.yml", c.project("prune", "one"))
	s.sync(t, 0)
	s.stopped(t, "db")
	s.push(t, "app/compose.yml", c.project("prune", "one")+db)
	s.sync(t, 0)
	if text, err := os.ReadFile(row()); string(text) != "kept" {
		t.Errorf("the volume has %q, %v", text, err)
	}

	s.unchanged(t, func() {
		s.git(t, "rm", "app/compose.yml")
		s.push(t, "app/README.md", "text")
		s.sync(t, 1, "no job files")
		s.git(t, "rm", "-r", "app")
		s.push(t)
		s.sync(t, 1, "does not exist")
		c.drover(t, 0, s.line("unfollow --yes"))
	}, "web", "db")
}

func (c *gitCluster) testSecrets(t *testing.T) {
	const fromVariable, fromSOPS = "tangerine-7391", "aubergine-4628"
	project := "services:\n" + c.service("secrets", "web", "${GREETING}", "", ", env_file: [secret.env]")
	s := c.newStack(t, "secrets", "app/compose.yml", project, "app/secret.env", "")
	s.follow(t, s.httpsURL(), "")
	out := s.sync(t, 1, "GREETING")
	c.drover(t, 1, "job status secrets")

	plain := filepath.Join(t.TempDir(), "secret.env")
	gitWriteFile(t, plain, "COLOR="+fromSOPS+"\nOTHER=value\n")
	encrypted := program{name: "sops"}.run(t, 0, "--disable-version-check --encrypt --age "+
		s.settings.AgeRecipient+" "+plain) + "\n"
	// Variables of the CLI and the Go runtime are only data.
	c.drover(t, 0, "var put stacks/secrets/env GREETING="+fromVariable+" DROVER_NAMESPACE=other GOMEMLIMIT=invalid")
	s.push(t, "app/secret.env", encrypted)
	out += s.sync(t, 0)
	if got := s.runs(t, "web", fromVariable).Getenv("COLOR"); got != fromSOPS {
		t.Errorf("the service has COLOR=%q", got)
	}

	s.unchanged(t, func() {
		out += s.sync(t, 0)
		commit := s.push(t, "app/secret.env", regexp.MustCompile(`(?m)^OTHER=.*\n`).ReplaceAllString(encrypted, ""))
		out += s.sync(t, 1, "secret.env")
		s.awaitStatus(t, commit, "failure")
	}, "web")

	for _, line := range []string{s.line("status"), s.line("status --json"), "health", "job inspect secrets", "audit"} {
		text, _ := c.try(t.Context(), "", line)
		out += text
	}
	out += testbed.LogTails(c.Dir, 1<<20)
	for _, secret := range []string{fromVariable, fromSOPS, s.gitea.token, "AGE-SECRET-KEY"} {
		if strings.Contains(out, secret) {
			t.Errorf("an output contains %q", secret)
		}
	}
}

// testStaysInCheckout refers to a world-readable file of the server, and to one of another directory of the repository.
func (c *gitCluster) testStaysInCheckout(t *testing.T) {
	gitWriteFile(t, c.node.Path("/run/outside/file.env"), "LEAKED=yes\n")
	gitWriteFile(t, c.node.Path("/run/outside/compose.yml"), "services: {other: {image: other}}\n")
	s := c.newStack(t, "escape", "app/compose.yml", c.project("escape", "one"), "other/file.env", "LEAKED=yes\n",
		"other/compose.yml", "services: {other: {image: other}}\n")
	s.follow(t, s.httpsURL(), "").sync(t, 0)
	s.runs(t, "web", "one")

	refuses := func(files ...string) {
		t.Helper()
		s.push(t, files...)
		s.sync(t, 1, `file\.env|(other|outside)/compose\.yml`)
		s.git(t, "revert", "--no-edit", "HEAD")
	}
	web := func(keys string) string { return "services:\n" + c.service("escape", "web", "two", "", keys) }
	s.unchanged(t, func() {
		for _, dir := range []string{"/run/outside", "../../../run/outside", "../other"} {
			refuses("app/compose.yml", web(", env_file: ["+dir+"/file.env]"))
			refuses("app/compose.yml", web("")+"include: ["+dir+"/compose.yml]\n")
			refuses("app/compose.yml", web(", extends: {service: other, file: "+dir+"/compose.yml}"))
			gitCheck(t, os.Remove(filepath.Join(s.dir, "app/compose.yml"))) // a directory has one format
			refuses("app/job.hcl", c.jobFile("escape", "web", `file("`+dir+`/file.env")`, ""))
			if !filepath.IsAbs(dir) { // an absolute path is on the node, whose settings decide
				refuses("app/compose.yml", web(", volumes: ['"+dir+"/file.env:/file:ro']"))
			}

			gitCheck(t, os.Symlink(dir+"/file.env", filepath.Join(s.dir, "app/link")))
			refuses("app/compose.yml", web(", env_file: [link]"))
		}
	}, "web")
}

func (c *gitCluster) testPolicy(t *testing.T) {
	c.drover(t, 0, "namespace apply team")
	c.drover(t, 0, "namespace apply other")
	s := c.newStack(t, "policy", "app/web.hcl", c.jobFile("policy", "web", `"one"`, "team"))
	s.namespace = "team"
	s.follow(t, s.httpsURL(), "").sync(t, 0)
	s.runs(t, "web", "one")
	c.drover(t, 0, "audit", "git:policy@"+s.git(t, "rev-parse", "--short=7", "HEAD"))

	s.unchanged(t, func() {
		s.push(t, "app/web.hcl", c.jobFile("policy", "web", `"two"`, "other"))
		s.sync(t, 1, `"other"`)

		s.git(t, "rm", "app/web.hcl")
		secret := "apiVersion: v1\nkind: Secret\nmetadata: {name: key, namespace: other}\nstringData: {key: value}\n"
		s.push(t, "app/secret.yaml", secret)
		s.sync(t, 1, "permission denied")
	}, "web")
	c.drover(t, 1, s.line("follow")+" --policy developer@other", "cannot submit jobs")
	c.drover(t, 1, "job status --namespace other policy-web")
	c.drover(t, 1, "var get --namespace other secrets/key")
}

func (c *gitCluster) testHostKey(t *testing.T) {
	s := c.newStack(t, "pinned", "app/compose.yml", c.project("pinned", "one"))
	s.follow(t, s.sshURL(), "").sync(t, 0)
	s.runs(t, "web", "one")
	pinned, err := gitfetch.Fingerprint(s.settings.HostKey)
	gitCheck(t, err)

	c.gitea.replaceHostKey(t)
	s.unchanged(t, func() {
		s.push(t, "app/compose.yml", c.project("pinned", "two"))
		s.sync(t, 1, "host key has changed", regexp.QuoteMeta(pinned))
		c.drover(t, 0, s.line("status"), "host key has changed")
	}, "web")

	c.drover(t, 0, s.line("follow")+" --accept-host-key")
	s.sync(t, 0)
	s.runs(t, "web", "two")
}

// testRehearsal restores a snapshot on another machine, while the original keeps following.
func (c *gitCluster) testRehearsal(t *testing.T) {
	s := c.newStack(t, "restored", "app/compose.yml", c.project("restored", "one"))
	s.follow(t, s.httpsURL(), "").sync(t, 0)
	snapshot := filepath.Join(c.Dir, "cluster.snap")
	code := find(t, c.drover(t, 0, "operator recovery-code"), `(dr1-\S+)`)
	c.drover(t, 0, "operator snapshot save "+snapshot)

	nodes, err := c.AddCluster(1, 0)
	gitCheck(t, err)
	spare := nodes[0]
	gitCheck(t, spare.PowerOff())
	gitCheck(t, spare.ReinstallWith(false, "up", "--restore", snapshot, "--recovery-code", code))
	onSpare := func(ctx context.Context, line string) (string, error) {
		return spare.Run(ctx, append([]string{c.Drover}, strings.Fields(line)...)...)
	}
	gitAwait(t, func(ctx context.Context) error {
		_, err := onSpare(ctx, s.line("status"))
		return err
	})

	commit := s.push(t, "app/compose.yml", c.project("restored", "two"))
	_, _ = onSpare(t.Context(), s.line("resume")) // it may be refused
	if out, err := onSpare(t.Context(), s.line("sync")); err == nil {
		t.Errorf("the passive cluster syncs:\n%s", out)
	}

	// Without a webhook, the original takes up to one interval. The rehearsal gets more than that.
	s.runs(t, "web", "two")
	s.awaitStatus(t, commit, "success")
	_, err = waitfor.Poll(t.Context(), 15*time.Second, time.Second, func(context.Context) error {
		if c.gitea.count(spare.IP.String()+" ") == 0 {
			return errors.New("no request")
		}
		return nil
	})
	if err == nil || c.gitea.count(c.node.IP.String()+" ") == 0 {
		t.Errorf("Gitea got %d requests from the rehearsal", c.gitea.count(spare.IP.String()+" "))
	}
}

// replaceLeader kills the leader's agent once ready returns true, waits for another leader, and restarts the agent.
func (c *gitCluster) replaceLeader(t *testing.T, ready func(leader *testbed.Node) bool) {
	t.Helper()
	leader, err := c.Leader(t.Context())
	gitCheck(t, err)
	c.node = c.Except(leader)[0]

	_, err = waitfor.Poll(t.Context(), commandTimeout, time.Millisecond, func(context.Context) error {
		if !ready(leader) {
			return errors.New("the moment to kill the leader has not come")
		}
		return nil
	})
	gitCheck(t, err)
	gitCheck(t, leader.KillAgent(t.Context()))

	gitAwait(t, func(ctx context.Context) error {
		next, err := c.Leader(ctx)
		if next == leader || gitApplyRuns(leader) {
			return errors.New("the old leader is still at work")
		}
		return err
	})
	gitCheck(t, leader.StartAgent())
	_, err = c.WaitReady(t.Context(), commandTimeout)
	gitCheck(t, err)
}

// gitApplyRuns reports whether a machine runs the apply of a commit.
func gitApplyRuns(n *testbed.Node) bool {
	names, _ := filepath.Glob(n.Path("/proc/[0-9]*/cmdline"))
	for _, name := range names {
		if args, _ := os.ReadFile(name); strings.HasSuffix(string(args), "\x00git-apply\x00") {
			return true
		}
	}
	return false
}

// testDrift checks that a revert and a stop last until the next change.
func (c *gitCluster) testDrift(t *testing.T) {
	s := c.newStack(t, "drift", "app/web.hcl", c.jobFile("drift", "web", `"one"`, ""),
		"app/worker.hcl", c.jobFile("drift", "worker", `"one"`, ""))
	s.follow(t, s.httpsURL(), "").sync(t, 0)
	s.runs(t, "web", "one")
	commit := s.push(t, "app/web.hcl", c.jobFile("drift", "web", `"two"`, ""))
	s.sync(t, 0)
	s.awaitStatus(t, commit, "success")

	c.drover(t, 0, s.line("revert --yes --detach"), "is paused")
	c.drover(t, 0, s.line("resume"))
	c.drover(t, 0, "job stop --yes drift-worker")
	s.runs(t, "web", "one")
	s.stopped(t, "worker")
	s.unchanged(t, func() {
		s.push(t, "README.md", "text")
		s.poll(t, 10)
		c.replaceLeader(t, func(*testbed.Node) bool { return true })
		s.poll(t, 10)
	}, "web", "worker")
	c.drover(t, 0, s.line("status"), "(?i)drift", "drift-worker")

	s.push(t, "app/web.hcl", c.jobFile("drift", "web", `"three"`, ""))
	s.poll(t, 1)
	s.runs(t, "web", "three")
	s.runs(t, "worker", "one")
}

// testKilledLeader kills the leader when an apply starts, and when one has registered its jobs.
func (c *gitCluster) testKilledLeader(t *testing.T) {
	s := c.newStack(t, "killed", "app/compose.yml", c.project("killed", "one"))
	s.follow(t, s.httpsURL(), "").sync(t, 0)
	s.runs(t, "web", "one")

	for _, moment := range []string{"started", "registered"} {
		before, woken := s.version(t), false
		commit := s.push(t, "app/compose.yml", c.project("killed", moment))
		c.replaceLeader(t, func(leader *testbed.Node) bool {
			if !woken {
				woken = s.callWebhook(t, s.hookSecret) == http.StatusAccepted
			}
			return (moment == "started" && gitApplyRuns(leader)) || s.version(t) > before
		})

		s.poll(t, 2)
		s.runs(t, "web", moment)
		s.awaitStatus(t, commit, "success")
		if got := s.version(t); got != before+1 {
			t.Errorf("killed when the apply had %s: the version went from %d to %d", moment, before, got)
		}
	}
}

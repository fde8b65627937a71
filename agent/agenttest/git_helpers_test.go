package agenttest

import (
	"context"
	"crypto/sha1"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/git/forge"
	"github.com/drover-io/drover/apply/git/gitapply"
	"github.com/drover-io/drover/apply/git/gitfetch"
	"github.com/drover-io/drover/apply/git/gitleader"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

const shopRepository = "https://git.drover.test/acme/infra.git"

// mockGit is a Git server with one branch, its forge, and an apply for one job file. Other repositories hang.
type mockGit struct {
	mu       sync.Mutex
	head     string
	files    map[string]string // the job file, by commit; "" if the directory is missing
	down     error             // of git
	refusal  error             // of the forge
	contacts int
	fetches  int
	applies  []string // the job files
	statuses []string // "COMMIT STATE"

	result *gitapply.Result // replaces the outcome of apply, which then sends no jobs; a plan, until it is confirmed

	// during is called before and after apply sends the jobs. An error rejects the commit.
	during func(ctx context.Context, run mockRun) error
}

// mockRun is an apply in progress.
type mockRun struct {
	gitapply.Request
	node   *Node
	client *api.Client
	stored bool
}

func (g *mockGit) locked(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f()
}

// push adds a commit with a job file, and returns its ID.
func (g *mockGit) push(file string) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.files == nil {
		g.files = map[string]string{}
	}
	g.head = fmt.Sprintf("%x", sha1.Sum(fmt.Append(nil, len(g.files))))
	g.files[g.head] = file
	return g.head
}

// pushUnrelated adds a commit that changes another directory.
func (g *mockGit) pushUnrelated() string {
	var file string
	g.locked(func() { file = g.files[g.head] })
	return g.push(file)
}

func (g *mockGit) applyCount() (n int) {
	g.locked(func() { n = len(g.applies) })
	return n
}

func (g *mockGit) statusesOf(commit string) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	var states []string
	for _, s := range g.statuses {
		if posted, found := strings.CutPrefix(s, commit+" "); found {
			states = append(states, posted)
		}
	}
	return strings.Join(states, " ")
}

// once calls f during the next apply, before or after it sends the jobs.
func (g *mockGit) once(stored bool, f func(context.Context, mockRun) error) {
	g.locked(func() {
		g.during = func(ctx context.Context, run mockRun) error {
			if run.stored != stored {
				return nil
			}
			g.locked(func() { g.during = nil })
			return f(ctx, run)
		}
	})
}

func (g *mockGit) tools(n *Node) gitleader.Tools {
	return gitleader.Tools{
		Head: g.readHead, Fetch: g.fetch, Post: g.post,
		Apply: func(ctx context.Context, req gitapply.Request) gitapply.Result { return g.apply(ctx, n, req) },
		Listen: func(ctx context.Context, _ string) (net.Listener, error) {
			return n.Host.Listen(ctx, n.Host.IP()+":0")
		},
	}
}

func (g *mockGit) readHead(ctx context.Context, r gitfetch.Remote, _ string) (string, error) {
	if r.URL != shopRepository {
		return "", errors.Join(errors.New("git did not finish"), pause.For(ctx, 30*time.Second))
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	g.contacts++
	return g.head, g.down
}

func (g *mockGit) fetch(_ context.Context, _ gitfetch.Remote, commit, _, known string) (gitfetch.Checkout, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.fetches++

	file := g.files[commit]
	if file == "" {
		return gitfetch.Checkout{}, fmt.Errorf("%w: the directory does not exist", gitfetch.ErrRejected)
	}
	checkout := gitfetch.Checkout{Tree: fmt.Sprintf("%x", sha1.Sum([]byte(file)))}
	if checkout.Tree != known {
		checkout.Files = []byte(file)
	}
	return checkout, nil
}

func (g *mockGit) post(_ context.Context, repo forge.Repository, s forge.Status) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.contacts++
	if repo.Token != "status-token" {
		return errors.New("wrong token")
	}
	if g.refusal == nil {
		g.statuses = append(g.statuses, s.Commit+" "+string(s.State))
	}
	return g.refusal
}

// socketClient returns a client for the socket of a run.
func socketClient(n *Node, socket, token string) *api.Client {
	c, _ := api.New(api.Config{Addr: "http://" + socket, Token: token, Retries: -1, // the address is valid
		Dial: func(ctx context.Context, _, addr string) (net.Conn, error) { return n.Host.Dial(ctx, addr) }})
	return c
}

func (g *mockGit) apply(ctx context.Context, n *Node, req gitapply.Request) gitapply.Result {
	file := strings.ReplaceAll(string(req.Files), "$COLOR", req.Env["COLOR"])
	var during func(context.Context, mockRun) error
	var result *gitapply.Result
	g.locked(func() { g.applies, during, result = append(g.applies, file), g.during, g.result })
	if result != nil && (result.Outcome != gitapply.Planned || req.Unconfirmed) {
		return *result
	}
	if during == nil {
		during = func(context.Context, mockRun) error { return nil }
	}

	job, diags := jobspecs.Parse(jobspecs.Source{Name: "shop.hcl", Data: []byte(file)}, jobspecs.Inputs{})
	if job == nil {
		return gitapply.Result{Outcome: gitapply.Rejected, Error: diags.Error()}
	}
	run := mockRun{Request: req, node: n, client: socketClient(n, req.Socket, req.Token)}
	defer run.client.Close()

	err := during(ctx, run)
	if err == nil {
		err = run.submit(ctx, job)
	}
	if err == nil {
		run.stored = true
		err = during(ctx, run)
	}

	if err != nil {
		return gitapply.Result{Outcome: gitapply.Rejected, Error: err.Error()}
	}
	return gitapply.Result{Outcome: gitapply.Applied, Output: "applied " + job.ID}
}

func (r mockRun) submit(ctx context.Context, job *state.Job) error {
	req := api.ApplyRequest{Stack: r.Stack, Namespace: job.Namespace, Jobs: []api.ApplyJob{{Job: job}}}
	q := api.QueryOptions{Namespace: job.Namespace}
	if k, _, err := r.client.Stack(ctx, r.Stack, q); err == nil {
		req.StackModifyIndex = k.ModifyIndex
	}
	if j, _, err := r.client.Job(ctx, job.ID, q); err == nil {
		req.Jobs[0].JobModifyIndex = j.JobModifyIndex
		if image, ok := j.TaskGroups[0].Tasks[0].Config["image"]; ok { // as with --pin=keep
			job.TaskGroups[0].Tasks[0].Config["image"] = image
		}
	} else if pins, err := r.client.PinJobs(ctx, &api.JobPinRequest{Jobs: []*state.Job{job}}); err == nil {
		api.ApplyPins(job, pins.Pins[0])
	}
	_, err := r.client.ApplyJobs(ctx, &req, api.WriteOptions{})
	return err
}

// shopFile returns the file of the job shop. The version "crash" exits, and "slow" takes long to become healthy.
func shopFile(version string) string {
	config, healthyAfter := "", "1s"
	switch version {
	case "crash":
		config = "run_for = \"100ms\"\nexit_code = 1"
	case "slow":
		healthyAfter = "2m"
	}

	return fmt.Sprintf(`job "shop" {
  group "main" {
    update {
      min_healthy_time = %q
      auto_revert      = true
      fail_fast        = true
    }
    task "main" {
      driver = "fake"
      config {
        %s
      }
      env { VERSION = %q }
      resources {
        cpu    = 20
        memory = 32
      }
    }
  }
}`, healthyAfter, config, version)
}

// gitCluster is a cluster whose stack shop follows a mock repository.
type gitCluster struct {
	*Cluster
	git *mockGit
}

// gitPolicy covers the fake driver, which counts as a native process.
const gitPolicy = "developer,host-access"

// withFollowedStack runs a test once the version "one" is deployed.
func withFollowedStack(t *testing.T, servers int, f func(t *testing.T, c *gitCluster)) {
	t.Helper()
	inBubble(t, Options{Servers: servers, Idle: true}, func(t *testing.T, cluster *Cluster) {
		c := &gitCluster{cluster, &mockGit{}}
		cluster.git = c.git.tools
		for _, n := range c.Nodes {
			n.Start()
		}
		c.WaitReady(time.Minute)

		first := c.git.push(shopFile("one"))
		c.follow("shop", api.StackFollowRequest{
			URL: shopRepository, Policy: gitPolicy, StatusToken: new("status-token"),
		})
		c.awaitResult(first, "deployed")
		c.awaitStatuses(first, "pending success")
		f(t, c)
	})
}

// client returns a client of the leader, once there is one.
func (c *gitCluster) client() *api.Client {
	c.t.Helper()
	var leader *Node
	c.Eventually(time.Minute, func() error {
		if leader = c.Leader(); leader == nil {
			return api.ErrNoLeader
		}
		return nil
	})
	return leader.API
}

func (c *gitCluster) must(_ any, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *gitCluster) follow(name string, req api.StackFollowRequest) {
	c.t.Helper()
	c.Eventually(time.Minute, func() error {
		c.client()
		_, err := c.Leader().Root().FollowStack(c.t.Context(), name, &req, api.WriteOptions{})
		return err
	})
}

func (c *gitCluster) source() *api.StackSourceView {
	c.t.Helper()
	view, _, err := c.client().StackSource(c.t.Context(), "shop", api.QueryOptions{})
	c.must(nil, err)
	return view
}

func (c *gitCluster) awaitResult(commit, result string) {
	c.t.Helper()
	c.Eventually(3*time.Minute, func() error {
		if s := c.source(); s.LastRun == nil || s.LastRun.Commit != commit || s.Result != result {
			return fmt.Errorf("want %s for %s, got %+v with %+v and %+v", result, commit, s, s.LastRun, s.Failure)
		}
		return nil
	})
}

func (c *gitCluster) awaitStatuses(commit, want string) {
	c.t.Helper()
	c.Eventually(5*time.Minute, func() error {
		if got := c.git.statusesOf(commit); got != want {
			return fmt.Errorf("the forge has the statuses %q, want %q", got, want)
		}
		return nil
	})
}

// expect checks the version in the job shop, the newest version of the stack, and the number of applies so far.
func (c *gitCluster) expect(version string, stackVersion uint64, applies int) {
	c.t.Helper()
	j, _, err := c.client().Job(c.t.Context(), "shop", api.QueryOptions{})
	c.must(nil, err)
	k, _, err := c.client().Stack(c.t.Context(), "shop", api.QueryOptions{})
	c.must(nil, err)

	got := j.TaskGroups[0].Tasks[0].Env["VERSION"]
	if j.Stop {
		got = "stopped"
	}
	if got != version || k.Versions[0].Version != stackVersion || c.git.applyCount() != applies {
		c.t.Fatalf("got %s in stack version %d after %d applies, want %s in version %d after %d", got,
			k.Versions[0].Version, c.git.applyCount(), version, stackVersion, applies)
	}
}

// expectHealth checks that each problem and warning about sources and deployments contains the next text.
func (c *gitCluster) expectHealth(want ...string) {
	c.t.Helper()
	o, err := c.client().Overview(c.t.Context())
	c.must(nil, err)

	var got []string
	for i, p := range slices.Concat(o.Problems, o.Warnings) {
		severity := "problem"
		if i >= len(o.Problems) {
			severity = "warning"
		}
		if p.Kind == state.ProblemSource || p.Kind == state.ProblemRollout {
			got = append(got, fmt.Sprintf("%s %s. %s", severity, p.Title, p.Why))
		}
	}
	if !slices.EqualFunc(got, want, strings.Contains) {
		c.t.Fatalf("health has %q, want %q", got, want)
	}
}

// replaceLeader crashes the leader, and restarts it once another server leads.
func (c *gitCluster) replaceLeader() {
	c.t.Helper()
	old := c.Leader()
	old.Crash()
	c.client()
	old.Restart()
	c.WaitReady(time.Minute)
}

func (c *gitCluster) sync() (*state.SourceRun, error) {
	return c.client().SyncStack(c.t.Context(), "shop", api.WriteOptions{})
}

// deploy syncs a new commit, and returns its ID.
func (c *gitCluster) deploy(version, result string) string {
	c.t.Helper()
	commit := c.git.push(shopFile(version))
	c.must(c.sync())
	c.awaitResult(commit, result)
	return commit
}

// hold makes the next apply wait before or after it sends the jobs, until release is called. It ignores the
// cancellation of the run, like a process that has not been killed yet.
func (c *gitCluster) hold(stored bool, file string) (commit string, run mockRun, release func()) {
	c.t.Helper()
	reached, released := make(chan mockRun, 1), make(chan struct{})
	c.git.once(stored, func(_ context.Context, run mockRun) error {
		reached <- run
		select {
		case <-released:
		case <-c.t.Context().Done():
		case <-time.After(5 * time.Minute):
		}
		return nil
	})

	commit = c.git.push(file)
	return commit, <-reached, func() { close(released) }
}

// snapshot returns the state of a leader.
func (n *Node) snapshot() *state.Snapshot {
	n.c.t.Helper()
	saved, _, err := n.Root().SaveSnapshot(n.c.t.Context(), false)
	if err != nil {
		n.c.t.Fatal(err)
	}
	defer saved.Close()

	snap, err := state.ReadSnapshot(saved)
	if err != nil {
		n.c.t.Fatal(err)
	}
	return snap
}

package peers

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/state"
)

// gitCluster is a secure cluster that runs containers, with Gitea and a registry.
type gitCluster struct {
	*testbed.Testbed
	gitea    *gitea
	registry *testbed.Registry
	image    string        // of examples/hello
	node     *testbed.Node // receives the commands
	caFile   string
}

func newGitCluster(t *testing.T, servers int) *gitCluster {
	t.Helper()
	if peersDir() == "" {
		t.Skip("runs in make test-peers, which installs the programs")
	}

	dir, err := os.MkdirTemp("", "git-") // short, because a socket path is limited to 107 bytes
	if err != nil {
		t.Fatal(err)
	}
	c := &gitCluster{registry: &testbed.Registry{Dir: t.TempDir()}, caFile: filepath.Join(dir, "m1", "ca.pem")}
	c.Testbed, err = testbed.New(testbed.Options{Dir: dir, Drover: os.Getenv("DROVER_BIN"), Servers: servers,
		Driver: testbed.DriverContainerd, ConfigFor: c.registry.AgentConfig})
	if err != nil {
		t.Fatal(errors.Join(err, testbed.RemoveTraces(dir), os.RemoveAll(dir)))
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(testbed.LogTails(dir, 20, "[WARN]", "[ERROR]"))
		}
		gitCheck(t, errors.Join(c.Destroy(), os.RemoveAll(dir)))
	})
	c.node = c.Nodes[0]

	t.Cleanup(c.registry.Stop)
	gitCheck(t, c.registry.Start(t.Context()))
	c.pushImage(t, "1")
	c.gitea = newGitea(t, c.Wire.HostIP(), c.caFile)
	_, err = c.WaitReady(t.Context(), 2*time.Minute)
	gitCheck(t, err)
	return c
}

func gitCheck(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func gitAwait(t *testing.T, condition func(context.Context) error) {
	t.Helper()
	_, err := waitfor.Poll(t.Context(), commandTimeout, time.Second/10, condition)
	gitCheck(t, err)
}

// pushImage moves the tag of c.image to a build whose processes have HELLO_VERSION set to version.
func (c *gitCluster) pushImage(t *testing.T, version string) {
	t.Helper()
	var err error
	c.image, _, err = c.registry.Push(t.Context(), os.Getenv("HELLO_BIN"), "hello:stable", version, 0)
	gitCheck(t, err)
}

// try runs drover with an input, and returns its output and exit code.
func (c *gitCluster) try(ctx context.Context, input, line string) (string, int) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, c.Drover, strings.Fields(line)...)
	cmd.Env, cmd.Stdin = c.node.Env(), strings.NewReader(input)
	out, _ := cmd.CombinedOutput()
	return string(out), cmd.ProcessState.ExitCode()
}

// drover runs a command, which must exit with code and print all patterns.
func (c *gitCluster) drover(t *testing.T, code int, line string, patterns ...string) string {
	t.Helper()
	out, got := c.try(t.Context(), "", line)
	if got != code {
		t.Fatalf("drover %s: exit code %d, want %d:\n%s", line, got, code, out)
	}
	t.Logf("drover %s\n%s", line, out)
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).MatchString(out) {
			t.Errorf("drover %s: the output does not match %q", line, pattern)
		}
	}
	return out
}

// awaitOutput repeats a command until its output matches a pattern.
func (c *gitCluster) awaitOutput(t *testing.T, line, pattern string) {
	t.Helper()
	gitAwait(t, func(ctx context.Context) error {
		if out, _ := c.try(ctx, "", line); !regexp.MustCompile(pattern).MatchString(out) {
			return fmt.Errorf("drover %s: the output does not match %q:\n%s", line, pattern, out)
		}
		return nil
	})
}

// gitStack is a stack that follows the directory app of the repository with its name.
type gitStack struct {
	*repository
	c                   *gitCluster
	namespace           string
	settings            state.SourceSettings
	hookURL, hookSecret string
}

// newStack creates a repository with a first commit. The stack does not follow it yet.
func (c *gitCluster) newStack(t *testing.T, name string, files ...string) *gitStack {
	t.Helper()
	s := &gitStack{repository: c.gitea.newRepository(t, name), c: c, namespace: api.DefaultNamespace}
	s.push(t, files...)
	t.Cleanup(func() {
		c.try(context.Background(), "", s.line("unfollow --yes"))
		c.try(context.Background(), "", s.line("delete --yes"))
	})
	return s
}

// line returns the command line of a subcommand of `stack`.
func (s *gitStack) line(command string) string {
	return "stack " + command + " " + s.name + " --namespace " + s.namespace
}

// follow makes the stack follow its repository at a URL, with commit statuses. flags override the defaults.
func (s *gitStack) follow(t *testing.T, url, flags string) *gitStack {
	t.Helper()
	tokenFile := filepath.Join(t.TempDir(), "token")
	gitWriteFile(t, tokenFile, s.gitea.token)
	login := "--password-stdin"
	if url == s.sshURL() {
		login = "--forge-url https://" + s.gitea.host + ":3000"
	}

	const format = "%s %s --branch main --path app --policy developer@%s --git-ca-cert %s --status-token @%s %s %s"
	line := fmt.Sprintf(format,
		s.line("follow --json"), url, s.namespace, s.gitea.caFile(), tokenFile, login, flags)
	out, code := s.c.try(t.Context(), s.gitea.token, line)
	if code != 0 {
		t.Fatalf("drover %s: exit code %d:\n%s", line, code, out)
	}
	var followed struct {
		Source struct{ Settings state.SourceSettings }
	}
	gitCheck(t, json.NewDecoder(strings.NewReader(out[strings.Index(out, "{"):])).Decode(&followed))
	s.settings = followed.Source.Settings

	if url == s.sshURL() {
		key := map[string]any{"title": "drover", "read_only": true, "key": s.settings.DeployKey}
		s.gitea.api(t, "POST", "repos/acme/"+s.name+"/keys", key, nil)
	}
	out = s.c.drover(t, 0, s.line("webhook --json"))
	s.hookURL, s.hookSecret = find(t, out, `"URL": "(.*)"`), find(t, out, `"Secret": "(.*)"`)
	return s
}

// addWebhook makes Gitea notify the cluster of pushes.
func (s *gitStack) addWebhook(t *testing.T) {
	t.Helper()
	s.gitea.api(t, "POST", "repos/acme/"+s.name+"/hooks", map[string]any{
		"type": "gitea", "active": true, "events": []string{"push"},
		"config": map[string]string{"url": s.hookURL, "secret": s.hookSecret, "content_type": "json"},
	}, nil)
}

// callWebhook sends a request that is signed with a secret, and returns the status of the response.
func (s *gitStack) callWebhook(t *testing.T, secret string) int {
	t.Helper()
	ca, err := os.ReadFile(s.c.caFile)
	gitCheck(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)

	const body = "{}"
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(body))
	url := s.c.node.Addr() + find(t, s.hookURL, `https://[^/]+(.*)`)
	req, _ := http.NewRequestWithContext(t.Context(), "POST", url, strings.NewReader(body))
	req.Header.Set("X-Hub-Signature-256", fmt.Sprintf("sha256=%x", mac.Sum(nil)))

	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}
	res, err := transport.RoundTrip(req)
	gitCheck(t, err)
	defer res.Body.Close()
	return res.StatusCode
}

// poll causes at least n complete polls over HTTPS, without the minute between them.
func (s *gitStack) poll(t *testing.T, n int) {
	t.Helper()
	// The start of a poll shows that the previous one has ended. Each requests the path without and with a password.
	path := "/acme/" + s.name + ".git/info/refs"
	for range n + 1 {
		want := s.gitea.count(path) + 2
		gitAwait(t, func(context.Context) error {
			if s.gitea.count(path) >= want {
				return nil
			}
			return fmt.Errorf("no poll follows a webhook with status %d", s.callWebhook(t, s.hookSecret))
		})
	}
}

// sync applies the newest commit. The command must exit with code and print all patterns.
func (s *gitStack) sync(t *testing.T, code int, patterns ...string) string {
	t.Helper()
	return s.c.drover(t, code, s.line("sync"), patterns...)
}

// version returns the stack's newest version.
func (s *gitStack) version(t *testing.T) (version uint64) {
	t.Helper()
	gitAwait(t, func(ctx context.Context) error {
		stack, _, err := s.c.node.API.Stack(ctx, s.name, api.QueryOptions{Namespace: s.namespace})
		if err == nil {
			version = stack.Versions[0].Version
		}
		return err
	})
	return version
}

// processes returns the processes of a service, which have its name in the variable APP.
func (s *gitStack) processes(service string) (found []testbed.Process) {
	for _, n := range s.c.RunningNodes() {
		found = append(found, testbed.Named(n.Processes(), "hello")...)
	}
	return slices.DeleteFunc(found, func(p testbed.Process) bool { return p.Getenv("APP") != s.name+"-"+service })
}

// runs waits until a service has one process, whose variable V has a value, and returns it.
func (s *gitStack) runs(t *testing.T, service, value string) (p testbed.Process) {
	t.Helper()
	gitAwait(t, func(ctx context.Context) error {
		found := s.processes(service)
		if len(found) == 1 && found[0].Getenv("V") == value {
			p = found[0]
			return nil
		}
		status, _ := s.c.try(ctx, "", s.line("status"))
		return fmt.Errorf("%s has %d processes, want one with V=%s:\n%s", service, len(found), value, status)
	})
	return p
}

// stopped waits until a service has no process.
func (s *gitStack) stopped(t *testing.T, service string) {
	t.Helper()
	gitAwait(t, func(context.Context) error {
		if len(s.processes(service)) > 0 {
			return errors.New(service + " still runs")
		}
		return nil
	})
}

// unchanged runs a step, which must leave the stack's version and the processes of services as they are.
func (s *gitStack) unchanged(t *testing.T, step func(), services ...string) {
	t.Helper()
	describe := func() string {
		text := fmt.Sprint("version ", s.version(t))
		for _, service := range services {
			for _, p := range s.processes(service) {
				text += fmt.Sprint(", ", service, " ", p.PID)
			}
		}
		return text
	}

	before := describe()
	step()
	if after := describe(); after != before {
		t.Errorf("the stack has changed from %s to %s", before, after)
	}
}

// service returns a service of a Compose file. env and keys are further entries, each with a leading comma.
func (c *gitCluster) service(stack, name, value, env, keys string) string {
	return fmt.Sprintf("  %s: {image: '%s', restart: always, environment: {APP: %s-%[1]s, V: '%[4]s'%s}%s}\n",
		name, c.image, stack, value, env, keys)
}

// project returns a Compose file with the service web.
func (c *gitCluster) project(stack, value string) string {
	return "services:\n" + c.service(stack, "web", value, "", "")
}

// jobFile returns a job file. value is an HCL expression.
func (c *gitCluster) jobFile(stack, name, value, namespace string) string {
	return fmt.Sprintf(`job "%s-%s" {
  namespace = %q
  group "app" {
    update { min_healthy_time = "1s" }
    task "app" {
      driver = "docker"
      config { image = %q }
      env {
        APP = "%[1]s-%[2]s"
        V   = %[5]s
      }
    }
  }
}
`, stack, name, cmp.Or(namespace, api.DefaultNamespace), c.image, value)
}

// manifest returns a Kubernetes Deployment for the service web.
func (c *gitCluster) manifest(stack, value string) string {
	return fmt.Sprintf(`apiVersion: apps/v1
kind: Deployment
metadata: {name: %s}
spec:
  selector: {matchLabels: {app: %[1]s}}
  template:
    metadata: {labels: {app: %[1]s}}
    spec:
      containers:
        - {name: web, image: '%s', env: [{name: APP, value: %[1]s-web}, {name: V, value: %[3]q}]}
`, stack, c.image, value)
}

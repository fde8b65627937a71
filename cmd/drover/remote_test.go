package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/agent/agenttest"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/testing/simnet"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
)

// remote is a secure cluster of three servers and a worker in virtual time, for testing commands that run on other
// machines.
type remote struct {
	*agenttest.Cluster
	t      *testing.T
	join   string // invitation token for the next agent
	via    string // server that the next agent joins through
	host   *simnet.Host
	admin  *laptop // has a management token and the CA in its environment
	caFile string
}

func withRemote(t *testing.T, f func(t *testing.T, r *remote)) {
	t.Parallel()
	simtime.Test(t, func(t *testing.T) {
		r := &remote{t: t, via: "10.0.0.1"}
		r.Cluster = agenttest.New(t, t.TempDir(), agenttest.Options{Clients: 4, Idle: true,
			Membership: func(i int) *agent.Membership {
				if i == 0 {
					return &agent.Membership{}
				}
				return &agent.Membership{Token: r.join, Servers: []string{r.via}}
			}})
		defer r.Close()
		r.host = r.Net.Host("10.0.8.8")
		r.Nodes[0].Start()
		root := r.Nodes[0].Root()
		r.Eventually(time.Minute, func() error {
			i, err := root.Invite(t.Context(), &api.InvitationRequest{})
			if err == nil {
				r.join = i.Token
			}
			return err
		})
		for _, n := range r.Nodes[1:] {
			n.Start()
		}
		time.Sleep(time.Minute)
		token, err := root.CreateACLToken(t.Context(), &api.ACLTokenRequest{Name: "admin", Type: state.TokenManagement})
		info, otherErr := root.AccessInfo(t.Context())
		if err != nil || otherErr != nil || len(info.Addresses) != 3 {
			t.Fatalf("%v, %v, %+v", err, otherErr, info)
		}
		r.admin = r.laptop("DROVER_ADDR", strings.Join(info.Addresses, ","), "DROVER_TOKEN", token.SecretID,
			"DROVER_CACERT", info.CACert)
		r.caFile = r.admin.file("ca.pem", r.admin.must("operator ca cert"))
		f(t, r)
	})
}

// laptop is a machine outside the cluster, with its own environment and contexts.
type laptop struct {
	r   *remote
	env map[string]string

	stdin string // of every command
}

func (r *remote) laptop(env ...string) *laptop {
	l := &laptop{r: r, env: map[string]string{"XDG_CONFIG_HOME": r.t.TempDir()}}
	for i := 0; i < len(env); i += 2 {
		l.env[env[i]] = env[i+1]
	}
	return l
}

// login invites a user and logs in at an address, as the context "prod".
func (r *remote) login(address, inviteFlags string) *laptop {
	r.t.Helper()
	x := r.admin.run("invite --user alice --policy management " + inviteFlags)
	line := strings.Fields(x.out)
	if x.code != 0 || !strings.HasSuffix(x.err, ":4646/ui/#invitation="+line[len(line)-1]+"\n") {
		r.t.Fatalf("drover invite: exit %d, want a command and a link:\n%s", x.code, x.all())
	}
	l := r.laptop()
	l.must("login --name prod " + address + " --token " + line[len(line)-1])
	return l
}

// start runs a command line in the background. The host names lb and lb-worker resolve to n2 and to the worker.
func (l *laptop) start(ctx context.Context, line string) (out *lockedBuffer, wait func() cmdResult) {
	var errOut lockedBuffer
	out = &lockedBuffer{}
	a := cli.NewApp(strings.NewReader(l.stdin), out, &errOut)
	a.Getenv = func(name string) string { return l.env[name] }
	a.Dial = func(ctx context.Context, _, addr string) (net.Conn, error) {
		return l.r.host.Dial(ctx, strings.NewReplacer("lb-worker:", "10.0.0.4:", "lb:", "10.0.0.2:").Replace(addr))
	}
	done := make(chan int, 1)
	go func() {
		code := execute(ctx, a, strings.Fields(line))
		if a.CachedClient != nil {
			a.CachedClient.Close()
		}
		done <- code
	}()
	return out, func() cmdResult { return cmdResult{<-done, out.String(), errOut.String()} }
}

func (l *laptop) run(line string) cmdResult {
	_, wait := l.start(l.r.t.Context(), line)
	return wait()
}

// must runs a command, fails the test unless it succeeds without a warning, and returns its output.
func (l *laptop) must(line string) string {
	l.r.t.Helper()
	x := l.run(line)
	if x.code != 0 || x.err != "" {
		l.r.t.Fatalf("drover %s: exit %d\n%s", line, x.code, x.all())
	}
	return x.out
}

// expect runs a command, and checks its exit code and parts of its standard error.
func (l *laptop) expect(line string, code int, parts ...string) cmdResult {
	l.r.t.Helper()
	x := l.run(line)
	for _, part := range append(parts, "") {
		if x.code != code || !strings.Contains(x.err, part) {
			l.r.t.Errorf("drover %s: exit %d, want %d with %q\n%s", line, x.code, code, part, x.all())
			break
		}
	}
	return x
}

// within runs a command, and fails the test unless it succeeds within limit.
func (l *laptop) within(limit time.Duration, line string) {
	l.r.t.Helper()
	start := time.Now()
	l.must(line)
	if time.Since(start) > limit {
		l.r.t.Errorf("drover %s took %s, want at most %s", line, time.Since(start), limit)
	}
}

func (l *laptop) file(name, text string) string {
	path := filepath.Join(l.env["XDG_CONFIG_HOME"], name)
	if err := cli.WritePrivateFile(path, []byte(text)); err != nil {
		l.r.t.Fatal(err)
	}
	return path
}

func (l *laptop) contextFile() string {
	return filepath.Join(l.env["XDG_CONFIG_HOME"], "drover/contexts/prod.json")
}

func (l *laptop) context() (c cli.SavedContext) {
	data, err := os.ReadFile(l.contextFile())
	if err == nil {
		err = json.Unmarshal(data, &c)
	}
	if err != nil {
		l.r.t.Fatal(err)
	}
	return c
}

// releasedLaptop returns a laptop with a context in the format of the released versions.
func (r *remote) releasedLaptop() *laptop {
	l := r.laptop()
	l.file("drover/current-context", "prod\n")
	l.file("drover/contexts/prod.json", fmt.Sprintf(
		`{"address": "https://10.0.0.1:4646", "token": %q, "authority": %q}`,
		r.admin.env["DROVER_TOKEN"], r.admin.env["DROVER_CACERT"]))
	return l
}

// faults returns the ways in which a server can fail, by name. The caller must call heal before it closes the cluster.
func faults() map[string]func(r *remote, n *agenttest.Node) (heal func()) {
	return map[string]func(*remote, *agenttest.Node) func(){
		"stopped":     func(_ *remote, n *agenttest.Node) func() { n.Stop(); return func() {} },
		"powered off": func(_ *remote, n *agenttest.Node) func() { n.Die(); return func() {} },
		"hung": func(r *remote, n *agenttest.Node) func() {
			r.Net.Freeze(n.Host)
			return func() { r.Net.Thaw(n.Host) }
		},
		"partitioned": func(r *remote, n *agenttest.Node) func() {
			r.Split([]*agenttest.Node{n}, r.Others(n))
			return r.Net.Heal
		},
	}
}

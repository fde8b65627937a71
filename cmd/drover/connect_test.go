package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/agent/agenttest"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

func TestPipeline(t *testing.T) {
	withRemote(t, func(t *testing.T, r *remote) {
		created := r.admin.must("acl token create --name ci --policy deployer")
		lines := strings.Split(strings.TrimSpace(created), "\n")
		token, ok := strings.CutPrefix(lines[len(lines)-1], "  export DROVER_TOKEN=")
		if !ok || strings.Count(created, "export ") != 1 || !strings.HasSuffix(lines[1], "= "+token) ||
			!strings.Contains(created, "DROVER_ADDR="+r.admin.env["DROVER_ADDR"]+"\n") ||
			!strings.Contains(created, r.admin.env["DROVER_CACERT"]) {
			t.Fatal(created)
		}
		ci := r.laptop("NOMAD_ADDR", "https://10.0.0.1:4646", "NOMAD_TOKEN", token)
		x := ci.expect("job status", 1, "unknown authority", "operator ca cert", "--ca-cert")
		if strings.Contains(strings.ToLower(x.err), "start an agent") {
			t.Error(x.err)
		}
		ci.must("job status --ca-cert " + r.caFile)
		ci.must("job status --ca-path " + filepath.Dir(r.caFile))
		ci.must("job status --address 10.0.0.1:4646 --ca-cert " + r.caFile)
		ci.expect("job status --ca-cert /no/such.pem", 1, "--ca-cert: cannot read /no/such.pem: no such file")

		other, err := trust.NewAuthority()
		if err != nil {
			t.Fatal(err)
		}
		ci.env["NOMAD_CACERT"] = r.caFile
		ci.must("job status")
		ci.env["DROVER_CACERT"] = ci.file("other.der", string(other.Certificate))
		ci.expect("job status", 1, "in DROVER_CACERT belongs to another cluster")
		ci.must("job status --ca-cert " + r.caFile)
		delete(ci.env, "DROVER_CACERT")

		ci.must("job status --address https://lb:4646")
		ci.expect("job status --address https://lb-worker:4646", 1, "not lb-worker", "--tls-server-name")
		ci.must("job status --address https://lb-worker:4646 --tls-server-name n4")
		ci.env["NOMAD_TLS_SERVER_NAME"] = "wrong"
		ci.expect("job status", 1, "not wrong", trust.ServerName)
		r.login("lb", "").must("job status")

		// A context's token and CA are used only for its own servers.
		l := r.releasedLaptop()
		l.must("job status")
		l.must("job status --address https://10.0.0.3:4646")
		l.expect("job status --address https://10.0.0.4:4646", 1, "unknown authority")
		l.expect("job status --address https://10.0.0.4:4646 --ca-cert "+r.caFile, 1, "has no token")
	})
}

func TestFailover(t *testing.T) {
	for name, fault := range faults() {
		t.Run(name, func(t *testing.T) {
			withRemote(t, func(t *testing.T, r *remote) {
				l := r.login("10.0.0.1", "")
				released := r.releasedLaptop()
				readOnly := r.login("10.0.0.1", "")
				released.must("node status")
				if err := os.Chmod(readOnly.contextFile(), 0o400); err != nil {
					t.Fatal(err)
				}
				defer fault(r, r.Nodes[0])()
				l.within(12*time.Second, "node status") // includes an election
				time.Sleep(5 * time.Second)
				for _, other := range []*laptop{released, readOnly, r.admin} {
					other.within(time.Second, "acl token create --policy viewer")
				}
				released.within(100*time.Millisecond, "node status")
				if last := released.context().LastServer; last == "" || strings.Contains(last, "10.0.0.1") {
					t.Errorf("the context's last server is %q", last)
				}
				if last := readOnly.context().LastServer; last != "https://10.0.0.1:4646" {
					t.Errorf("a read-only context was changed to %q", last)
				}
				if x := l.run("node eligibility --self --disable"); x.code == 0 {
					t.Errorf("--self failed over to another server: %s", x.out)
				}
			})
		})
	}
}

// TestLongCommandsFailOver checks that commands that follow a job on the worker continue when their server fails.
func TestLongCommandsFailOver(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds")
	for name, fault := range faults() {
		t.Run(name, func(t *testing.T) {
			withRemote(t, func(t *testing.T, r *remote) {
				l := r.login("10.0.0.1", "")
				file := l.file("sum.hcl",
					strings.Replace(jobSpec("sum", "batch", 1, "run_for = \"90s\"\nstdout = \"one\""),
						"  group ", "constraint {\nattribute = \"${node.unique.name}\"\nvalue = \"n4\"\n}\ngroup ", 1))
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
				defer cancel()
				l.must("job run --detach " + file)
				l.must("job wait sum")
				_, wait := l.start(ctx, "job wait --for complete sum")
				allocOut, allocLogs := l.start(ctx, "alloc logs -f sum")
				jobOut, jobLogs := l.start(ctx, "job logs -f sum")
				time.Sleep(5 * time.Second)
				defer fault(r, r.Nodes[0])()
				appendToLog(t, r.Nodes[3], "two\n")
				r.Eventually(20*time.Second, func() error {
					if !strings.Contains(allocOut.String(), "two") || !strings.Contains(jobOut.String(), "two") {
						return fmt.Errorf("alloc logs: %q, job logs: %q", allocOut, jobOut)
					}
					return nil
				})
				if x := wait(); x.code != 0 {
					t.Errorf("job wait: exit %d\n%s", x.code, x.all())
				}
				if x := allocLogs(); x.code != 0 || x.out != "one\ntwo\n" {
					t.Errorf("alloc logs: exit %d\n%s", x.code, x.all())
				}
				if x := jobLogs(); x.code != 0 || strings.Count(x.out, "\n") != 2 || ctx.Err() != nil {
					t.Errorf("job logs: exit %d, %v\n%s", x.code, ctx.Err(), x.all())
				}
			})
		})
	}
}

func appendToLog(t *testing.T, n *agenttest.Node, text string) {
	var path string
	err := filepath.WalkDir(n.Dir, func(p string, _ os.DirEntry, err error) error {
		if filepath.Base(p) == "t.stdout" {
			path = p
		}
		return err
	})
	f, otherErr := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
	if err = errors.Join(err, otherErr); err == nil {
		_, err = f.WriteString(text)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestContextFollowsReplacedServers(t *testing.T) {
	withRemote(t, func(t *testing.T, r *remote) {
		l := r.login("10.0.0.1", "")
		first := r.Nodes[0].ID()
		r.Nodes[0].Die()
		time.Sleep(time.Minute)
		root := r.Nodes[1].Root()
		if _, err := root.RemoveNode(t.Context(), first, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		i, err := root.Invite(t.Context(), &api.InvitationRequest{Role: state.RoleServer})
		if err != nil {
			t.Fatal(err)
		}
		r.join, r.via = i.Token, "10.0.0.2"
		r.Add(true).Start()
		time.Sleep(time.Minute)
		l.must("node status")
		want := []string{"https://10.0.0.2:4646", "https://10.0.0.3:4646", "https://10.0.0.5:4646"}
		if got := l.context().Servers; !slices.Equal(got, want) {
			t.Errorf("the context has the servers %q", got)
		}

		// Without a quorum, a read still gets the last known state, after one wait for a leader.
		r.Nodes[1].Die()
		r.Nodes[2].Die()
		time.Sleep(10 * time.Second)
		start := time.Now()
		l.expect("node status", 0, "has no leader", "10.0.0.5")
		if time.Since(start) > 12*time.Second {
			t.Errorf("a stale read took %s", time.Since(start))
		}
		r.Nodes[4].Die()
		l.expect("node status", 1, `none of the 4 servers of context "prod"`, "https://10.0.0.5:4646: ")
	})
}

func TestRotationKeepsContexts(t *testing.T) {
	withRemote(t, func(t *testing.T, r *remote) {
		operator := r.login("10.0.0.1", "")
		idle := r.releasedLaptop()
		for range 2 {
			if out := operator.must("operator ca rotate"); !strings.Contains(out, `Context "prod" now trusts only`) {
				t.Error(out)
			}
		}
		current := operator.must("operator ca cert")
		idle.must("node status")
		certs, _ := cli.ParseCertificates([]byte(current))
		if len(certs) != 1 || current == r.admin.env["DROVER_CACERT"] ||
			idle.context().Authority != current || operator.context().Authority != current {
			t.Errorf("the CA is\n%s\nand an idle context has\n%s", current, idle.context().Authority)
		}
		r.admin.expect("node status", 0, "has rotated the CA in DROVER_CACERT")

		operator.expect("operator ca rotate --distrust --yes", 0, "contexts on other machines")
		operator.must("node status")
		r.admin.expect("node status", 1, "--distrust", "operator ca cert")
		idle.expect("node status", 1, "drover context set prod --ca-cert")
		idle.must("context set prod --ca-cert " + idle.file("new.pem", operator.must("operator ca cert")))
		idle.must("node status")
	})
}

func TestLoginTokensExpire(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds")
	withRemote(t, func(t *testing.T, r *remote) {
		if out := r.login("10.0.0.1", "").must("acl token self"); !strings.Contains(out, "for 30 days at a time") {
			t.Error(out)
		}
		active := r.login("10.0.0.1", "--token-ttl 2m")
		idle := r.login("10.0.0.1", "--token-ttl 2m")
		fixed := r.login("10.0.0.1", "--token-ttl 2m --no-renew")
		forever := r.login("10.0.0.1", "--token-ttl 0")
		ci := r.laptop("DROVER_ADDR", "https://10.0.0.2:4646", "DROVER_CACERT", r.caFile, "DROVER_TOKEN",
			strings.TrimSpace(r.admin.must("acl token create --type management --ttl 2m -t {{.SecretID}}")))
		time.Sleep(110 * time.Second)
		active.must("job status")
		for _, l := range []*laptop{fixed, ci} {
			l.expect("job status", 0, "your token expires at")
			l.expect("acl token renew", 1, "fixed expiry")
		}
		forever.expect("acl token renew", 1, "does not expire")
		time.Sleep(110 * time.Second)
		if out := active.must("acl token renew"); !strings.HasPrefix(out, "Renewed token") {
			t.Error(out)
		}
		active.must("acl token renew --json")
		idle.expect("job status", 1, "expired at", "drover invite --user alice --policy management")
		idle.expect("acl token renew", 1, "expired at")
		ci.expect("job status", 1, "expired at", "drover acl token create")
		forever.must("job status")
		r.admin.expect("acl token delete alice", 1, `"alice" is ambiguous: it matches 3 tokens`)
	})
}

// TestConcurrentContextUpdates checks that automatic updates of a context never undo a change by the user or recreate a
// deleted context.
func TestConcurrentContextUpdates(t *testing.T) {
	dir := t.TempDir()
	command := func() *cli.App {
		a := cli.NewApp(nil, &lockedBuffer{}, &lockedBuffer{})
		a.Getenv = func(name string) string { return map[string]string{"XDG_CONFIG_HOME": dir}[name] }
		return a
	}
	run := func(line string) {
		if code := execute(t.Context(), command(), strings.Fields(line)); code != 0 {
			t.Errorf("%s: exit %d", line, code)
		}
	}
	learn := func(addr string) error {
		return command().UpdateContext("prod", func(c *cli.SavedContext) {
			c.Servers = append(slices.Clone(c.Servers), addr)
		})
	}
	run("context set prod --address https://10.0.0.1:4646 --token old")
	var wg sync.WaitGroup
	errs := make([]error, 8)
	for i := range errs {
		wg.Go(func() { errs[i] = learn(fmt.Sprint(i)) })
	}
	run("context set prod --token new")
	wg.Wait()
	if c, err := command().ReadContext("prod"); errors.Join(append(errs, err)...) != nil || c.Token != "new" ||
		len(c.Servers) != len(errs) {
		t.Errorf("%+v, %v, %v", c, err, errs)
	}
	run("context delete prod")
	if names, _ := command().ContextNames(); learn("x") == nil || len(names) > 0 {
		t.Errorf("a deleted context was recreated: %q", names)
	}
}

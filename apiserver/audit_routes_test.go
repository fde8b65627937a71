package apiserver

import (
	"encoding/json"
	"errors"
	"maps"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/oidctest"
	"github.com/drover-io/drover/state"
)

// auditedObjects returns the object in the audit entry that the fixture of each write route must leave. ID stands for
// a UUID, AGENT for the agent that is called, and * for any text. A new route needs a line here, or in unauditedRoutes.
func auditedObjects() map[string]string {
	return map[string]string{
		"deployment.fail":    "fail the roll-out of version 1 of job default/rolled",
		"deployment.health":  "health the roll-out of version 1 of job default/rolled",
		"deployment.pause":   "pause the roll-out of version 1 of job default/rolled",
		"deployment.promote": "promote the roll-out of version 1 of job default/rolled",
		"job.apply":          "stack default/shop; job default/new",
		"job.dispatch":       "job default/convert",
		"job.env.set":        "job default/web; variable default/nomad/jobs/web/env-file/*",
		"job.exec.start":     "job default/copied-*/exec-*",
		"job.exec.stop":      "job default/copied-*/exec-1 (purge)",
		"job.periodic.force": "job default/backup",
		"job.pull":           "job default/web",
		"job.register":       "job default/other",
		"job.restart":        "job default/web",
		"rebalance.start":    "job default/* (rebalance)",
		"restart.cancel":     "restart paused of job default/web (cancel)",
		"restart.resume":     "restart paused of job default/web (resume)",
		"job.revert":         "job default/web",
		"job.revert.data":    "job default/notes (with data)",
		"stack.revert.data":  "stack default/notes to version 0 (with data)",
		"job.scale":          "job default/web (scale)",
		"job.setting":        "job default/web",
		"job.start":          "job default/web",
		"job.stop":           "job default/web",
		"job.tag":            `tag "stable" of job default/web`,
		"job.untag":          `removal of tag "old" of job default/web`,
		"job.update":         "job default/web",
		"stack.delete":       "stack default/shop",
		"stack.revert":       "stack default/shop to version 0",

		"stack.follow": `stack default/site from "https://git.example/acme/infra.git", branch "main", ` +
			"with policy developer",
		"stack.pause":          "stack default/site",
		"stack.resume":         "stack default/site (resume)",
		"stack.sync":           "stack default/site",
		"stack.unfollow":       "stack default/site",
		"stack.webhook.secret": "stack default/site",

		"alloc.exec":         `alloc ID of job default/web, task "server"`,
		"alloc.fs.unpack":    `alloc ID of job default/web, task "server", path "/"`,
		"alloc.port-forward": `alloc ID of job default/web, task "server", port "http"`,
		"alloc.restart":      `alloc ID of job default/web, task "server"`,
		"alloc.signal":       `alloc ID of job default/web, task "server", signal "SIGHUP"`,
		"alloc.stop":         "alloc ID of job default/web",

		"image.import":      "image docker.io/library/app:1@sha256:*",
		"image.remove":      "image docker.io/library/app:1",
		"registry.login":    "registry login default/ghcr.io",
		"registry.logout":   "registry login default/ghcr.io",
		"variable.compare":  "variable default/app/db",
		"variable.delete":   "variable default/app/db",
		"variable.env-file": "variable default/nomad/jobs/app/db*",
		"variable.patch":    "variable default/app/db",
		"variable.put":      "variable default/app/db",
		"variable.revert":   "variable default/app/db",

		"csi.snapshot.create":    "volume default/disk snapshot snap-1",
		"csi.snapshot.delete":    "snapshot default/snap-1",
		"csi.volume.create":      "volume default/fresh",
		"csi.volume.delete":      "volume default/disk",
		"csi.volume.deregister":  "volume default/disk",
		"csi.volume.detach":      "volume default/disk",
		"csi.volume.register":    "volume default/fresh",
		"volume.adopt":           "volume default/found",
		"volume.allow-empty":     "volume default/found",
		"volume.assign":          "volume default/pg to namespace heir",
		"volume.convert":         "volume default/dir",
		"volume.create":          "volume default/new",
		"volume.delete":          "volume default/pg",
		"volume.failover":        "volume default/failing",
		"volume.import":          "volume default/pooled",
		"volume.move":            "volume default/pg",
		"volume.restore.cancel":  "volume default/restoring",
		"volume.restore":         "volume default/pooled snapshot monday",
		"volume.share":           "volume default/pg with heir",
		"volume.snapshot.create": "volume default/pooled snapshot new",
		"volume.snapshot.delete": "volume default/pooled snapshot monday",
		"volume.update":          "volume default/pooled",

		"backup.cancel":         "backups",
		"backup.compare":        "backups",
		"backup.configure":      "backups at /mnt",
		"backup.create":         "backups",
		"backup.disable":        "backups",
		"backup.lost-nodes":     "the lost nodes",
		"backup.restore":        "volume default/saved",
		"backup.restore.cancel": "volume default/saved",
		"backup.resume":         "backups",
		"backup.verify":         "backups",

		"certificate.renew":         "certificate shop.test",
		"ingress.config.delete":     "Traefik configuration a.yml",
		"ingress.config.put":        "Traefik configuration a.yml",
		"ingress.entrypoint.delete": "entry point vpn",
		"ingress.entrypoint.set":    "entry point lan",
		"ingress.prefix.delete":     "tag prefix vpn",
		"ingress.prefix.set":        "tag prefix lb",
		"ingress.take-ports":        "node AGENT*",

		"agent.force-leave":     `the cluster, node "gone"`,
		"agent.join":            `the cluster, address "10.0.0.9"`,
		"agent.leave":           "node AGENT*",
		"client.metadata.apply": "node AGENT*",
		"node-pool.delete":      "node pool gpu",
		"node-pool.put":         "node pool edge",
		"node.drain":            "node n1 (name-n1)",
		"node.eligibility":      "node n1 (name-n1) (ineligible)",
		"node.lost":             "node n1 (name-n1)",
		"node.relay":            "node n1 (name-n1)",
		"node.remove":           "node n1 (name-n1)",

		"acl.policy.delete":  "policy readers",
		"acl.policy.put":     "policy readers",
		"acl.role.delete":    "role staff",
		"acl.role.put":       "role staff",
		"acl.token.create":   `token ID (client) of "alice" with policies viewer`,
		"acl.token.exchange": `token ID (session) of "ann"`,
		"acl.token.link":     `token ID (one-time) of "ann"`,
		"acl.token.renew":    `token a1 (management) of "ann"`,
		"acl.token.revoke":   "token t1 (client) with policies readers",
		"acl.token.update":   "token t1 (client) with policies viewer",
		"acl.user.revoke":    `user "carol"`,
		"invitation.create":  "invitation 5f3a81c2 for any node",
		"invitation.revoke":  "invitation 5f3a81c2 for any node",
		"login":              "invitation u for alice with policies developer",
		"ui.logout":          `token ID (session) of "ann"`,

		"sso.allow":         "issuer ci (*project_id*7*) viewer",
		"sso.deny":          "issuer ci (*project_id*7*) viewer",
		"sso.finish":        `issuer company, subject "u1"`,
		"sso.issuer.delete": "issuer ci",
		"sso.issuer.put":    "issuer company",
		"sso.pipeline":      `issuer ci, subject "u1"`,

		"alert.configure":  "the alert settings",
		"alert.test":       "the alert settings",
		"namespace.delete": "namespace shop",
		"namespace.put":    "namespace shop",
		"quota.delete":     "quota team",
		"quota.put":        "quota team",
		"region.pair":      "region us",
		"region.rename":    "region global",
		"region.unpair":    "region us",
		"system.gc":        "the cluster",
		"upgrade.finalize": "the finalization of the upgrade",
		"upgrade.rollback": "the rollback of the upgrade",
		"upgrade.start":    `the upgrade from ""`,
		"upgrade.upload":   "file sha256:*",

		"operator.certificate.add":          "certificate drover.test",
		"operator.certificate.remove":       "certificate drover.test",
		"operator.evictions.allow":          "evictions",
		"operator.keyring.rotate":           "the data key",
		"operator.keys.rotate":              "the cluster's keys",
		"operator.logs.set":                 "the log settings",
		"operator.network.set":              "network configuration",
		"operator.raft.remove-peer":         "node s3",
		"operator.raft.transfer-leadership": "node s1",
		"operator.raft.wanted-servers":      "wanted servers",
		"operator.recover":                  "the cluster",
		"operator.recovery-code.rotate":     "the recovery code",
		"operator.scheduler.set":            "scheduler configuration",
		"operator.secure":                   "the cluster",
		"operator.snapshot.restore":         "the cluster",
	}
}

// unauditedRoutes returns why a route that is not a GET changes nothing and leaves no entry. The routes between agents
// are exempt too: no user can call them.
func unauditedRoutes() map[string]string {
	const dryRun, converts, query = "a dry run", "converts its input", "a query with a body"
	return map[string]string{
		"job.plan":        dryRun,
		"job.apply.plan":  dryRun,
		"job.apply.check": dryRun,
		"upgrade.plan":    dryRun,
		"job.parse":       converts,
		"job.convert":     converts,
		"job.generate":    converts,
		"job.pin":         converts,
		"image.layers":    "asks which layers an import can omit; image.import uploads them",
		"image.resolve":   query,
		"room":            query,
		"search.prefix":   query,
		"search.fuzzy":    query,
		"sso.begin":       "the browser keeps the pending login",
		"stack.webhook":   "only brings a poll forward",
	}
}

// auditCall sends a request to the agent at.
type auditCall func(t *testing.T, m *audited, at string) error

// auditCalls returns how to call the routes whose fixture has no request that the token "ann" can send.
func auditCalls() map[string]auditCall {
	session := func(m *audited, at string) (*api.NewACLToken, error) {
		m.h.must(state.CreateLoginLink{AccessorID: "link", SecretHash: HashSecret("link"), Time: time.Now().UnixNano(),
			Owner: state.TokenOwner{AccessorID: "a1", SecretHash: HashSecret("ann")}})
		return m.h.as(at, "").ExchangeACLToken(m.h.t.Context(), "link")
	}
	return map[string]auditCall{
		"stack.webhook": func(_ *testing.T, m *audited, at string) error {
			m.h.follow()
			m.entries()
			m.h.raw(at+":4646", http.MethodPost, siteWebhook, signed(m.h.sourceSecrets().WebhookSecret, nil), nil)
			return nil
		},
		"alloc.exec": func(t *testing.T, m *audited, at string) error {
			req := api.ExecRequest{AllocID: m.alloc, Command: []string{"whoami"}}
			_, err := m.h.as(at, "ann").Exec(t.Context(), req, api.ExecIO{Stdout: new(strings.Builder)})
			return err
		},
		"alloc.port-forward": func(t *testing.T, m *audited, at string) error {
			local, remote := net.Pipe()
			time.AfterFunc(time.Second, func() { _ = local.Close() })
			_ = m.h.as(at, "ann").ForwardPort(t.Context(), m.alloc, "http", remote) // nothing reads the greeting
			return nil
		},
		"operator.recover": func(t *testing.T, m *audited, at string) error {
			_, data := m.h.raw(at+":4646", http.MethodGet, "/v1/operator/recover", annHeader(), nil)
			var req api.RecoverRequest
			err := json.Unmarshal(data, &req)
			body, _ := json.Marshal(req)
			m.h.raw(at+":4646", http.MethodPut, "/v1/operator/recover", annHeader(), body)
			return err
		},
		"acl.token.renew": func(_ *testing.T, m *audited, at string) error {
			m.h.advance(30 * time.Minute) // a fresh token stays as it is
			m.h.raw(at+":4646", http.MethodPut, "/v1/acl/token/self/renew", annHeader(), nil)
			return nil
		},
		"acl.token.exchange": func(_ *testing.T, m *audited, at string) error {
			_, err := session(m, at)
			return err
		},
		"ui.logout": func(_ *testing.T, m *audited, at string) error {
			s, err := session(m, at)
			if err == nil {
				m.entries() // those of the login
				header := http.Header{api.TokenHeader: {s.SecretID}}
				m.h.raw(at+":4646", http.MethodDelete, "/v1/ui/session", header, nil)
			}
			return err
		},
	}
}

// ssoAuditCalls is the part of auditCalls that needs a provider, at which alice and her pipeline have a rule.
func ssoAuditCalls(p *oidctest.Provider) map[string]auditCall {
	put := func(t *testing.T, m *audited, at string) error {
		_, err := m.h.as(at, "ann").PutSSOIssuer(t.Context(), "company", &api.SSOIssuerRequest{
			ClientSecret: oidctest.ClientSecret,
			SSOSettings: state.SSOSettings{URL: p.URL, CACert: p.CACert, ClientID: oidctest.ClientID,
				RedirectURL: "https://drover.test" + api.SSOCallbackPath},
		})
		return err
	}
	begin := func(t *testing.T, m *audited, at string) (*api.SSOBeginResponse, error) {
		err := put(t, m, at)
		_, allowErr := m.h.as(at, "ann").AllowSSO(t.Context(), "company",
			state.SSORule{Group: "dev", Policies: []string{"viewer"}}, api.WriteOptions{})
		m.entries()
		begun, beginErr := m.h.as(at, "").BeginSSO(t.Context(), &api.SSOBeginRequest{Issuer: "company"})
		return begun, errors.Join(err, allowErr, beginErr)
	}

	return map[string]auditCall{
		"sso.issuer.put": put,
		"sso.begin": func(t *testing.T, m *audited, at string) error {
			_, err := begin(t, m, at)
			return err
		},
		"sso.finish": func(t *testing.T, m *audited, at string) error {
			begun, err := begin(t, m, at)
			if err != nil {
				return err
			}
			back := &api.SSOFinishRequest{Sealed: begun.Sealed}
			back.State, back.Code = p.Authorize(begun.URL,
				oidctest.Person{Claims: oidctest.Claims{"email": "alice", "email_verified": true, "groups": "dev"}})
			_, err = m.h.as(at, "").FinishSSO(t.Context(), back)
			return err
		},
		"sso.pipeline": func(t *testing.T, m *audited, at string) error {
			admin := m.h.as(at, "ann")
			issuer, err := admin.PutSSOIssuer(t.Context(), "ci", &api.SSOIssuerRequest{
				SSOSettings: state.SSOSettings{Kind: state.SSOGitHub, URL: p.URL, CACert: p.CACert}})
			if err != nil {
				return err
			}
			rule := state.SSORule{Claims: map[string]string{"repository_id": "7"}, Policies: []string{"viewer"}}
			_, err = admin.AllowSSO(t.Context(), "ci", rule, api.WriteOptions{})
			claims := oidctest.Claims{"repository": "alice", "repository_id": "7", "event_name": "push"}
			_, loginErr := m.h.as(at, "").LoginPipeline(t.Context(), p.Sign(p.Token(issuer.Audience, claims)))
			return errors.Join(err, loginErr)
		},
	}
}

func annHeader() http.Header { return http.Header{api.TokenHeader: {"ann"}} }

// audited is a secure cluster in which the secret "ann" has all permissions.
type audited struct {
	*matrix
	logs []*auditFake // of the commands, and of each server
}

func runAudited(t *testing.T, f func(t *testing.T, m *audited)) {
	t.Helper()
	runClusterWith(t, true, func(t *testing.T, h *testCluster) {
		m, deeds := newMatrix(h), &auditFake{}
		h.token("management") // for fixtures
		h.must(state.PutACLToken{Time: time.Now().UnixNano(), Token: &state.ACLToken{AccessorID: "a1", Name: "ann",
			SecretHash: HashSecret("ann"), Type: state.TokenManagement, TTL: time.Hour, Period: time.Hour}})
		h.agents["s1"].store.Witness(func(all []state.Deed) {
			for _, d := range all {
				deeds.Note(api.AuditLine{Actor: d.Actor, Action: d.Kind, Object: d.Object})
			}
		})

		logs := []*auditFake{deeds}
		for _, id := range []string{"s1", "s2", "s3"} {
			logs = append(logs, h.agents[id].server.b.Audit.(*auditFake))
		}
		f(t, &audited{m, logs})
	})
}

// entries returns the audit entries since its last call.
func (m *audited) entries() (lines []api.AuditLine) {
	m.h.advance(0)
	for _, log := range m.logs {
		log.mu.Lock()
		lines, log.lines = append(lines, log.lines...), nil
		log.mu.Unlock()
	}

	uuid := regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
	for i := range lines {
		lines[i].Object = uuid.ReplaceAllString(lines[i].Object, "ID")
	}
	return lines
}

// TestWritesAreAudited calls every write route of the route table, and checks the person, the namespace and the name
// in its audit entry.
func TestWritesAreAudited(t *testing.T) {
	all, objects, exempt := fixtures(), auditedObjects(), unauditedRoutes()
	calls := auditCalls()
	maps.Copy(calls, ssoAuditCalls(oidctest.New(t)))
	for _, r := range api.Routes() {
		isRead := r.Method == http.MethodGet && !r.Upgrade
		if isRead || r.Capability.OfAgents() {
			continue
		}

		entryPoints := []string{"c1"} // a worker
		if r.Where != api.AtLeader {
			entryPoints = append(entryPoints, "s2")
		}
		want, isExempt := objects[r.Name], exempt[r.Name] != ""
		delete(objects, r.Name)
		delete(exempt, r.Name)
		for _, at := range entryPoints {
			t.Run(r.Name+"/"+at, func(t *testing.T) {
				runAudited(t, func(t *testing.T, m *audited) {
					m.callAsAnn(t, &r, all[r.Name], calls[r.Name], at)
					lines := m.entries()
					if !isExempt {
						checkEntries(t, &r, lines, strings.ReplaceAll(want, "AGENT", at))
					} else if len(lines) > 0 {
						t.Errorf("the route is exempt, but left the entries %+v", lines)
					}
				})
			})
		}
	}
	if len(objects)+len(exempt) > 0 {
		t.Errorf("these are not write routes: %v %v", objects, exempt)
	}
}

func (m *audited) callAsAnn(t *testing.T, r *api.Route, fx fixture, call auditCall, at string) {
	t.Helper()
	if call != nil {
		if err := call(t, m, at); err != nil {
			t.Fatal(err)
		}
		return
	}

	path, body, header := m.request(r, fx)
	m.entries() // those of the fixture
	header.Set(api.TokenHeader, "ann")
	if res, data := m.h.raw(at+":4646", r.Method, path, header, body); res.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s; give the route a fixture, or add it to auditCalls", res.Status, data)
	}
}

func checkEntries(t *testing.T, r *api.Route, lines []api.AuditLine, want string) {
	t.Helper()
	// A host name belongs to the whole cluster.
	if r.Capability.InNamespaces() && r.Name != "certificate.renew" && !strings.Contains(want, "default/") {
		t.Errorf("the object %q has no namespace", want)
	}

	person := "ann (a1)"
	if slices.Contains([]string{"login", "sso.finish", "sso.pipeline"}, r.Name) {
		person = "alice ("
	}
	pattern := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(want), `\*`, ".*") + "$")
	matches := func(line api.AuditLine) bool {
		return strings.HasPrefix(line.Actor, person) && pattern.MatchString(line.Object) && line.Error == ""
	}
	if want == "" || !slices.ContainsFunc(lines, matches) {
		t.Errorf("no entry of %s has the object %q from auditedObjects", person, want)
		for _, line := range lines {
			t.Logf("%s by %s: %q: %#q,", line.Action, line.Actor, r.Name, line.Object)
		}
	}

	seen := map[api.AuditLine]bool{}
	for _, line := range lines {
		if seen[line] {
			t.Errorf("recorded twice: %+v", line)
		}
		seen[line] = true
	}
}

// TestWritesOfRootOnWorker checks that a worker reports what it serves without a server, and does not depend on one.
func TestWritesOfRootOnWorker(t *testing.T) {
	runAudited(t, func(t *testing.T, m *audited) {
		root := m.h.asRoot("c1")
		exec := func() {
			req := api.ExecRequest{AllocID: m.alloc, Command: []string{"whoami"}}
			if _, err := root.Exec(t.Context(), req, api.ExecIO{Stdout: new(strings.Builder)}); err != nil {
				t.Fatal(err)
			}
		}

		exec()
		want := []api.AuditLine{
			{Actor: "root@name-c1", Action: "alloc.exec", Object: `alloc ID of job default/web, task "server"`},
		}
		if got := m.entries(); !slices.Equal(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}

		for _, id := range []string{"s1", "s2", "s3"} {
			m.h.agents[id].stop()
		}
		exec()
	})
}

// TestOnlyWritesAreAudited checks the entries of requests that change nothing, and that a write cannot pose as one.
func TestOnlyWritesAreAudited(t *testing.T) {
	runAudited(t, func(t *testing.T, m *audited) {
		signal := "/v1/client/allocation/" + m.alloc + "/signal"
		for _, step := range []struct {
			name, path, body, requestID string
			want                        int
		}{
			{"dry run", "/v1/node/n1/drain", `{"DrainSpec": {}, "DryRun": true}`, "r1", 0},
			{"invalid at the leader", "/v1/job/web/scale", `{`, "r2", 0},
			{"invalid at the node", signal, `{`, "r3", 0},
			{"dry run that the route lacks", signal, `{"Signal": "HUP", "DryRun": true}`, "r5", 0},
			{"command", "/v1/job/web/scale", `{"Count": 2}`, "r4", 1},
			{"retry", "/v1/job/web/scale", `{"Count": 2}`, "r4", 0},
			{"reused request ID", signal, `{"Signal": "HUP"}`, "r4", 1},
		} {
			header := annHeader()
			header.Set(api.HeaderRequestID, step.requestID)
			res, _ := m.h.raw("s2:4646", http.MethodPut, step.path, header, []byte(step.body))
			if step.path == signal && step.want == 0 && res.StatusCode == http.StatusOK {
				t.Errorf("%s: the signal was sent", step.name)
			}
			if got := m.entries(); len(got) != step.want {
				t.Errorf("%s: got %+v, want %d entries", step.name, got, step.want)
			}
		}

		m.h.raw("s2:4646", http.MethodDelete, "/v1/ui/session", nil, nil)
		if got := m.entries(); len(got) > 0 {
			t.Errorf("an anonymous request that changes nothing left %+v", got)
		}
	})
}

// TestAbandonedWriteIsAudited checks that a caller cannot hide a write by not waiting for its response.
func TestAbandonedWriteIsAudited(t *testing.T) {
	runAudited(t, func(t *testing.T, m *audited) {
		conn, err := m.h.net.Dial(t.Context(), "s2:4646")
		if err != nil {
			t.Fatal(err)
		}
		req, _ := http.NewRequest(http.MethodPut, "http://s2/v1/client/allocation/"+m.alloc+"/restart",
			strings.NewReader(`{"TaskName": "slow"}`))
		req.Header = annHeader()
		if err := req.Write(conn); err != nil {
			t.Fatal(err)
		}
		m.h.advance(time.Second)
		_ = conn.Close()
		m.h.advance(2 * time.Minute)

		const want = `alloc ID of job default/web, task "slow" (outcome unknown)`
		if got := m.entries(); len(got) != 1 || got[0].Object != want {
			t.Errorf("got %+v, want %s", got, want)
		}
	})
}

package pinning

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

const image = "ghcr.io/app:main"

func digest(digit string) string { return "sha256:" + strings.Repeat(digit, 64) }

// submission is a request for a job that is stored with digest("0"), and the registry's answer.
type submission struct {
	api.JobPinRequest
	cluster *statetest.Cluster
	task    *state.Task
	answer  api.ImageAnswer
	public  bool // the registry serves digest("2") without credentials
	policy  *state.ACLPolicy
	paused  bool  // the cluster rejects registrations
	sent    []any // passwords
}

func newSubmission(t *testing.T) *submission {
	s := &submission{cluster: statetest.New(t, statetest.Stateless)}
	s.cluster.Job.TaskGroups[0].Tasks[0].Config = map[string]any{"image": image + "@" + digest("0")}
	s.Jobs = []*state.Job{statetest.New(t, statetest.Stateless).Job}
	s.task = &s.Jobs[0].TaskGroups[0].Tasks[0]
	s.task.Config = map[string]any{"image": image}
	return s
}

func (s *submission) pin(t *testing.T) (*api.JobPinResponse, error) {
	r := Resolver{
		Snapshot: s.cluster.Snapshot(),
		Variable: func(_, path string) map[string]string { return map[string]string{"password": "from " + path} },
		Render: func(_ *state.Job, tpl templates.Template, read templates.Read) (templates.Rendered, error) {
			return tpl.Render(t.Context(), read)
		},
		Login: func(_, host string) (taskconfig.Credentials, error) {
			return taskconfig.Credentials{Username: "ci", Password: "for " + host}, nil
		},
		Query: func(_ context.Context, _ *state.Job, _ *state.TaskGroup, q api.ImageQuestion) api.ImageAnswer {
			s.sent = append(s.sent, q.Auth["password"])
			if s.public && q.Auth == nil {
				return api.ImageAnswer{Digest: digest("2")}
			}
			return s.answer
		},
	}
	if s.policy != nil {
		r.Snapshot = s.cluster.After(state.PutACLPolicy{Policy: s.policy})
	}
	if s.paused {
		config := state.SchedulerConfig{SchedulerAlgorithm: "spread", RejectJobRegistration: true}
		r.Snapshot = s.cluster.After(state.SetSchedulerConfig{Config: config})
	}
	return r.Pin(t.Context(), &s.JobPinRequest)
}

func (s *submission) setPassword(password string) {
	s.task.Config["auth"] = []any{map[string]any{"username": "ci", "password": password}}
}

func (s *submission) deploy() { s.Group, s.Task = s.Jobs[0].TaskGroups[0].Name, s.task.Name }

func (s *submission) rename() { s.Jobs[0].ID = "other" }

func (s *submission) deployUnpinned() {
	s.deploy()
	s.cluster.Job.TaskGroups[0].Tasks[0].Config["image"] = image
}

func TestOutcomes(t *testing.T) {
	const failed = ""
	kept := image + "@" + digest("0")
	for name, tt := range map[string]struct {
		change   func(*submission)
		want     string
		warnings int
	}{
		"moved":             {func(s *submission) { s.answer.Digest = digest("1") }, image + "@" + digest("1"), 0},
		"unknown":           {func(s *submission) { s.answer.Code = api.CodeNotFound }, failed, 0},
		"refused":           {func(s *submission) { s.answer.Code = api.CodeForbidden }, failed, 0},
		"off":               {func(s *submission) { s.Pin = api.PinOff }, image, 0},
		"other task":        {func(s *submission) { s.Task = "other" }, image, 0},
		"outage":            {func(*submission) {}, failed, 0},
		"outage, unchanged": {func(s *submission) { s.task.Env = nil }, failed, 0},
		"outage, new tag":   {func(s *submission) { s.task.Config["image"] = image + "2" }, failed, 0},
		"outage, kept":      {func(s *submission) { s.Pin = api.PinKeep }, kept, 0},

		"outage, project": {func(s *submission) { s.Project = s.Jobs[0].ID }, kept, 1},
		"outage, project that pulls": {func(s *submission) {
			s.Project, s.task.Config["force_pull"] = s.Jobs[0].ID, true
		}, failed, 0},

		"outage, first run":           {(*submission).rename, image, 1},
		"outage, first run, required": {func(s *submission) { s.rename(); s.Pin = api.PinRequired }, failed, 0},
		"outage, first run from Git":  {func(s *submission) { s.rename(); s.Pin = api.PinKeep }, failed, 0},
		"outage, unpinned tag beside a digest": {func(s *submission) {
			g := &s.cluster.Job.TaskGroups[0]
			g.Tasks = append(g.Tasks, g.Tasks[0])
			g.Tasks[1].Name, g.Tasks[1].Config = "other", map[string]any{"image": image + "2"}
			s.task.Config["image"] = image + "2"
		}, image + "2", 1},
		"outage, new tag of a job without digests": {func(s *submission) {
			s.cluster.Job.TaskGroups[0].Tasks[0].Config["image"] = image + "2"
		}, image, 1},

		"outage, deploy":                    {(*submission).deploy, failed, 0},
		"outage, deploy of an unpinned tag": {(*submission).deployUnpinned, failed, 0},
		"outage, deploy of a new tag": {func(s *submission) {
			s.deploy()
			s.task.Config["image"] = image + "2"
		}, failed, 0},
		"from a mirror": {func(s *submission) {
			s.answer = api.ImageAnswer{Digest: digest("1"), RegistryError: "503"}
		}, image + "@" + digest("1"), 1},
		"expired login, public image": {func(s *submission) {
			s.answer.Code, s.public = api.CodeForbidden, true
		}, image + "@" + digest("2"), 1},
		"refused without the node's password": {func(s *submission) {
			s.setPassword("${FROM_NODE}")
			s.answer.Code = api.CodeForbidden
		}, failed, 0},
		"new tag that only the node can resolve": {func(s *submission) {
			s.setPassword("${FROM_NODE}")
			s.Pin, s.answer.Code, s.task.Config["image"] = api.PinKeep, api.CodeForbidden, image+"2"
		}, image + "2", 1},
	} {
		s := newSubmission(t)
		s.task.Env = map[string]string{"RELEASE": "2"}
		tt.change(s)

		resp, err := s.pin(t)
		if (err != nil) != (tt.want == failed) {
			t.Errorf("%s: got error %v, want %q", name, err, tt.want)
		} else if got := s.task.Config["image"]; err == nil && (got != tt.want || len(resp.Warnings) != tt.warnings) {
			t.Errorf("%s: got %s with %q, want %s", name, got, resp.Warnings, tt.want)
		}
	}
}

func TestCredentials(t *testing.T) {
	for password, want := range map[string]string{
		"literal":                        "literal",
		"${secret.plain.password}":       "from a/plain",
		`${secret.other["password"]}`:    "from a/other",
		"${secret.plain.missing}":        "for ghcr.io",
		"${secret.denied.password}":      "for ghcr.io",
		"${FROM_ENV}":                    "from a/plain",
		strings.Repeat("${FROM_ENV}", 5): "for ghcr.io",
		"${env.FROM_ENV}":                "from a/plain",
		"$${FROM_ENV}":                   "$${FROM_ENV}",
		"${INDIRECT}":                    "for ghcr.io",
		"${ALL_password}":                "from a/all",
		"${NAMED}":                       "from a/all",
		"${secret.qualified.password}":   "from a/plain",
		"${secret.foreign.password}":     "for ghcr.io",
		"${RENDERED}":                    "from a/plain",
		"${DENIED}":                      "for ghcr.io",
		"${FROM_NODE}":                   "for ghcr.io",
	} {
		s := newSubmission(t)
		s.policy = &state.ACLPolicy{
			Name: "p", JobACL: &state.JobACL{Namespace: "default", JobID: s.Jobs[0].ID},
			Namespaces: []state.NamespaceRule{{Name: "default",
				Variables: []state.VariableRule{{Path: "a/denied", Capabilities: []string{state.AccessDeny}}}}},
		}
		s.task.Env = map[string]string{
			"FROM_ENV": "${secret.plain.password}", "FROM_NODE": "default", "RENDERED": "default",
			"INDIRECT": "${RENDERED}",
		}
		s.setPassword(password)
		s.task.Templates = []state.Template{
			{Envvars: true, EmbeddedTmpl: `RENDERED={{ with nomadVar "a/plain" }}{{ .password }}{{ end }}`},
			{Envvars: true, EmbeddedTmpl: `DENIED={{ with nomadVar "a/denied" }}{{ .password }}{{ end }}`},
			{Envvars: true, EmbeddedTmpl: `FROM_NODE=a{{ env "meta.password" }}`},
			secretBlock("plain", `{{ range $k, $v := nomadVar "a/plain" }}secret.plain.{{ $k }}="{{ $v }}"{{ end }}`),
			secretBlock("other", `{{ droverSecretEnv "a/other" true "other" }}`),
			secretBlock("denied", `{{ droverSecretEnv "a/denied" false "denied" }}`),
			secretBlock("qualified", `{{ droverSecretEnv "a/plain@default" false "qualified" }}`),
			secretBlock("foreign", `{{ droverSecretEnv "a/plain@other" false "foreign" }}`),
			secretBlock("a-b", `{{ droverSecretEnv "a/all" false "a-b" "NAMED" "password" }}`+
				`{{ droverSecretEnvAll "a/all" false "ALL_" }}`),
		}
		s.Jobs = append(s.Jobs, s.Jobs[0]) // shares the query
		s.answer.Digest = digest("1")

		if _, err := s.pin(t); err != nil || len(s.sent) != 1 || s.sent[0] != want {
			t.Errorf("%s: sent %q, %v; want %q", password, s.sent, err, want)
		}
	}
}

func TestNoVariableIsSentWhileRegistrationIsPaused(t *testing.T) {
	s := newSubmission(t)
	s.paused = true
	s.rename()
	s.setPassword("${secret.a.password}")
	s.task.Templates = []state.Template{secretBlock("a", `{{ droverSecretEnv "a" true "a" }}`)}

	out, err := s.pin(t)
	if err != nil || len(s.sent) != 1 || s.sent[0] != "for ghcr.io" {
		t.Fatalf("sent %q, %v; want only the registry's own login", s.sent, err)
	}
	if len(out.Warnings) != 1 || !strings.Contains(out.Warnings[0], "registration is paused") {
		t.Errorf("the warnings do not name the cause: %q", out.Warnings)
	}
}

func secretBlock(label, text string) state.Template {
	return state.Template{DestPath: "secrets/." + label + ".env", EmbeddedTmpl: text, Envvars: true}
}

func TestCredentialsWithoutExpandEnv(t *testing.T) {
	for password, want := range map[string]string{"${A}": "${A}", "${env.A}": "a", "e${U+0301}": "for ghcr.io"} {
		s := newSubmission(t)
		s.answer.Digest = digest("1")
		s.task.ExpandEnv, s.task.Env = new(false), map[string]string{"A": "a"}
		s.setPassword(password)
		if _, err := s.pin(t); err != nil || s.sent[0] != want {
			t.Errorf("%s: sent %q, %v; want %q", password, s.sent, err, want)
		}
	}
}

func onlyOtherPool() statetest.Change {
	pools := &state.NamespaceNodePools{Default: "other", Allowed: []string{"other"}}
	return statetest.Row(&state.Namespace{Name: "default", NodePoolConfiguration: pools})
}

func storedLogin(user string) *state.RegistryLogin {
	return &state.RegistryLogin{Namespace: "default", Host: "ghcr.io", Username: user}
}

func TestForbiddenJobSendsNothing(t *testing.T) {
	s := newSubmission(t)
	onlyOtherPool()(s.cluster)
	if _, err := s.pin(t); !errors.Is(err, state.ErrConflict) || len(s.sent) > 0 {
		t.Errorf("sent %q, %v", s.sent, err)
	}
}

func TestPendingLogin(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*submission)
		used   bool
	}{
		"first":           {func(*submission) {}, true},
		"same user":       {func(s *submission) { s.cluster.Add(storedLogin("ci")) }, true},
		"other user":      {func(s *submission) { s.cluster.Add(storedLogin("bob")) }, false},
		"other registry":  {func(s *submission) { s.Logins[0].Host = "quay.io" }, false},
		"other namespace": {func(s *submission) { s.Logins[0].Namespace = "other" }, false},
	} {
		s := newSubmission(t)
		s.answer.Digest = digest("1")
		login := api.RegistryCredentials{Username: "ci", Password: "pending"}
		s.Logins = []api.PendingLogin{{Namespace: "default", Host: "ghcr.io", RegistryCredentials: login}}
		tt.change(s)
		if _, err := s.pin(t); err != nil || (s.sent[0] == "pending") != tt.used {
			t.Errorf("%s: sent %q, %v", name, s.sent, err)
		}
	}
}

func TestLoginsOn(t *testing.T) {
	ranThere := func(c *statetest.Cluster) { c.AddAlloc(c.AddJob("web"), "b") }
	statetest.Check(t, statetest.Row(storedLogin("ci")), func(c *statetest.Cluster) int {
		return len(LoginsOn(c.Snapshot(), c.Node("b")))
	}, statetest.Cases[int]{
		0: {"forbidden pool": onlyOtherPool()},
		1: {"may be asked": nil, "has pulled": statetest.All(onlyOtherPool(), ranThere)},
	})
}

func TestUsesRegistry(t *testing.T) {
	for name, want := range map[string]bool{
		image: true, "docker://" + image: true, "ghcr.io/app:${meta.tag}": true, "${meta.image}": true,
		"": false, "app": false, "ghcr.io.example.com/app": false, "ghcr.io:5000/app": false, "quay.io/${x}": false,
	} {
		s := newSubmission(t)
		s.task.Config["image"] = name
		if got := UsesRegistry(s.Jobs[0], s.Jobs[0].TaskGroups[0].Name, "ghcr.io"); got != want {
			t.Errorf("%q: got %t, want %t", name, got, want)
		}
	}
}

func TestNodes(t *testing.T) {
	statetest.Check(t, statetest.Stateless, func(c *statetest.Cluster) int {
		return len(Nodes(c.Snapshot(), c.Job, func(n *state.Node) bool { return n.ID == "b" }))
	}, statetest.Cases[int]{
		1: {"ready": statetest.Ready("b")},
		0: {"down": statetest.Down("b")},
	})
}

func TestAdviceFollowsCause(t *testing.T) {
	for c, want := range map[cause.Code]string{
		cause.RateLimited: "registry login", cause.Blocked: "policy", cause.Untrusted: "ca_file", "": "image import",
	} {
		q := &query{queryKey: queryKey{image: image}, answer: api.ImageAnswer{Cause: c}}
		for _, got := range []string{q.warning(""), q.remedy("")} {
			if !strings.Contains(got, want) || (c != "" && strings.Contains(got, "import")) {
				t.Errorf("%s: got %q, want %q", c, got, want)
			}
		}
	}
}

func TestLockedOutLoginLeavesPublicImage(t *testing.T) {
	s := newSubmission(t)
	s.answer.Cause, s.public = cause.RateLimited, true
	_, err := s.pin(t)
	if got := fmt.Sprint(s.task.Config["image"]); err != nil || got != image+"@"+digest("2") {
		t.Errorf("got %s, %v", got, err)
	}
}

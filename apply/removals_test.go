package apply

import (
	"fmt"
	"strings"
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

func env(pairs ...string) edit {
	return func(g *state.TaskGroup) {
		g.Tasks[0].Env = map[string]string{}
		for i := 0; i < len(pairs); i += 2 {
			g.Tasks[0].Env[pairs[i]] = pairs[i+1]
		}
	}
}

// tags takes the tags without "traefik.http.".
func tags(all ...string) edit {
	return func(g *state.TaskGroup) {
		s := state.Service{Name: "web"}
		for _, tag := range all {
			s.Tags = append(s.Tags, "traefik.http."+tag)
		}
		g.Services = []state.Service{s}
	}
}

func template(dest, text string) edit {
	return func(g *state.TaskGroup) {
		g.Tasks[0].Templates = []state.Template{{DestPath: dest, EmbeddedTmpl: text}}
	}
}

func volume(source string, readOnly bool) edit {
	return func(g *state.TaskGroup) {
		g.Volumes = map[string]state.VolumeRequest{"v": {Source: source}}
		g.Tasks[0].VolumeMounts = []state.VolumeMount{{Volume: "v", ReadOnly: readOnly}}
	}
}

func projectWith(change edit) project {
	j := &state.Job{ID: "shop", TaskGroups: []state.TaskGroup{{Name: "web", Tasks: []state.Task{{Name: "web"}}}}}
	change(&j.TaskGroups[0])
	return project{Job: j, release: state.Release{Origin: state.FromCompose}}
}

func TestRemovals(t *testing.T) {
	const (
		password   = "${secret.env.PW}"
		rule, auth = "routers.a.rule=Host(`a`)", "routers.a.middlewares=auth"
		closing    = "routers.a.entrypoints.web.http.middlewares=auth"
	)
	none := func(*state.TaskGroup) {}
	port := func(g *state.TaskGroup) { g.Networks = []state.Network{{ReservedPorts: []state.Port{{Value: 80}}}} }
	command := func(g *state.TaskGroup) { g.Tasks[0].Config = map[string]any{"args": []any{password}} }
	check := func(g *state.TaskGroup) {
		g.Services = []state.Service{{Checks: []state.ServiceCheck{{Args: []string{password}}}}}
	}
	ingress := func(middlewares ...string) edit {
		return func(g *state.TaskGroup) {
			g.Services = []state.Service{{Ingress: &state.Ingress{Middlewares: middlewares}}}
		}
	}

	for name, c := range map[string]struct {
		old, next edit
		want      string // "" if nothing is lost
	}{
		"renamed service": {none, func(g *state.TaskGroup) { g.Tasks[0].Name = "app" }, "the service web"},
		"other group":     {none, rename, ""},

		"renamed volume":   {volume("a", false), volume("b", false), "the volume a"},
		"read-only volume": {volume("a", true), none, ""},
		"now read-only":    {volume("a", false), volume("a", true), ""},

		"public default":    {env("A", password), env("A", "dev"), "the secret PW of web"},
		"empty value":       {env("A", password), env("A", ""), "the secret PW of web"},
		"part of a URL":     {env("A", password+":${secret.env.B}"), env("A", password+":dev"), "the secret B of web"},
		"into an env file":  {env("A", password), env("A", "${secret.env_file.A}"), ""},
		"renamed variable":  {env("A", password), env("B", password), ""},
		"out of a command":  {command, env("A", password), ""},
		"secret of command": {command, none, "the secret PW of web"},
		"secret of check":   {check, none, "the secret PW of web"},
		"secret file":       {template("secrets/key", `{{ (nomadVar "a").value }}`), none, "the secret key of web"},
		"rotated file": {template("secrets/key", `{{ (nomadVar "a").value }}`),
			template("secrets/key", `{{ index (nomadVar "b") "value.base64" }}`), ""},

		"middleware":       {tags(rule, auth), tags(rule), "the guard auth of web"},
		"other spelling":   {tags(rule, auth), tags(rule, auth+"@docker"), ""},
		"renamed router":   {tags(rule, auth), tags("routers.b.rule=Host(`b`)"), "the guard auth of web"},
		"moved guard":      {tags(rule, auth), tags("routers.b.rule=Host(`b`)", "routers.b.middlewares=auth"), ""},
		"removed route":    {tags(rule, auth, "routers.b.rule=Host(`b`)"), tags("routers.b.rule=Host(`b`)"), ""},
		"compression":      {tags(rule, auth, "middlewares.auth.compress=true"), tags(rule), ""},
		"TLS options":      {tags(rule, "routers.a.tls.options=mtls"), tags(rule), "tls.options=mtls of web"},
		"closing tag":      {tags(rule, closing), tags(rule), "the guard entrypoints.web.http.middlewares=auth"},
		"guard taken over": {tags(rule, closing), tags(rule, auth), ""},
		"ingress block":    {ingress("auth"), ingress(), "the guard auth"},

		"last route":    {tags(rule), none, "the last address of web"},
		"last port":     {port, none, "the last address of web"},
		"port to route": {port, ingress(), ""},
	} {
		v, old, next := &Version{}, projectWith(c.old), projectWith(c.next)
		_, err := v.checkRemovals(old, next)
		if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}

		v.Allow.Removals = true
		warnings, err := v.checkRemovals(old, next)
		if err != nil || (len(warnings) > 0) != strings.Contains(c.want, "volume") {
			t.Errorf("%s with --prune: got %q, %v", name, warnings, err)
		}
	}
}

// Below level 8, the origin of a stored job is inferred from its file.
func TestRemovalsProtectOnlyProjects(t *testing.T) {
	for header, isProtected := range map[string]bool{"# Written by `drover apply`.\n": true, "# Mine.\n": false} {
		c := st.New(t)
		c.Level = feature.ReleaseRecords - 1
		c.Add(&state.VersionSubmission{
			Namespace: c.Job.Namespace, JobID: c.Job.ID, Version: c.Job.Version,
			Submission: state.Submission{Source: header, Format: state.FormatHCL},
		})

		v := &Version{Job: &state.Job{Namespace: c.Job.Namespace, ID: c.Job.ID}}
		if _, err := v.CheckRemovals(c.Snapshot()); (err != nil) != isProtected {
			t.Errorf("%q: got %v", header, err)
		}
	}
}

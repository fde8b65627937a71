package main

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func (r *migrationRig) must(_ any, err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func TestMigrateNomadFollowsGrants(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newMigrationRig(t)
		r.nomad.set("/v1/job/mailer default", `{"ID": "mailer", "Namespace": "default", "Type": "batch", "TaskGroups":
		[{"Name": "g", "Tasks": [{"Name": "t", "Driver": "fake", "Templates":
		[{"DestPath": "secrets/a", "EmbeddedTmpl": "{{ nomadVar \"other@shop\" }}"}]}]}]}`)
		if out, _, _ := r.migrate(t.Context(), "mailer"); !strings.Contains(out, "no policy lets it read") {
			t.Errorf("the report lacks the missing grant:\n%s", out)
		}

		r.nomad.set("/v1/acl/policy/mail", `{"Name": "mail", "JobACL": {"Namespace": "default", "JobID": "mailer"},
		"Rules": "namespace shop { capabilities = [\"register-job\"], `+
			`variables { path other { capabilities = [\"read\"] } } }"}`)
		out, _, _ := r.migrate(t.Context(), "mailer")
		if strings.Contains(out, "still need") || !strings.Contains(out, "register-job has no effect") {
			t.Errorf("want no needs, and a note about register-job:\n%s", out)
		}
		r.want(t.Context(), 0, map[string]string{"namespace shop": "imported", "policy mail": "imported",
			"variable other": "imported", "job mailer": "imported"}, "--apply", "--namespace", "default", "mailer")
	})
}

func TestMigrateNomadPredictsMissingPermissions(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newMigrationRig(t)
		ctx := t.Context()
		r.must(r.api.PutACLPolicy(ctx, &state.ACLPolicy{Name: "some", Rules: `node { policy = "read" }
		namespace "*" { policy = "write", variables {
			path "*" { capabilities = ["read"] }
			path "mine" { capabilities = ["read", "write"] } } }`}, api.WriteOptions{}))
		policies := []string{"some", "host-access"}
		token, err := r.api.CreateACLToken(ctx, &api.ACLTokenRequest{Name: "some", Policies: policies})
		r.must(token, err)
		r.env["DROVER_TOKEN"] = token.SecretID
		for _, path := range []string{"mine", "theirs"} {
			r.nomad.set("/v1/var/"+path+" default", `{"Path": "`+path+`", "Items": {"k": "v"}}`)
		}

		for i, flag := range []string{"--apply=false", "--apply"} {
			done := []string{"import", "imported"}[i]
			r.want(ctx, 2, map[string]string{"": "failed", "variable leader": "failed", "variable mine": done,
				"job nightly": done}, flag)
		}
	})
}

func TestMigrateNomadAfterAnEarlierRelease(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newMigrationRig(t)
		ctx, w := t.Context(), api.WriteOptions{}
		r.nomad.set("/v1/acl/role/team", `{"ID": "id-1", "Name": "team", "Policies": [{"Name": "developer"}]}`)
		r.must(r.api.PutACLPolicy(ctx,
			&state.ACLPolicy{Name: "nomad-developer", Rules: `namespace "shop" { policy = "read" }`}, w))
		r.must(r.api.PutACLRole(ctx, &state.ACLRole{Name: "team", Policies: []string{"nomad-developer"}}, w))

		r.want(ctx, 0, map[string]string{"": "imported", "policy developer": "kept", "role team": "updated"}, "--apply")
	})
}

func TestMigrateNomadKeepsTheTimingOfDrains(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newMigrationRig(t)
		source, _ := json.Marshal(state.Submission{Format: "hcl2",
			VariableFlags: map[string]string{"greeting": "hello"},
			Source:        strings.Replace(nomadWebSource, "task ", "update { min_healthy_time = \"1s\" }\ntask ", 1)})
		r.nomad.set("/v1/job/web/submission?0 shop", string(source))
		r.nomad.set("/v1/job/web shop", strings.Replace(nomadWeb(1), `"Tasks"`,
			`"Update": {"MinHealthyTime": 1000000000}, "Migrate": {"MinHealthyTime": 10000000000}, "Tasks"`, 1))

		out, _, _ := r.migrate(t.Context(), "--apply", "web")
		got := time.Duration(r.web().TaskGroups[0].Migrate.MinHealthyTime)
		if got != 10*time.Second || !strings.Contains(out, "timing of drains") {
			t.Errorf("got %v, want 10s and a note:\n%s", got, out)
		}
	})
}

package upgrade

import (
	"maps"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/acl"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/internal/upgrade/notice"
	"github.com/drover-io/drover/state"
)

func TestPlanHasNotices(t *testing.T) {
	const job, tokens, images = "GET /v1/job/web", "GET /v1/acl/tokens", "GET /v1/images"
	digest := "sha256:" + strings.Repeat("a", 64)
	running := func(image string) []any {
		groups := []state.TaskGroup{{Tasks: []state.Task{{Config: map[string]any{"image": image}}}}}
		j := &state.Job{Namespace: "shop", ID: "web", Type: state.JobTypeService, TaskGroups: groups}
		return []any{api.JobView{Job: j}}
	}
	pinned := running("app:1@" + digest)
	holding := func(policies ...string) []any { return []any{[]api.ACLTokenView{{Name: "ann", Policies: policies}}} }

	policies := []api.ACLPolicyView{{ACLPolicy: state.ACLPolicy{Name: "no-images", Image: state.AccessDeny}}}
	for _, p := range acl.BuiltIn() {
		policies = append(policies, api.ACLPolicyView{ACLPolicy: *p})
	}

	for name, tt := range map[string]struct {
		script script
		want   string // "" if nothing may mention the steps
	}{
		"unaffected":     {},
		"pinned tag":     {script{job: pinned}, "Jobs: shop/web."},
		"upgraded":       {script: script{job: pinned, "GET /v1/status/access": {api.AccessInfo{Level: notice.Level}}}},
		"imported image": {script: script{job: pinned, images: {[]api.ImageListItem{{Digest: digest}}}}},
		"imported name": {script: script{job: pinned,
			images: {[]api.ImageListItem{{Names: []string{"docker.io/library/app:1"}}}}}},
		"deleted job":   {script: script{job: {api.ErrNotFound}}},
		"failed read":   {script{job: nil}, "Warning: cannot tell"},
		"failed list":   {script{tokens: nil}, "Warning: cannot tell"},
		"ci":            {script{tokens: holding("ci")}, "Tokens: ann."},
		"one namespace": {script{tokens: holding("developer@shop")}, "Tokens: ann."},
		"role":          {script{tokens: {[]api.ACLTokenView{{Name: "ann", Roles: []string{"bots"}}}}}, "Tokens: ann."},
		"developer":     {script: script{tokens: holding("developer", "ci")}},
		"viewer":        {script: script{tokens: holding("viewer@shop")}},
		"denied":        {script: script{tokens: holding("ci", "no-images")}},
	} {
		simtime.Test(t, func(t *testing.T) {
			s := script{
				"PUT /v1/upgrade/plan": planned(api.UpgradeNow), "GET /v1/overview": {state.Overview{}},
				"GET /v1/status/access": {api.AccessInfo{Level: notice.Level - 1}},
				"GET /v1/jobs":          {[]api.JobListItem{{Namespace: "shop", ID: "web"}}},
				"GET /v1/acl/roles":     {[]state.ACLRole{{Name: "bots", Policies: []string{"ci"}}}},
				"GET /v1/acl/policies":  {policies},

				job: running("app:1"), tokens: holding(), images: {[]api.ImageListItem{}},
			}
			maps.Copy(s, tt.script)

			got := s.execute(t, "--from $FILE --dry-run", "")
			mentionsSteps := strings.Contains(got, notice.Page)
			if !strings.Contains(got, tt.want) || mentionsSteps != (tt.want != "") || !strings.HasSuffix(got, "<nil>") {
				t.Errorf("%s: want %q in:\n%s", name, tt.want, got)
			}
		})
	}
}

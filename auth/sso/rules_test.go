package sso

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/drover-io/drover/internal/testing/oidctest"
	"github.com/drover-io/drover/state"
)

// pairs parses "name=value name=value".
func pairs(text string) map[string]string {
	all := map[string]string{}
	for pair := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(pair, "=")
		all[name] = value
	}
	return all
}

func TestRulesForPeople(t *testing.T) {
	issuer := &state.SSOIssuer{SSOSettings: state.SSOSettings{Kind: state.SSOPeople}, Rules: []state.SSORule{
		{Group: "dev", Policies: []string{"developer", "viewer"}},
		{Email: "kim@example.com", Policies: []string{"management"}},
		{Claims: pairs("email=Bob@example.com"), Policies: []string{"operator"}},
		{Group: "ops", Claims: pairs("hd=example.com"), Policies: []string{"viewer"}},
		{Claims: pairs("realm_access.roles=deploy"), Policies: []string{"deployer"}},
		{Claims: pairs("uid=9007199254740993"), Policies: []string{"monitor"}},
	}}
	kim := changes{"email": "Kim@example.com", "email_verified": true}

	for name, c := range map[string]struct {
		id, info changes
		want     string
	}{
		"nobody":              {},
		"group":               {id: changes{"groups": []string{"a", "dev"}}, want: "developer viewer"},
		"one group as text":   {info: changes{"groups": "dev"}, want: "developer viewer"},
		"similar group":       {id: changes{"groups": []string{"devops", "Dev", "/dev"}}},
		"ID token wins":       {id: changes{"groups": []string{"a"}}, info: changes{"groups": []string{"dev"}}},
		"rules add up":        {id: kim, info: changes{"groups": "dev"}, want: "developer management viewer"},
		"half a rule":         {id: changes{"groups": "ops", "hd": "example.org"}},
		"whole rule":          {id: changes{"groups": "ops", "hd": "example.com"}, want: "viewer"},
		"nested":              {id: changes{"realm_access": changes{"roles": []string{"deploy"}}}, want: "deployer"},
		"large number":        {id: changes{"uid": 9007199254740993}, want: "monitor"},
		"its neighbor":        {id: changes{"uid": 9007199254740992}},
		"email in UserInfo":   {info: kim, want: "management"},
		"verified as text":    {id: oidctest.With(kim, changes{"email_verified": "true"}), want: "management"},
		"verified elsewhere":  {id: changes{"email": "kim@example.com"}, info: kim, want: "management"},
		"as Gitea does":       {id: kim, info: changes{"email": "kim@example.com"}, want: "management"},
		"unverified":          {id: oidctest.With(kim, changes{"email_verified": false})},
		"as Entra ID does":    {id: changes{"email": "kim@example.com", "preferred_username": "kim@example.com"}},
		"UserInfo disagrees":  {id: kim, info: oidctest.With(kim, changes{"email_verified": false})},
		"Kelvin sign":         {id: oidctest.With(kim, changes{"email": "\u212aim@example.com"})},
		"email as a claim":    {id: oidctest.With(kim, changes{"email": "bob@example.com"}), want: "operator"},
		"the same unverified": {id: changes{"email": "Bob@example.com"}},
		"another is verified": {
			id: changes{"email": "kim@example.com"}, info: changes{"email": "eve@example.com", "email_verified": true},
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLogin(t)
			l.who = person{Claims: c.id, UserInfo: c.info}
			claims, err := l.run(t)
			if err != nil {
				t.Fatal(err)
			}
			if got, _ := Grant(issuer, claims); !slices.Equal(got, strings.Fields(c.want)) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestRulesForPipelines(t *testing.T) {
	const (
		github = "repository_id=7 ref=refs/heads/main"
		gitlab = "project_id=7 ref_path=refs/heads/main"
	)
	for _, c := range []struct {
		rule, claims string // both also have the claims above
		want         bool
	}{
		{github, "event_name=push", true},
		{github, "event_name=workflow_dispatch", true},
		{github, "event_name=push repository_id=77", false},
		{github, "event_name=push ref=refs/heads/main2", false},
		{github, "event_name=pull_request", false},
		{github, "event_name=pull_request_target", false},
		{github, "event_name=pull_request_review", false},
		{github, "event_name=issue_comment", false},
		{github, "event_name=workflow_run", false},
		{github, "event_name=merge_group", false},
		{github, "event_name=not_invented_yet", false},
		{github, "", false},
		{github + " event_name=workflow_run", "event_name=workflow_run", true},
		{github + " event_name=pull_request", "event_name=pull_request_target", false},
		{gitlab, "pipeline_source=push job_project_id=7", true},
		{gitlab, "pipeline_source=push project_id=8", false},
		{gitlab, "pipeline_source=merge_request_event", false},
		{gitlab, "pipeline_source=external_pull_request_event", false},
		{gitlab, "pipeline_source=parent_pipeline", false},
		{gitlab + " pipeline_source=merge_request_event", "", true},
		{gitlab + " pipeline_source=merge_request_event", "source_project_id=8", false},
		{gitlab + " pipeline_source=parent_pipeline", "job_project_id=8", false},
		{gitlab + " pipeline_source=merge_request_event job_project_id=8", "", true},
	} {
		issuer := &state.SSOIssuer{Rules: []state.SSORule{{Claims: pairs(c.rule), Policies: []string{"ci"}}}}
		issuer.Kind = state.SSOGitLab
		if strings.HasPrefix(c.rule, github) {
			issuer.Kind = state.SSOGitHub
		}
		claims := Claims{}
		for name, value := range pairs(c.rule + " " + c.claims) {
			claims[name] = value
		}

		if got, _ := Grant(issuer, claims); (len(got) > 0) != c.want {
			t.Errorf("rule %q, claims %q: got %q", c.rule, c.claims, got)
		}
	}
}

func TestCheckRule(t *testing.T) {
	for _, c := range []struct {
		kind string
		rule state.SSORule
		want string
	}{
		{state.SSOGitHub, state.SSORule{Claims: pairs("repository_id=7")}, ""},
		{state.SSOGitHub, state.SSORule{Claims: pairs("repository=acme/shop")}, "repository_id=NUMBER"},
		{state.SSOGitHub, state.SSORule{Claims: pairs("repository_id=acme/shop")}, "repository_id=NUMBER"},
		{state.SSOGitHub, state.SSORule{Claims: pairs("project_id=7")}, "repository_id=NUMBER"},
		{state.SSOGitHub, state.SSORule{Claims: pairs("repository_id=7 ref=")}, "a value"},
		{state.SSOGitHub, state.SSORule{Claims: pairs("repository_id=7"), Group: "dev"}, "neither groups"},
		{state.SSOGitHub, state.SSORule{Claims: pairs("repository_id=7 ref=main")}, "refs/heads/main"},
		{state.SSOGitHub, state.SSORule{Claims: pairs("repository_id=7 ref=refs/tags/*")}, "no wildcards"},
		{state.SSOPeople, state.SSORule{Group: "*"}, "no wildcards"},
		{state.SSOGitLab, state.SSORule{Claims: pairs("namespace_id=7")}, "project_id=NUMBER"},
		{state.SSOGitLab, state.SSORule{Claims: pairs("project_id=7 ref=main")}, "ref_path"},
		{state.SSOGitLab, state.SSORule{Claims: pairs("project_id=7 ref=main ref_type=branch")}, ""},
		{state.SSOPeople, state.SSORule{Email: "*@example.com"}, "one person"},
		{state.SSOPeople, state.SSORule{Email: "example.com"}, "one person"},
	} {
		err := CheckRule(c.kind, c.rule)
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s %+v: got %v, want %q", c.kind, c.rule, err, c.want)
		}
	}
}

func TestRefusalExplainsTheClaims(t *testing.T) {
	s := state.SSOSettings{Kind: state.SSOPeople}
	c := Claims{"sub": "u1", "nonce": "n", "email": "ann@example.com", "groups": []any{"a b", "c"}}
	if got, want := c.Describe(s), `email=ann@example.com groups="a b",c sub=u1`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if got := c.Name(&state.SSOIssuer{Name: "company"}); !strings.HasPrefix(got, "company:ann@example.com#") {
		t.Errorf("the name is %q, although the address is not verified", got)
	}

	for want, c := range map[string]Claims{
		"is verified": c, "too many": {"_claim_names": map[string]any{"groups": "src1"}},
	} {
		if got := Advice(s, c); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func FuzzClaims(f *testing.F) {
	f.Add(`{"sub":"u1","groups":["a",1,null,{}],"email":"\u001b","email_verified":true,"a":{"b":[]}}`)
	f.Fuzz(func(t *testing.T, text string) {
		UnverifiedIssuer(text)
		var c Claims
		if json.Unmarshal([]byte(text), &c) != nil {
			return
		}

		for _, kind := range []string{state.SSOPeople, state.SSOGitHub, state.SSOGitLab} {
			s, merged := state.SSOSettings{Kind: kind, GroupsClaim: "a.b"}, c.withUserInfo(c)
			Grant(&state.SSOIssuer{SSOSettings: s, Rules: []state.SSORule{{Group: "a"}}}, merged)
			name := merged.Name(&state.SSOIssuer{SSOSettings: s})
			if shown := name + merged.Describe(s) + Advice(s, merged); !utf8.ValidString(shown) ||
				strings.ContainsAny(shown, "\x1b\n") {
				t.Errorf("shows %q", shown)
			}
		}
	})
}

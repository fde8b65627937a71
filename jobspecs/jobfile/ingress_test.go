package jobfile

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

func tryAtLevel(level int, old *version, s settings) (*version, error) {
	req := deploy.JobGenerateRequest{Name: "shop", Settings: s, Job: old.Job, Submission: old.Submission, Level: level}
	return Generate(req, jobspecs.SubmissionParser(nil))
}

func TestRedirectsAndMiddlewaresAreKeptUntilRemoved(t *testing.T) {
	host, www, guards := []string{"shop.io"}, []string{"www.shop.io"}, []string{"lan", "staff"}
	v := shop(t)
	for _, step := range []struct {
		settings
		want state.Ingress
	}{
		{settings{Hosts: host, Redirects: www, Middlewares: guards[:1]},
			state.Ingress{Hosts: host, RedirectFrom: www, Middlewares: guards[:1]}},
		{settings{Image: "shop:2", Middlewares: guards},
			state.Ingress{Hosts: host, RedirectFrom: www, Middlewares: guards}},
		{settings{Hosts: www, RemoveRedirects: www, Redirects: host, RemoveHosts: host},
			state.Ingress{Hosts: www, RedirectFrom: host, Middlewares: guards}},
		{settings{RemoveRedirects: host, RemoveMiddlewares: guards}, state.Ingress{Hosts: www}},
	} {
		var err error
		if v, err = tryAtLevel(state.MaxLevel, v, step.settings); err != nil {
			t.Fatal(err)
		}

		step.want.TLS, step.want.Redirect = state.TLSAuto, true
		if diff := cmp.Diff(&step.want, v.Job.TaskGroups[0].Services[0].Ingress); diff != "" {
			t.Error(diff)
		}
	}
}

func TestRedirectsAndMiddlewaresAreNotLost(t *testing.T) {
	host, www, staff := []string{"shop.io"}, []string{"www.shop.io"}, []string{"staff"}
	v, err := tryAtLevel(state.MaxLevel, shop(t), settings{Hosts: host, Redirects: www, Middlewares: staff})
	if err != nil {
		t.Fatal(err)
	}

	for want, s := range map[string]settings{
		"redirect of www.shop.io needs a host": {RemoveHosts: host},
		"middleware staff needs a host":        {RemoveHosts: host, RemoveRedirects: www},
		"both served and redirected":           {Hosts: www},
		"both added and removed":               {Middlewares: staff, RemoveMiddlewares: staff},
		"invalid host name":                    {Redirects: []string{"https://old.io"}},
		"cannot get a certificate":             {Redirects: []string{"shop.internal"}},
	} {
		if _, err := tryAtLevel(state.MaxLevel, v, s); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

package jobfile

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

type change = deploy.SettingChange

func tryChange(old *version, c change) (*version, error) {
	if c.Group == "" {
		c.Group = "web"
	}
	req := deploy.JobGenerateRequest{Job: old.Job, Submission: old.Submission, Change: &c, Level: state.MaxLevel}
	return Generate(req, jobspecs.SubmissionParser(nil))
}

// webWith returns a job whose group has more blocks.
func webWith(t *testing.T, blocks string) *version {
	return written(t, "job \"shop\" {\ngroup \"web\" {\n"+blocks+
		"\ntask \"web\" {\ndriver = \"docker\"\nconfig {\nimage = \"shop:1\"\n}\n}\n}\n}\n")
}

func service(body string) string {
	return "service {\nname = \"web\"\nport = \"80\"\n" + body + "\n}\n"
}

// tagged returns a service with tags, in which "R." starts those of a router and ' quotes a value.
func tagged(tags ...string) string {
	text := strings.NewReplacer("R.", "traefik.http.routers.", "'", "`").Replace(quoteList(tags))
	return service("tags = " + text)
}

func routed(body string) string { return service("ingress {\n" + body + "\n}") }

func TestHostChanges(t *testing.T) {
	add, remove, first := change{AddHost: "B.io", Like: "a.io"}, change{RemoveHost: "a.io"}, change{AddHost: "b.io"}
	const options = "\npath = \"/x\"\ntls = \"auto\"\nmiddlewares = [\"staff\"]\nredirect_from = [\"www.a.io\"]"
	const public = "hosts = [\"b.io\"]\ntls = \"auto\"\nredirect = true"
	const port = "network {\nport \"http\" {}\n}\n"

	for name, tc := range map[string]struct {
		before string
		change
		after string
	}{
		"ingress block": {routed(`hosts = ["a.io"]` + options), add, routed(`hosts = ["a.io", "b.io"]` + options)},
		"one of two":    {routed(`hosts = ["a.io", "c.io"]` + options), remove, routed(`hosts = ["c.io"]` + options)},
		"last":          {routed(`hosts = ["a.io"]`), remove, service("")},
		"first":         {service(""), first, routed(public)},
		"first service": {port, first,
			port + "service {\nname = \"shop\"\nport = \"http\"\ningress {\n" + public + "\n}\n}"},
		"every router keeps its priority": {
			tagged("R.w.rule=Host('a.io')", "R.x.rule=Host('a.io') && Path('/x')", "R.x.priority=9",
				"R.y.rule=Host('c.io')"),
			add,
			tagged("R.w.rule=Host('a.io') || Host('b.io')", "R.w.priority=12",
				"R.x.rule=(Host('a.io') || Host('b.io')) && Path('/x')", "R.x.priority=9", "R.y.rule=Host('c.io')"),
		},
		"alternative": {
			tagged("R.x.rule=(Host('a.io') || Host('b.io')) && Path('/x')", "R.x.priority=9"), remove,
			tagged("R.x.rule=Host('b.io') && Path('/x')", "R.x.priority=9"),
		},
		"whole router": {
			tagged("R.w.rule=Host('a.io') && Path('/x')", "R.w.tls=true", "R.w2.rule=Host('c.io')"), remove,
			tagged("R.w2.rule=Host('c.io')"),
		},
		"no default router": {tagged("traefik.enable=true", "R.w.rule=Host('a.io')", "own"), remove, tagged("own")},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := tryChange(webWith(t, tc.before), tc.change)
			if err != nil {
				t.Fatal(err)
			}

			want := webWith(t, tc.after).Job
			if diff := cmp.Diff(want, written(t, got.Submission.Source).Job); diff != "" {
				t.Errorf("the file differs:\n%s", diff)
			}
			a, b := want.TaskGroups[0].Services[0], got.Job.TaskGroups[0].Services[0]
			if diff := cmp.Diff(a.Ingress, b.Ingress) + cmp.Diff(a.Tags, b.Tags); diff != "" {
				t.Errorf("the job differs:\n%s", diff)
			}
		})
	}
}

func TestRefusedHostChanges(t *testing.T) {
	add, remove, first := change{AddHost: "b.io", Like: "a.io"}, change{RemoveHost: "a.io"}, change{AddHost: "b.io"}
	plain, router := routed(`hosts = ["a.io"]`), "R.w.rule=Host('a.io')"
	for _, tc := range []struct {
		before string
		change
		want string
	}{
		{plain, change{AddHost: "b.io`)||Path(`", Like: "a.io"}, "invalid host name"},
		{plain, change{AddHost: "A.io", Like: "a.io"}, "already a host name"},
		{plain, change{RemoveHost: "c.io"}, "not a host name"},
		{plain, first, "already has routes"},
		{routed(""), first, "already has routes"},
		{tagged("traefik.enable=true"), first, "already has routes"},
		{"", first, "has no port"},
		{"network {\nport \"a\" {}\nport \"b\" {}\n}", first, "ports of web: a, b"},
		{routed("hosts = [\"a.io\"]\ntls = \"auto\""), change{AddHost: "b.lan", Like: "a.io"}, "cannot get a"},
		{routed("hosts = [\"a.io\"]\nmiddlewares = [\"staff\"]"), remove, "last host name"},
		{tagged(router, "R.w.middlewares=staff"), remove, "last host name"},
		{tagged(router, "R.x.rule=HostRegexp('a.+') && Path('/admin')"), add, "does not list its host names"},
		{tagged("R.w.rule=Host('a.io') && Path('/x') || Host('c.io')"), remove, "cannot be removed"},
	} {
		if _, err := tryChange(webWith(t, tc.before), tc.change); !strings.Contains(fmt.Sprint(err), tc.want) {
			t.Errorf("%+v in %s: got %v, want %q", tc.change, tc.before, err, tc.want)
		}
	}
}

func TestChangeWithoutEditableFile(t *testing.T) {
	old := webWith(t, routed(`hosts = ["a.io"]`))
	old.Submission = &state.Submission{Source: "{}", Format: state.FormatJSON}

	got, err := tryChange(old, change{AddHost: "b.lan", Like: "a.io"})
	if err != nil {
		t.Fatal(err)
	}
	hosts := fmt.Sprint(hostsOf(&old.Job.TaskGroups[0]), hostsOf(&got.Job.TaskGroups[0]))
	if hosts != "[a.io] [a.io b.lan]" || got.Submission != nil || len(got.Warnings) != 1 {
		t.Errorf("got the hosts %s, the source %v and the warnings %q", hosts, got.Submission, got.Warnings)
	}

	secret := change{Tasks: []string{"web/web"}, SetEnv: "KEY", Secret: true}
	secret.EnvFiles = map[string]string{"web/web": "p"}
	if _, err := tryChange(old, secret); !strings.Contains(fmt.Sprint(err), "a secret cannot be added") {
		t.Errorf("got %v for a secret", err)
	}
}

func TestChangeOfTaskOutsideGroup(t *testing.T) {
	old := written(t, "job \"shop\" {\ntask \"web\" {\ndriver = \"docker\"\nconfig {\nimage = \"shop:1\"\n}\n}\n}\n")
	got, err := tryChange(old, change{Tasks: []string{"web/web"}, SetEnv: "MODE", Value: "b"})
	if err != nil || got.Submission == nil || !strings.Contains(got.Submission.Source, `MODE = "b"`) {
		t.Errorf("got %+v, %v", got, err)
	}
}

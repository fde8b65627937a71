package compose

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/jobspecs/jobfile"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

func routedGroup(t *testing.T, keys string) state.TaskGroup {
	t.Helper()
	in := inputToApply(t, map[string]string{
		"compose.yml": "services: {web: {image: x, restart: always, " + keys + "}}\nvolumes: {data: {}}",
		".env":        "PORT=8000\nHOST=Shop.com",
	})
	r, err := Convert(t.Context(), in)
	if err != nil {
		t.Fatalf("%s: %v", keys, err)
	}
	return parseChecked(t, in.Dir, r).TaskGroups[0]
}

func TestRouteIsThatOfDeploy(t *testing.T) {
	parse := func(s *state.Submission) (*state.Job, error) {
		return parseChecked(t, t.TempDir(), &Result{Job: []byte(s.Source)}), nil
	}

	shop := []string{"shop.com"}
	for keys, flags := range map[string]deploy.JobSettings{
		"hosts: ['${HOST}'], port: '${PORT}'":              {Hosts: shop},
		"hosts: [shop.com], port: 8000, tls: off":          {Hosts: shop, TLS: "off"},
		"hosts: [shop.com], port: 8000, tls: manual":       {Hosts: shop, TLS: "manual"},
		"hosts: [shop.com], port: 8000, check_path: /a":    {Hosts: shop, CheckPath: new("/a")},
		"hosts: [shop.internal], port: 8000, tls: null":    {Hosts: []string{"shop.internal"}},
		"hosts: [shop.com], port: 8000, redirect: [b.com]": {Hosts: shop, Redirects: []string{"b.com"}},
	} {
		flags.Image, flags.Port = "x", 8000
		request := deploy.JobGenerateRequest{Name: "web", Settings: flags, Level: feature.IngressOptions}
		r, err := jobfile.Generate(request, parse)
		if err != nil {
			t.Fatal(err)
		}

		essence := func(g state.TaskGroup) []any {
			s := g.Services[0]
			return []any{s.PortLabel, s.Checks, s.Ingress, g.Tasks[0].Meta}
		}
		got := routedGroup(t, "x-drover: {"+keys+"}")
		if diff := cmp.Diff(essence(r.Job.TaskGroups[0]), essence(got)); diff != "" {
			t.Errorf("%s (-deploy +compose):\n%s", keys, diff)
		}
	}
}

func TestOverriddenHosts(t *testing.T) {
	const web = "services:\n  web:\n    image: x\n    x-drover:\n      port: 80\n      hosts: "
	in := inputToApply(t, map[string]string{
		"compose.yml":          web + "[a.com]\n  worker:\n    extends: web\n    x-drover: !reset null\n",
		"compose.override.yml": web + "!override [b.com]",
	})
	r, err := Convert(t.Context(), in)
	if err != nil {
		t.Fatal(err)
	}

	groups := parseChecked(t, in.Dir, r).TaskGroups
	if diff := cmp.Diff([]string{"b.com"}, groups[0].Services[0].Ingress.Hosts); diff != "" {
		t.Error(diff)
	}
	if got := groups[1].Services[0].Ingress; got != nil {
		t.Errorf("the worker has the route %+v", got)
	}
}

func TestUpdateOfRoutedService(t *testing.T) {
	type update struct {
		Port         string
		StartsFirst  bool
		Delay, Grace time.Duration
	}

	const routed, grace = ", x-drover: {hosts: [shop.com]}", 30 * time.Second
	for keys, want := range map[string]update{
		"expose: [80, 53/udp]" + routed:                       {"80", true, routeDelay, grace},
		"expose: [80], stop_grace_period: 3s" + routed:        {"80", true, routeDelay, 3 * time.Second},
		"expose: [80], volumes: ['data:/data']" + routed:      {"80", false, 0, grace},
		"expose: [80], ports: ['127.0.0.1:8080:80']" + routed: {"80", false, 0, grace},
		"expose: [80], network_mode: host" + routed:           {"80", false, 0, grace},
		"expose: [80], x-drover: {hosts: [a.com], port: 81}":  {"81", true, routeDelay, grace},
		"x-drover: {port: 80}":                                {"80", false, 0, defaultGrace},
	} {
		g := routedGroup(t, keys)
		surge, _ := g.Surge()
		got := update{g.Services[0].PortLabel, surge > 0, g.Tasks[0].ShutdownDelay, g.Tasks[0].KillTimeout}
		if got != want || len(g.Services[0].Checks) != 1 {
			t.Errorf("%s: got %+v and %d checks, want %+v and one", keys, got, len(g.Services[0].Checks), want)
		}
	}
}

package compose

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

const (
	staffFlag  = "command: [--entrypoints.web.http.middlewares=staff@docker]"
	staffLabel = "traefik.http.middlewares.staff.ipallowlist.sourcerange=10.0.0.0/8"
	staffFile  = "entryPoints: {web: {http: {middlewares: [staff@file]}}}"
	adminRule  = "traefik.http.routers.admin.rule=Host(`a`)"
)

// behindTraefik converts a project whose service admin has the given labels. It has no proxy if proxyKeys is empty.
func behindTraefik(t *testing.T, proxyKeys string, files map[string]string, labels ...string) (*Result, *state.Job) {
	t.Helper()
	text := "name: p\nconfigs: {static: {content: '" + staffFile + "'}}\nvolumes: {conf: {}}\nservices:\n" +
		"  admin: {image: a, labels: ['" + strings.Join(labels, "', '") + "']}\n"
	if proxyKeys != "" {
		text += "  proxy: {image: 'traefik:3', " + proxyKeys + "}\n"
	}

	all := map[string]string{"compose.yml": text}
	maps.Copy(all, files)
	in := inputToApply(t, all)
	r, err := Convert(t.Context(), in)
	if err != nil {
		t.Fatal(err)
	}
	return r, parseChecked(t, in.Dir, r)
}

// closedRouters returns the routers of the service admin whose requests the ingress rejects.
func closedRouters(t *testing.T, job *state.Job) string {
	t.Helper()
	routes, _ := state.TaggedRoutes("admin", job.Group("admin").Services[0].Tags)
	if len(routes) == 0 {
		t.Fatal("no routes")
	}

	var names []string
	for _, r := range routes {
		if slices.ContainsFunc(r.Middlewares, func(m state.Middleware) bool { return m.Missing != "" }) {
			names = append(names, r.Name)
		}
	}
	return strings.Join(slices.Compact(names), " ")
}

func TestGuardedEntryPointClosesRoutes(t *testing.T) {
	files := map[string]string{
		"conf/traefik.yml": staffFile,
		"v1.toml":          "[entryPoints.web.auth.basic]\nusers = ['me:sesame']",
		"proxy.env":        "TRAEFIK_ENTRYPOINTS_WEB_HTTP_MIDDLEWARES=staff",
	}
	for _, keys := range []string{
		staffFlag,
		staffFlag + ", profiles: [edge]",
		"command: --entryPoints.Web.http.middlewares staff",
		"entrypoint: [sh, -c, 'exec traefik --entrypoints.web.http.middlewares[0]=staff']",
		"command: [--entrypoints.web.http.tls.options=clients@file]",
		"command: ['--entryPoints=Name:web Address::80 WhiteList.SourceRange:10.0.0.0/8']",
		"environment: {TRAEFIK_ENTRYPOINTS_WEB_HTTP_MIDDLEWARES: staff}",
		"env_file: proxy.env",
		"volumes: ['./conf:/etc/traefik/']",
		"volumes: ['./conf/traefik.yml:/traefik.yml:ro']",
		"volumes: ['./v1.toml:/c/v1.toml:ro'], command: --configFile=/c/v1.toml",
		"configs: [{source: static, target: /etc/traefik/traefik.yaml}]",
	} {
		r, job := behindTraefik(t, keys, files, adminRule)
		notes := notesText(r)
		if closedRouters(t, job) != "admin" || !strings.Contains(notes, "rejects requests") ||
			strings.Contains(notes, "sesame") {
			t.Errorf("%s: want a closed route and a note, got:\n%s%s", keys, notes, r.Job)
		}
		if got := job.Group("admin").Services[0].Meta["drover.guards"]; !strings.HasPrefix(got, "entrypoints.web.") {
			t.Errorf("%s: the job records the guards %q", keys, got)
		}
	}
}

func TestRoutersThatAGuardCloses(t *testing.T) {
	const admin, shop = "traefik.http.routers.admin.", "traefik.http.routers.shop."
	for _, c := range []struct {
		keys   string
		labels []string
		want   string
	}{
		{staffFlag, []string{"traefik.enable=true"}, "admin"},
		{staffFlag, []string{"traefik.frontend.rule=Host:a"}, "admin"},
		{staffFlag, []string{admin + "entrypoints=websecure, web", shop + "entrypoints=websecure"}, "admin"},
		{staffFlag, []string{admin + "middlewares=staff", shop + "priority=1", staffLabel}, "shop"},
		{staffFlag, []string{adminRule, "traefik.http.middlewares.staff.compress=true"}, ""},
		{staffFlag, []string{adminRule, "traefik.http.middlewares.staff.headers.allowedHosts=b"}, "admin"},
		{"command: '--entrypoints.web.http.middlewares=staff,b'",
			[]string{admin + "middlewares=staff", staffLabel}, "admin"},
		{"command: --entrypoints.web.http.middlewares=a --entrypoints.websecure.asDefault", []string{adminRule}, ""},
		{"command: --entrypoints.web.address=:80 --entrypoints.web.http.tls.options=default", []string{adminRule}, ""},
	} {
		if _, job := behindTraefik(t, c.keys, nil, c.labels...); closedRouters(t, job) != c.want {
			t.Errorf("%s with %s: closed %q, want %q", c.keys, c.labels, closedRouters(t, job), c.want)
		}
	}
}

func TestUnreadableTraefikConfigurationIsReported(t *testing.T) {
	for _, mount := range []string{"conf:/etc/traefik", "./missing.yml:/traefik.yml", "./broken.yml:/traefik.yml"} {
		r, _ := behindTraefik(t, "volumes: ['"+mount+"']", map[string]string{"broken.yml": "a: ["}, adminRule)
		if !strings.Contains(notesText(r), "cannot read /") {
			t.Errorf("%s: got\n%s", mount, notesText(r))
		}
	}
}

func TestTraefikOnOneAddressIsReported(t *testing.T) {
	for keys, want := range map[string]bool{
		"ports: ['10.8.0.1:443:443']":                        true,
		"command: ['--entrypoints.web.address=10.8.0.1:80']": true,
		"ports: ['80:80', '10.8.0.1:8080:8080']":             false,
		"command: ['--entrypoints.web.address=0.0.0.0:80']":  false,
	} {
		r, _ := behindTraefik(t, keys, nil, adminRule)
		if strings.Contains(notesText(r), "listens only at 10.8.0.1") != want {
			t.Errorf("%s: got\n%s", keys, notesText(r))
		}
	}
}

func TestKnowsTraefik(t *testing.T) {
	for keys, want := range map[string]bool{
		"":                                       false,
		"volumes: ['conf:/etc/traefik']":         false,
		"command: --entrypoints.web.address=:80": true,
	} {
		if r, _ := behindTraefik(t, keys, nil, adminRule); r.KnowsTraefik != want {
			t.Errorf("%q: got %t, want %t", keys, r.KnowsTraefik, want)
		}
	}
}

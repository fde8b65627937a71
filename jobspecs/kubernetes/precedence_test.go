package kubernetes

import (
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/drover-io/drover/state/rule"
)

// routerFor returns the name of the job's router that gets a request without TLS.
func routerFor(t *testing.T, job Job, url string) string {
	tags := map[string]string{}
	for _, m := range regexp.MustCompile(`routers\.([\w.]+)=(.*?)"`).FindAllStringSubmatch(string(job.HCL), -1) {
		tags[m[1]] = m[2]
	}

	var entries []rule.Entry[string]
	for _, key := range sorted(tags) {
		name, isRule := strings.CutSuffix(key, ".rule")
		if !isRule || tags[name+".entrypoints"] == "websecure" {
			continue
		}

		parsed, err := rule.Parse(tags[key])
		if err != nil {
			t.Fatal(err)
		}
		priority, _ := strconv.Atoi(tags[name+".priority"])
		priority = cmp.Or(priority, len(tags[key]))
		entries = append(entries, rule.Entry[string]{Rule: parsed, Priority: priority, Value: name})
	}
	slices.SortStableFunc(entries, func(a, b rule.Entry[string]) int {
		return len(tags[b.Value+".rule"]) - len(tags[a.Value+".rule"])
	})

	name, _ := rule.NewRouter(entries).FindAmong(httptest.NewRequest(http.MethodGet, "http://"+url, nil), nil)
	return name
}

func TestOpenRoutesDoNotServeProtectedPaths(t *testing.T) {
	const auth, regex = nginxPrefix + "auth-type: basic, ", nginxPrefix + "use-regex: 'true'"

	path := func(name, host, path, annotations, spec string) string {
		return strings.NewReplacer("web, annotations", name+", annotations", "web.test", "'"+host+"'",
			"{backend", "{pathType: Prefix, path: '"+path+"', backend").Replace(ingress(annotations, spec))
	}
	match := func(name, hosts, match string) string {
		return fmt.Sprintf(`---
{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {name: %s}, spec: {parentRefs: [{name: g}],
  hostnames: [%s], rules: [{matches: [{%s}], backendRefs: [{name: web, port: 8080}]}]}}
`, name, hosts, match)
	}

	for _, tt := range []struct{ open, staff, openURL, staffURL, want string }{
		{path("open", "a.test", "/a", "", ""), path("staff", "a.test", "/a/b", auth, "tls: [{}]"),
			"a.test/a", "a.test/a/b", "staff_redirect"},
		{path("open", "", "/", "", ""), path("staff", "a.test", "/", "", "tls: [{}]"),
			"b.test/", "a.test/", "staff_redirect"},
		{path("open", "*.a.test", "/.*", regex, ""), path("staff", "*.a.test", "/admin", "", ""),
			"x.a.test/a", "x.a.test/admin", "staff"},
		{path("open", "a.test", "/a", "", ""), path("staff", "a.test", "/a/b", traefikPrefix+"router.priority: 99", ""),
			"a.test/a", "a.test/a/b", "staff"},
		{path("open", "a.test", "/a", regex, ""), path("staff", "a.test", "/a/b", auth, ""),
			"a.test/A", "a.test/A/b", "staff"},
		{match("open", "'*.a.test'", "path: {value: /api}"), match("staff", "'*.b.a.test'", ""),
			"x.a.test/api", "x.b.a.test/api", "staff"},
		{match("open", "", "method: GET, queryParams: [{name: format, value: json}]"),
			match("staff", "", "path: {value: /a}"), "a.test/?format=json", "a.test/a?format=json", "staff"},
	} {
		job := mustConvert(t, deployment("", "")+service("", "")+tt.open+tt.staff).Jobs[0]
		for url, want := range map[string]string{tt.openURL: "open", tt.staffURL: tt.want} {
			if got := routerFor(t, job, url); got != want {
				t.Errorf("%s reaches %q, want %q:\n%s", url, got, want, job.HCL)
			}
		}
	}
}

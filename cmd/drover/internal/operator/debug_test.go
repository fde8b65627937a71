package operator

import (
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
)

func TestSecretsAreRedacted(t *testing.T) {
	v := map[string]any{
		"Env":    map[string]any{"PATH": "/bin", "EMPTY": ""},
		"Config": map[string]any{"image": "web:1", "auth": map[string]any{"username": "me", "password": "hidden-1"}},
		"Meta":   map[string]any{"team": "shop", "API_KEY": "hidden-2", "db_secret": []string{"hidden-3"}},
		"Time":   int64(1795320000123456789), "Name": "web",
	}
	data, err := redactedJSON(v)
	if err != nil {
		t.Fatal(err)
	}
	text := string(data)
	for _, want := range []string{`"image": "web:1"`, `"team": "shop"`, "1795320000123456789", `"PATH": "(redacted)"`,
		`"EMPTY": ""`, `"username": "(redacted)"`} {
		if !strings.Contains(text, want) {
			t.Errorf("missing %s in\n%s", want, text)
		}
	}
	if strings.Contains(text, "hidden") || strings.Contains(text, "/bin") {
		t.Errorf("the output contains a secret:\n%s", text)
	}
}

func TestDebugStaysWithinProfileLimit(t *testing.T) {
	routes := api.Routes()
	route := routes[slices.IndexFunc(routes, func(r api.Route) bool { return r.Name == "agent.pprof" })]
	if debugConcurrency > route.Concurrency {
		t.Errorf("%d agents are profiled concurrently, but an agent serves %d requests", debugConcurrency,
			route.Concurrency)
	}
}

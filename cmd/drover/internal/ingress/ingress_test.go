package ingress

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs/traefikfile"
	"github.com/drover-io/drover/state"
)

func TestConfigFromWindows(t *testing.T) {
	for name, encode := range map[string]func(string) string{
		"mark": func(text string) string { return "\ufeff" + text },
		"UTF-16": func(text string) string {
			return "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00"
		},
	} {
		dir := t.TempDir()
		for file, text := range map[string]string{"users": "ann:hash\r\n",
			"a.toml": "[http.middlewares.a.basicAuth]\r\nusersFile = 'users'\r\n",
			"b.yml":  "http:\r\n  middlewares:\r\n    b: {compress: {}}\r\n"} {
			if err := os.WriteFile(filepath.Join(dir, file), []byte(encode(text)), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		_, req, err := (&configUpload{app: &cli.App{}}).read(dir)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		c, _, err := traefikfile.Parse(req.Files, func(_, path string) (string, error) {
			return req.Includes[path], nil
		})
		if err != nil || c.Middlewares["a"]["basicauth.users"] != "ann:hash" || c.Middlewares["b"] == nil {
			t.Errorf("%s: got %+v, %v", name, c, err)
		}
	}
}

func TestEntryPointRejectsEmptyRestriction(t *testing.T) {
	for _, flag := range []string{"--allow", "--listen"} {
		cmd := newEntryPointSet(&cli.App{})
		if err := cmd.ParseFlags([]string{flag, ""}); err != nil {
			t.Fatal(err)
		}
		if err := cmd.PreRunE(cmd, nil); err == nil || !strings.Contains(err.Error(), flag+" is empty") {
			t.Errorf("%s: got %v", flag, err)
		}
	}
}

func TestIngressTestShowsTheTargetOfARedirect(t *testing.T) {
	redirect := state.Middleware{Redirect: &state.RouteRedirect{Regex: `^http://www\.`, Replacement: "https://"}}
	route := &state.IngressRoute{Route: state.Route{Middlewares: []state.Middleware{redirect}}}
	for url, want := range map[string]bool{"http://www.a.test/x": true, "http://a.test/x": false} {
		var out strings.Builder
		err := WriteTest(&out, &api.IngressTest{URL: url, Route: route})
		if got := strings.Contains(out.String(), "redirected to https://a.test/x."); got != want || err != nil {
			t.Errorf("%s: got %q, %v", url, out.String(), err)
		}
	}
}

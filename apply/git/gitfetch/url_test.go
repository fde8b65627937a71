package gitfetch_test

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/apply/git/gitfetch"
)

func TestParseURL(t *testing.T) {
	for raw, want := range map[string]gitfetch.URL{
		"https://a.test/infra.git":        {Scheme: "https", Host: "a.test", Path: "infra"},
		"https://a.test:3000/a/b/c/":      {Scheme: "https", Host: "a.test:3000", Path: "a/b/c"},
		"https://a.test/My%20Shop/_git/x": {Scheme: "https", Host: "a.test", Path: "My Shop/_git/x"},
		"git@a.test:infra.git":            {Scheme: "ssh", User: "git", Host: "a.test", Path: "infra"},
		"a.test:/srv/infra":               {Scheme: "ssh", Host: "a.test", Path: "srv/infra"},
		"git@[::1]:~ann/infra":            {Scheme: "ssh", User: "git", Host: "[::1]", Path: "~ann/infra"},
		"ssh://git@a.test:2222/infra.git": {Scheme: "ssh", User: "git", Host: "a.test:2222", Path: "infra"},
		"ssh://git@[::1]:2222/infra.git":  {Scheme: "ssh", User: "git", Host: "[::1]:2222", Path: "infra"},
	} {
		if got, err := gitfetch.ParseURL(raw, false); err != nil || got != want {
			t.Errorf("ParseURL(%q) = %+v, %v; want %+v", raw, got, err, want)
		}
	}

	for _, raw := range []string{"git://a.test/infra", "http://a.test/infra"} {
		if _, err := gitfetch.ParseURL(raw, false); err == nil {
			t.Errorf("ParseURL(%q) does not require insecure", raw)
		}
		if _, err := gitfetch.ParseURL(raw, true); err != nil {
			t.Errorf("ParseURL(%q): %v", raw, err)
		}
	}
}

func TestParseURLRefuses(t *testing.T) {
	for _, raw := range []string{
		"", "/srv/infra", "./a:b", "infra", "file:///srv/infra", "file://a.test/infra", "file:/srv/infra", `C:\infra`,
		"ext::program", "ftp://a.test/infra", "HTTPS://a.test/infra", "https://a.test", "https:///infra",
		"https://ann:hunter2@a.test/infra", "https://hunter2@a.test/infra", "ssh://ann:hunter2@a.test/x",
		"ann:hunter2@a.test:infra", "https://a.test/infra?token=hunter2", "https://a.test/infra#main",
		"-v@a.test:infra", "ssh://-v/infra", "a.test:-v", "https://a.test/a\nb", "https://a.test/a%0ab",
		"https://a.test:99999/infra", "https://a.test/" + strings.Repeat("x", 2000),
	} {
		if u, err := gitfetch.ParseURL(raw, true); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("ParseURL(%.60q) = %+v, %v", raw, u, err)
		}
	}
}

func FuzzParseURL(f *testing.F) {
	f.Add("git@a.test:acme/infra.git")
	f.Add("https://a.test:3000/acme/infra")
	f.Fuzz(func(t *testing.T, raw string) {
		u, err := gitfetch.ParseURL(raw, false)
		if err == nil && (strings.ContainsAny(raw[:1], "-/") || u.Host == "" || u.Path == "") {
			t.Errorf("ParseURL(%q) = %+v", raw, u)
		}
	})
}

func TestBranchAndPath(t *testing.T) {
	for name, want := range map[string]bool{
		"main": true, "release/1.2": true, "größe": true,
		"": false, "-v": false, "a b": false, "a*": false, "a..b": false, "a/": false, "a.lock": false, "a\n": false,
	} {
		if err := gitfetch.CheckBranch(name); (err == nil) != want {
			t.Errorf("CheckBranch(%q) = %v", name, err)
		}
	}

	for dir, want := range map[string]string{
		"": ".", "/": ".", "./": ".", "/apps//shop/": "apps/shop", "..": "", "a/../../b": "", "a\x00": "",
	} {
		if got, err := gitfetch.CleanPath(dir); got != want || (err != nil) != (want == "") {
			t.Errorf("CleanPath(%q) = %q, %v; want %q", dir, got, err, want)
		}
	}
}

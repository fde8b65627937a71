package stacksource

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/git/gitfetch"
)

type request = api.StackFollowRequest

const (
	sshURL   = "git@git.example:acme/infra.git"
	httpsURL = "https://git.example/acme/infra.git"
)

func hostKey(t *testing.T) (key, fingerprint string) {
	t.Helper()
	_, key, err := gitfetch.NewDeployKey("")
	if err == nil {
		fingerprint, err = gitfetch.Fingerprint(key)
	}
	if err != nil {
		t.Fatal(err)
	}
	return key, fingerprint
}

func presents(key string) HostKeyScanner {
	return func(gitfetch.URL) (string, error) { return key, nil }
}

func unreachable(gitfetch.URL) (string, error) { return "", errors.New("unreachable") }

func update(t *testing.T, old Settings, req request, scan HostKeyScanner) (Settings, []string) {
	t.Helper()
	s, warnings, err := UpdateSettings("shop", old, &req, scan)
	if err != nil {
		t.Fatal(err)
	}
	return s, warnings
}

func TestKeysAndSettingsAreKept(t *testing.T) {
	key, _ := hostKey(t)
	first, _ := update(t, Settings{}, request{URL: sshURL, Path: "/shop/", Policy: "ci", Args: &[]string{"--prune"}},
		presents(key))
	if first.Branch != "main" || first.Path != "shop" || first.SSHKey == "" || first.AgeIdentity == "" {
		t.Fatalf("new source: %+v", first.SourceSettings)
	}

	s := first
	for _, req := range []request{{Branch: "release"}, {URL: "https://other.example/a/b"}, {URL: sshURL}} {
		s, _ = update(t, s, req, presents(key))
		sameKeys := s.Secrets == first.Secrets && s.DeployKey == first.DeployKey && s.AgeRecipient == first.AgeRecipient
		if !sameKeys || s.Branch != "release" || s.Path != "shop" || s.Policy != "ci" || len(s.Args) != 1 {
			t.Errorf("after %+v: same keys: %t, %+v", req, sameKeys, s.SourceSettings)
		}
	}
	if s, _ = update(t, s, request{Args: &[]string{}}, unreachable); len(s.Args) > 0 {
		t.Errorf("the flags remain: %q", s.Args)
	}
}

func TestCredentialsStayWithTheirServer(t *testing.T) {
	key, _ := hostKey(t)
	first := request{URL: httpsURL, Policy: "ci", Password: new("p"), StatusToken: new("t")}
	old, _ := update(t, Settings{}, first, nil)

	for name, tt := range map[string]struct {
		req             request
		password, token string
	}{
		"another repository": {request{URL: "https://GIT.example/acme/apps"}, "p", "t"},
		"another host":       {request{URL: "https://git.example.org/acme/infra.git"}, "", ""},
		"another port":       {request{URL: "https://git.example:8443/acme/infra.git"}, "", ""},
		"no encryption":      {request{URL: "http://git.example/acme/infra.git", Insecure: new(true)}, "", ""},
		"SSH":                {request{URL: sshURL}, "", "t"},
		"another forge":      {request{ForgeURL: new("https://forge.example")}, "p", ""},
	} {
		s, warnings := update(t, old, tt.req, presents(key))
		if s.Password != tt.password || s.StatusToken != tt.token || s.CommitStatus != (tt.token != "") {
			t.Errorf("%s: password %q, token %q, statuses: %t", name, s.Password, s.StatusToken, s.CommitStatus)
		}
		if want := 2 - len(tt.password+tt.token); len(warnings) != want {
			t.Errorf("%s: got the warnings %q, want %d", name, warnings, want)
		}
	}

	plain, _ := update(t, old, request{URL: "git://git.example/a", Insecure: new(true)}, nil)
	if _, _, err := UpdateSettings("shop", plain, &request{URL: "git://other.example/a"}, nil); err == nil {
		t.Error("--insecure carries over to another host")
	}
}

func TestHostKey(t *testing.T) {
	pinned, pinnedPrint := hostKey(t)
	changed, changedPrint := hostKey(t)
	old, _ := update(t, Settings{}, request{URL: sshURL, Policy: "ci", HostKey: pinned}, unreachable)

	for name, tt := range map[string]struct {
		req  request
		want string // "" for an error
	}{
		"not requested":      {request{Branch: "release"}, pinned},
		"the pinned key":     {request{HostKey: pinnedPrint}, pinned},
		"accepted":           {request{AcceptHostKey: true}, changed},
		"expected":           {request{HostKey: changedPrint}, changed},
		"another host":       {request{URL: "git@other.example:a/b"}, changed},
		"not the expected":   {request{HostKey: "SHA256:other", AcceptHostKey: true}, ""},
		"invalid":            {request{HostKey: "ssh-ed25519 nonsense"}, ""},
		"for an HTTPS URL":   {request{URL: httpsURL, HostKey: pinned}, ""},
		"pinned for another": {request{URL: "git@other.example:a/b", HostKey: pinnedPrint}, ""},
	} {
		s, _, err := UpdateSettings("shop", old, &tt.req, presents(changed))
		if s.HostKey != tt.want || (err != nil) != (tt.want == "") {
			t.Errorf("%s: got %q, %v", name, s.HostKey, err)
		}
	}
}

func TestRefusals(t *testing.T) {
	for want, req := range map[string]request{
		"add the repository's URL": {},
		"--insecure":               {URL: "git://git.example/a"},
		"contains credentials":     {URL: "https://me:hunter2@git.example/a"},
		"invalid repository URL":   {URL: "ext::sh -c hunter2"},
		"use https://":             {URL: "file:///srv/hunter2"},
		"USER@HOST:PATH":           {URL: "/srv/hunter2"},
		"invalid branch":           {URL: sshURL, Branch: "--upload-pack=x"},
		"invalid path":             {URL: sshURL, Path: "../x"},
		`cannot pass "--token"`:    {URL: sshURL, Args: &[]string{"--token=hunter2"}},
		"not in PEM":               {URL: httpsURL, CACert: new("hunter2")},
		"private key":              {URL: httpsURL, CACert: new("-----BEGIN PRIVATE KEY-----")},
		"one word":                 {URL: httpsURL, StatusToken: new("hunter2\nX: y")},
		"exposes the status token": {URL: sshURL, StatusToken: new("t"), ForgeURL: new("http://git.example")},
		"must have the form":       {URL: sshURL, ForgeURL: new("https://me:hunter2@git.example")},
	} {
		req.Policy = "ci"
		_, _, err := UpdateSettings("shop", Settings{}, &req, unreachable)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
	if _, _, err := UpdateSettings("shop", Settings{}, &request{URL: httpsURL}, nil); err == nil {
		t.Error("a source needs no policy")
	}
}

func TestHideVariables(t *testing.T) {
	got := HideVariables([]string{"--var", "a=b=c", "--var=d=e", "--scale", "web=2", "--var-file=x"})
	want := []string{"--var", "a=***", "--var=d=***", "--scale", "web=2", "--var-file=x"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

package artifacts_test

import (
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// newRepository creates a Git repository with a tag, and serves it on loopback with basic authentication.
func newRepository(t *testing.T) (dir, host string) {
	t.Helper()
	need.Program(t, "git")
	dir, err := os.MkdirTemp("", "drover-artifact-") // the user nobody cannot traverse t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	out, err := exec.Command("sh", "-ec", `chmod 755 "$1"; cd "$1"; export HOME="$1"
		git init -q -b main site; cd site; git config user.name n; git config user.email e@example.org
		mkdir etc; echo one >etc/conf; git add .; git commit -qm one; git tag v1
		echo two >etc/conf; git commit -qam two; ln -s /etc/passwd etc/bad; git checkout -qb bad; git add .
		git commit -qm bad; git checkout -q main`, "sh", dir).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	core, err := exec.Command("git", "--exec-path").Output()
	if err != nil {
		t.Fatal(err)
	}
	backend := &cgi.Handler{Path: filepath.Join(strings.TrimSpace(string(core)), "git-http-backend"),
		Env: []string{"GIT_PROJECT_ROOT=" + dir, "GIT_HTTP_EXPORT_ALL=1"}}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "ci" || password != "s3cret" {
			w.Header().Set("WWW-Authenticate", "Basic")
			http.Error(w, "no", http.StatusUnauthorized)
			return
		}
		backend.ServeHTTP(w, r)
	}))
	t.Cleanup(s.Close)
	return dir, strings.TrimPrefix(s.URL, "http://")
}

func TestGit(t *testing.T) {
	dir, host := newRepository(t)
	for _, c := range []struct {
		source, mode, want, fails string
		options                   map[string]string
	}{
		{source: "git::file://" + dir + "/site", want: "etc/conf 644 two\n"},
		{source: "git::http://ci:s3cret@" + host + "/site", want: "etc/conf 644 two\n"},
		{source: "git::http://ci:s3cret@" + host + "/site//etc?ref=v1", want: "conf 644 one\n"},
		{source: "git::http://ci:s3cret@" + host + "/site//etc/conf", mode: state.ArtifactFile, want: ". 644 two\n"},
		{source: "git::http://ci:s3cret@" + host + "/site", options: map[string]string{"ref": "v1", "depth": "1"},
			want: "etc/conf 644 one\n"},
		{source: "git::http://" + host + "/site", fails: "set credentials in the source URL"},
		{source: "git::http://ci:wr0ng@" + host + "/site", fails: "git: "},
		{source: "git::http://ci:s3cret@" + host + "/site?ref=v9", fails: "v9"},
		{source: "git::file://" + dir + "/site?ref=bad", fails: `link "etc/bad" points outside the artifact`},
	} {
		t.Run(strings.NewReplacer(dir, "", host, "").Replace(c.source), func(t *testing.T) {
			got, err := get(t, runtime.Download{Source: c.source, Mode: c.mode, Options: c.options})
			if c.fails != "" {
				if err == nil || !strings.Contains(err.Error(), c.fails) || strings.Contains(err.Error(), "wr0ng") {
					t.Errorf("got %v, want %s", err, c.fails)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if got := listFiles(t, got); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

package artifacts_test

import (
	"errors"
	"os/exec"
	"strings"
	"testing"

	"github.com/drover-io/drover/runtime"
)

// TestLocalSources checks that a host path is read only if the node allows it, however it is spelled.
func TestLocalSources(t *testing.T) {
	dir, _ := newRepository(t)
	out, err := exec.Command("sh", "-ec", `cd "$1"; export HOME="$1"; mkdir open data; echo ok >open/a; echo no >data/a
		ln -s ../data/a open/link; ln -s ../site open/repo
		git init -q -b main open/outer; cd open/outer; git config user.name n; git config user.email e@example.org
		git -c protocol.file.allow=always submodule -q add "$1/site" inner; git commit -qm one`,
		"sh", dir).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	url := serve(t, map[string][]byte{"a": []byte("ok\n")})
	restricted := &runtime.LocalFiles{Allowed: []string{dir + "/open"}}
	all := &runtime.LocalFiles{Allowed: []string{"/"}, DataDir: dir + "/data"}
	for files, sources := range map[*runtime.LocalFiles][]string{
		{}: {"file://" + dir + "/open/a", dir + "/open/a", "file::" + dir + "/open", "FILE://localhost" + dir + "/open",
			"file::http://localhost" + dir + "/open/a", "git::" + dir + "/site", "git::file://" + dir + "/site",
			"git::file:site", dir + "/missing", url + "/a?checksum=file:" + dir + "/open/a"},
		restricted: {dir + "/open/link", dir + "/open/../data/a", dir + "/open/%2e%2e/data", dir + "/opened",
			"git::" + dir + "/open/repo"},
		all: {dir + "/data", dir + "/data/a", dir, dir + "/open/link", "/proc/self/root" + dir + "/data/a"},
	} {
		for _, source := range sources {
			_, err := get(t, runtime.Download{Source: source, LocalFiles: files})
			if !errors.Is(err, runtime.ErrNotRetryable) ||
				!strings.Contains(err.Error(), "does not allow jobs to read") {
				t.Errorf("%s with %+v: %v", source, files, err)
			}
		}
	}
	if got, err := get(t, runtime.Download{Source: dir + "/open/a", LocalFiles: restricted}); err != nil ||
		listFiles(t, got) != "a 644 ok\n" {
		t.Errorf("an allowed file: %v", err)
	}
	if _, err := get(t, runtime.Download{Source: "git::" + dir + "/site", LocalFiles: all}); err != nil {
		t.Errorf("an allowed repository: %v", err)
	}
	_, err = get(t, runtime.Download{Source: "git::" + dir + "/open/outer", LocalFiles: restricted})
	if err == nil || !strings.Contains(err.Error(), "transport 'file' not allowed") {
		t.Errorf("a submodule on the node: %v", err)
	}
}

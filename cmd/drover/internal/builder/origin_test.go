package builder

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/state"
)

func TestRemoteName(t *testing.T) {
	for url, want := range map[string]string{
		"https://ci:hunter2@git.test/group/team/shop.git": "team/shop",
		"git@git.test:team/shop.git":                      "team/shop",
		"ssh://git@git.test:22/team/shop/":                "team/shop",
		"https://ci:hunter2@git.test/shop":                "shop",
		"/srv/team/shop.git":                              "",
		"file:///srv/team/shop.git":                       "",
	} {
		got := ""
		if m := remoteName.FindStringSubmatch(url); m != nil {
			got = m[1] + m[2]
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", url, got, want)
		}
	}
}

func TestOrigin(t *testing.T) {
	need.Program(t, "git")
	dir := t.TempDir()
	script := exec.Command("sh", "-ec", `
		export GIT_CONFIG_GLOBAL=/dev/null
		commit() { git add -A; git -c user.name=a -c user.email=a@b commit -qm "$1"; }
		for p in crm blog; do
			mkdir -p $p/backend $p/api; touch $p/backend/a $p/api/a
			(cd $p; git init -q; commit $p; touch b; commit b; git remote add origin https://u:hunter2@git.test/t/$p)
		done
		git clone -q crm clone; touch clone/backend/new
		git clone -q --depth 1 "file://$PWD/crm" shallow; git -C shallow remote set-url origin git@git.test:t/crm.git
		mkdir crm/untracked`)
	script.Dir, script.Env = dir, append(os.Environ(), "GIT_CEILING_DIRECTORIES="+dir)
	if out, err := script.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	origin := func(path string) state.Build {
		var b Build
		b.Context = filepath.Join(dir, path)
		return b.Origin(t.Context())
	}

	first := origin("crm/backend")
	if len(first.Revision()) != 7 || strings.Contains(fmt.Sprint(first), "hunter2") {
		t.Errorf("the record is %+v", first)
	}
	if got := origin("clone/backend").Revision(); got != first.Revision()+"-dirty" {
		t.Errorf("a directory with a new file is at %q", got)
	}
	if got := origin("crm/untracked").Revision(); got != "" {
		t.Errorf("a directory that is not in the repository is at %q", got)
	}
	for path, want := range map[string]bool{
		"clone/backend": true, "shallow/backend": true, "crm/api": false, "blog/backend": false,
	} {
		if same := first.Same(origin(path).Project); same != want {
			t.Errorf("%s: got same %t", path, same)
		}
	}
}

package daemon

import (
	"path/filepath"
	"testing"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/config"
)

func TestEnrollmentOf(t *testing.T) {
	root := t.TempDir()
	for name, c := range map[string]struct {
		uid  int
		home string
		cfg  config.Config
		want string // "" for no record
	}{
		"root":              {cfg: config.Config{DataDir: "/srv/d"}, want: "/etc/drover-nodes"},
		"service":           {cfg: config.Config{DataDir: root + cli.DefaultDataDir}, want: "/etc/drover-nodes"},
		"temporary":         {cfg: config.Config{DataDir: "/var/tmp/d"}},
		"development":       {cfg: config.Config{DataDir: "/srv/d", Dev: true}},
		"user without home": {uid: 1000, cfg: config.Config{DataDir: "/srv/d"}},
		"user": {uid: 1000, home: "/home/u", cfg: config.Config{DataDir: "/srv/d"},
			want: "/home/u/.local/state/drover-nodes"},
	} {
		a := &cli.App{Machine: cli.Machine{Root: root, UID: c.uid}}
		a.Getenv = func(name string) string { return map[string]string{"HOME": c.home}[name] }

		f, ok := enrollmentOf(a, c.cfg)
		if ok != (c.want != "") || (ok && filepath.Dir(f.Path) != root+c.want) {
			t.Errorf("%s: enrollmentOf() = %s, %v, want it in %q", name, f.Path, ok, c.want)
		}
	}
}

package gitapply_test

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/apply/git/gitapply"
)

func TestCheckArgs(t *testing.T) {
	for line, want := range map[string]bool{
		"": true,
		"--prune -R -f a.yml --filename=b.yml --var x=1 --profile mail": true,
		"--var --wait":                        true,
		"--wait":                              false,
		"--dry-run":                           false,
		"--stack other":                       false,
		"--no-build=false":                    false,
		"--address=unix:///other":             false,
		"--prune other":                       false,
		"-Ry":                                 false,
		"--var":                               false,
		strings.Repeat("--prune ", 101):       false,
		"--var=" + strings.Repeat("x", 1<<15): false,
	} {
		if err := gitapply.CheckArgs(strings.Fields(line)); (err == nil) != want {
			t.Errorf("CheckArgs(%.60q) = %v, want accepted = %v", line, err, want)
		}
	}
}

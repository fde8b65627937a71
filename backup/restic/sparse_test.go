package restic

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/drover-io/drover/backup/rest"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/s3test"
	"github.com/drover-io/drover/internal/testing/tier"
)

func TestRestoreSparse(t *testing.T) {
	tier.Slow(t, "each start of restic derives a key")
	need.Program(t, "restic")
	shell := func(dir, script string) string {
		cmd := exec.Command("sh", "-ec", script)
		cmd.Dir = dir
		out, err := cmd.Output()
		expect(t, err, nil)
		return string(out)
	}

	from, to := t.TempDir(), t.TempDir()
	shell(from, `mkdir d; for i in $(seq 30); do truncate -s +100K d/holes; echo $i >>d/holes; done
		truncate -s 8M d/holes; ln d/holes link; ln -s d/holes symlink; mkfifo pipe; touch empty
		printf x >"$(printf 'odd\377\nname')"; printf y >program; chmod 4555 program`)
	ctx, r := (&fixture{server: s3test.Start(t)}).open(t, rest.Full)
	expect(t, r.Init(ctx), nil)
	saved, err := r.Backup(ctx, Source{Dir: from})
	expect(t, err, nil)

	if got, err := r.DenseSize(ctx, saved.Snapshot); err != nil || got != 8<<20+2 {
		t.Errorf("DenseSize = %d, %v", got, err)
	}
	expect(t, r.RestoreSparse(ctx, saved.Snapshot, to), nil)

	const list = `find . -mindepth 1 -printf '%p %M %n %T@ %l\n' -type f -exec cksum {} \; | LC_ALL=C sort`
	if got, want := shell(to, list), shell(from, list); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := shell(to, "du -sm"); got != "1\t.\n" {
		t.Errorf("the files take %q MiB", got)
	}
}

func TestRunWithoutDataFailsForOtherErrors(t *testing.T) {
	const refused = "ignoring error for /a: write /a: file too large\n"
	for output, ok := range map[string]bool{
		refused + "Fatal: There were 1 errors":                             true,
		refused + "ignoring error for /b: EOF\nFatal: There were 2 errors": false,
		refused + "Fatal: connection refused":                              false,
		"Fatal: connection refused":                                        false,
	} {
		r := &report{noData: true}
		for line := range strings.SplitSeq(output, "\n") {
			r.add([]byte(line))
		}
		if err := r.result(exitFailed, nil); (err == nil) != ok {
			t.Errorf("%q: got %v", output, err)
		}
	}
}

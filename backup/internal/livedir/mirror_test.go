package livedir

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime/diskspace"
)

// updated returns a mirror of the directory "from" below parent that has had one update.
func updated(t *testing.T, parent string) *Mirror {
	m := NewMirror(parent+"/from", parent+"/to")
	p, err := m.Plan(t.Context())
	must(t, err)
	must(t, m.Update(t.Context(), p, func(int64) {}))
	return m
}

func TestMirrorEqualsTheOriginal(t *testing.T) {
	const describe = `find . -printf '%p %y %m %U %n %T@ %l\n' | sort; find . -type f -exec cksum {} + | sort`
	t.Parallel()
	dir := t.TempDir()
	sh(t, dir, `mkdir -p outside from/gone/sub from/link from/kept from/-; echo secret >outside/f; cd from; mkfifo pipe
		for f in same db file gone/sub/f link/f kept/f -/f; do echo "old $f" >./$f; done; ln db hard; ln same same2
		ln -s same symbolic; chmod 4750 same; chmod 2751 .; truncate -s 50M holes; echo end >>holes`)
	hasXattrs := unix.Setxattr(dir+"/from/kept", "user.a", []byte("b"), 0) == nil
	m := updated(t, dir)
	untouched := sh(t, dir, "stat -c '%i %z' to/kept/f")

	sh(t, dir, `cd from; echo new 1<>db; rm -r gone link file same2; ln -s ../outside link; mkdir file; ln same file/f`)
	must(t, errors.Join(m.Complete(t.Context()), m.Verify(t.Context()), m.Finish()))

	if got, want := sh(t, dir+"/to", describe), sh(t, dir+"/from", describe); got != want {
		t.Errorf("the copy is\n%s\nwant\n%s", got, want)
	}
	if got := sh(t, dir, "stat -c '%i %z' to/kept/f"); got != untouched {
		t.Errorf("an unchanged file was copied again: %s, then %s", untouched, got)
	}
	sh(t, dir, "[ $(stat -c %b to/holes) -lt 1000 ]; [ -e outside/f ]")
	if n, err := unix.Getxattr(dir+"/to/kept", "user.a", make([]byte, 9)); hasXattrs && n != 1 {
		t.Errorf("the attribute has %d bytes: %v", n, err)
	}

	sh(t, dir, "echo later >>from/db")
	if err := m.Verify(t.Context()); !errors.Is(err, ErrChanged) {
		t.Errorf("after a write: got %v, want %v", err, ErrChanged)
	}
}

func TestMirrorHasWritesThroughAMapping(t *testing.T) {
	t.Parallel()
	for _, parent := range []string{t.TempDir(), "/dev/shm"} {
		dir, err := os.MkdirTemp(parent, "mirror")
		must(t, err)
		defer os.RemoveAll(dir)
		must(t, os.Mkdir(dir+"/from", 0o700))
		page := mapFile(t, dir+"/from/db")
		m := updated(t, dir)

		page[0] = 'b'
		must(t, errors.Join(m.Complete(t.Context()), m.Verify(t.Context())))
		if got := sh(t, dir, "cat to/db"); got != "b" {
			t.Errorf("in %s, the copy has %q", parent, got)
		}
	}
}

func TestMirrorSkipsWhatWasReplacedAfterThePlan(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	sh(t, dir, "mkdir -p outside from/sub; echo secret >outside/f; echo own >from/sub/f; echo own >from/pipe")
	m := NewMirror(dir+"/from", dir+"/to")
	p, err := m.Plan(t.Context())
	must(t, err)

	sh(t, dir, "cd from; rm -r sub pipe; ln -s ../outside sub; mkfifo pipe")
	must(t, m.Update(t.Context(), p, func(int64) {}))
	if got := sh(t, dir, "ls -A to"); got != "" {
		t.Errorf("the copy has %q", got)
	}
}

func TestPlanHasNothingBelowALink(t *testing.T) {
	p, dir := newPlan(), &unix.Stat_t{Mode: unix.S_IFDIR}
	must(t, errors.Join(p.add(top, dir), p.add("a", &unix.Stat_t{Mode: unix.S_IFLNK}), p.add("a", dir),
		p.add("a/b", dir)))
	if len(p.entries) != 2 || p.entries["a"].kind() != unix.S_IFLNK {
		t.Errorf("got %+v, want the top directory and the link", p.entries)
	}
}

func TestMirrorLeavesSpace(t *testing.T) {
	const mb = 1 << 20
	p := Plan{index{"f": {inode: 1}, "hard": {inode: 1}}, map[uint64]int64{1: 10 * mb}}

	for free, want := range map[int64]error{200: nil, 155: ErrNoSpace, 21: nil, 19: ErrNoSpace} {
		m := &Mirror{stat: func(string) (diskspace.Space, error) {
			return diskspace.Space{Total: diskspace.Size{Bytes: 1000 * mb}, Free: diskspace.Size{Bytes: free * mb}}, nil
		}}
		if err := m.checkSpace(p, []string{"f", "hard"}); !errors.Is(err, want) {
			t.Errorf("with %d MiB: got %v, want %v", free, err, want)
		}
	}
}

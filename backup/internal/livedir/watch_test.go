package livedir

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func sh(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}

// mapFile returns a shared mapping of a new file, whose page is dirty.
func mapFile(t *testing.T, name string) []byte {
	f, err := os.Create(name)
	must(t, err)
	defer f.Close()
	must(t, f.Truncate(1))

	page, err := unix.Mmap(int(f.Fd()), 0, 1, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	must(t, err)
	t.Cleanup(func() { must(t, unix.Munmap(page)) })
	page[0] = 'a'
	return page
}

func TestChanged(t *testing.T) {
	for script, want := range map[string]bool{
		"cat sub/f link; ls -R":      false,
		"echo x 1<>pipe":             false,
		"echo new >../outside":       false,
		"echo new 1<>sub/f":          true,
		"touch sub/g; rm sub/g":      true,
		"mv sub other; mv other sub": true,
		"chmod 600 sub/f":            true,

		"touch -r sub/f ../time; echo new 1<>sub/f; touch -r ../time sub/f": true,
	} {
		t.Run(script, func(t *testing.T) {
			t.Parallel()
			parent := t.TempDir()
			sh(t, parent, "mkdir -p v/sub; echo old | tee outside v/sub/f; mkfifo v/pipe; ln -s ../outside v/link")
			dir := filepath.Join(parent, "v")
			v, err := Watch(t.Context(), dir)
			must(t, err)

			sh(t, dir, script)
			if got, err := v.Changed(t.Context()); got != want || err != nil {
				t.Errorf("got %t, %v; want %t", got, err, want)
			}
		})
	}
}

func TestWriteThroughAMappingIsAChange(t *testing.T) {
	dir := t.TempDir()
	if HidesWrites(dir) {
		t.Skip("needs a temporary directory on a disk")
	}
	page := mapFile(t, dir+"/db")
	v, err := Watch(t.Context(), dir)
	must(t, err)

	page[0] = 'b'
	if got, err := v.Changed(t.Context()); !got || err != nil {
		t.Errorf("got %t, %v; want a change", got, err)
	}
}

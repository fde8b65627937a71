package machineid

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestWhyWait(t *testing.T) {
	secure := Enrollment{DataDir: "/d", NodeID: "a", Secure: true, Mount: Mount{Point: "/mnt"}}
	open, left := secure, secure
	open.Secure, left.Left = false, true
	own := contents{nodeID: "a", hasIdentity: true, hasKeys: true}
	other := contents{nodeID: "b", hasIdentity: true, hasKeys: true}
	keyless := contents{nodeID: "a", hasIdentity: true}

	moved := own
	moved.mount = Mount{Point: "/mnt2"}
	stacked := own
	stacked.mount = Mount{Point: "/mnt", Root: "/old"}

	for name, c := range map[string]struct {
		record           Enrollment
		found            contents
		unmounted, joins bool
		want             string
	}{
		"in place":                     {record: secure, found: own},
		"moved to another disk":        {record: secure, found: moved, unmounted: true},
		"a copy below the mount":       {record: secure, found: own, unmounted: true, want: "not mounted"},
		"a copy on the covered mount":  {record: secure, found: stacked, unmounted: true, want: "not mounted"},
		"open cluster":                 {record: open, found: keyless},
		"lost ID file":                 {record: secure, found: contents{hasIdentity: true, hasKeys: true}},
		"another node's directory":     {record: secure, found: other},
		"emptied after leaving":        {record: left},
		"emptied, and only joins":      {record: secure, joins: true},
		"emptied":                      {record: secure, want: "is empty or missing"},
		"emptied in an open cluster":   {record: open, want: "is empty or missing"},
		"lost keys":                    {record: secure, found: keyless, want: "lacks the node's keys"},
		"late disk":                    {record: secure, unmounted: true, want: "/mnt, which is not mounted"},
		"late disk, and only joins":    {record: secure, unmounted: true, joins: true, want: "not mounted"},
		"late disk after leaving":      {record: left, unmounted: true, want: "not mounted"},
		"another node below the mount": {record: secure, found: other, unmounted: true, want: "not mounted"},
	} {
		got := c.record.whyWait(c.found, c.unmounted, !c.joins)
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: whyWait() = %q, want %q", name, got, c.want)
		}
	}
}

func TestContaining(t *testing.T) {
	mounts := []Mount{{"/", "/"}, {"/srv/a", "/"}, {"/srv/a", "/sub"}, {"/srv/ab", "/"}, {"/var", "/"}}
	for path, want := range map[string]Mount{
		"/opt/d": {}, "/srv/a": mounts[2], "/srv/a/d": mounts[2], "/srv/abc": {}, "/var/lib/d": mounts[4],
	} {
		if got := containing(mounts, path); got != want || got.isMissingFrom(mounts) {
			t.Errorf("containing(%s) = %v, want %v", path, got, want)
		}
	}
	if !mounts[2].isMissingFrom(mounts[:2]) {
		t.Error("another mount at the same point counts as the node's disk")
	}
}

func TestRecordLifecycle(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, data := filepath.Join(t.TempDir(), "nodes"), t.TempDir()
	f := EnrollmentFileOf(dir, data)
	if missing := f.Check(true); missing != nil {
		t.Fatal("a new machine waits:", missing)
	}

	must(os.WriteFile(filepath.Join(data, nodeIDFile), []byte("a\n"), 0o600))
	must(f.Save(false))
	must(os.RemoveAll(data))
	missing := EnrollmentFileOf(dir, data+"/").Check(true)
	if missing == nil || !strings.Contains(missing.Advice, f.Path) {
		t.Error("without its directory:", missing)
	}
	if missing := EnrollmentFileOf(dir, data+"2").Check(true); missing != nil {
		t.Error("another agent waits:", missing)
	}

	must(os.WriteFile(f.Path, []byte("damaged"), 0o600))
	if f.Check(true) == nil {
		t.Error("a damaged record makes the machine a new one")
	}

	must(f.Remove())
	if _, err := os.Stat(dir); err == nil || f.Check(true) != nil {
		t.Error("the record or its directory remains")
	}
}

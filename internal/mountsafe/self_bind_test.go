package mountsafe

import (
	"testing"

	"github.com/moby/sys/mountinfo"
)

func TestIsSelfBind(t *testing.T) {
	parent := &mountinfo.Info{ID: 1, Parent: 1, Major: 8, Minor: 1, Root: "/", Mountpoint: "/var"}
	for name, edit := range map[string]func(*mountinfo.Info){
		"":                  func(*mountinfo.Info) {},
		"another disk":      func(m *mountinfo.Info) { m.Major++ },
		"another partition": func(m *mountinfo.Info) { m.Minor++ },
		"another directory": func(m *mountinfo.Info) { m.Root = "/other" },
		"unknown parent":    func(m *mountinfo.Info) { m.Parent = 9 },
		"its own parent":    func(m *mountinfo.Info) { m.Parent = m.ID },
	} {
		m := &mountinfo.Info{ID: 2, Parent: 1, Major: 8, Minor: 1, Root: "/data", Mountpoint: "/var/data"}
		edit(m)
		if got, want := IsSelfBind(m, []*mountinfo.Info{parent, m}), name == ""; got != want {
			t.Errorf("%q: got %t, want %t", name, got, want)
		}
	}
}

package state

import "testing"

func TestCompareProjects(t *testing.T) {
	built := Project{Root: "r", Remote: "o", Subdir: "s", Path: "p"}
	for name, c := range map[string]struct {
		next          Project
		same, certain bool
	}{
		"fork or template":         {Project{Root: "r", Remote: "x", Subdir: "s"}, false, false},
		"local clone":              {Project{Root: "r", Subdir: "s"}, true, true},
		"shallow clone":            {Project{Remote: "o", Subdir: "s"}, true, true},
		"rewritten history":        {Project{Root: "x", Subdir: "s", Path: "p"}, true, true},
		"same repository":          {Project{Root: "r", Remote: "o", Subdir: "x"}, false, true},
		"other repository":         {Project{Root: "x", Subdir: "s"}, false, true},
		"other clone at same path": {Project{Root: "x", Remote: "x", Subdir: "s", Path: "p"}, false, true},
		"renamed shallow clone":    {Project{Remote: "x", Subdir: "s", Path: "p"}, false, false},
		"edited without Git":       {Project{Path: "p"}, true, true},
		"exported without Git":     {Project{Path: "x"}, false, false},
	} {
		if same, certain := built.Compare(c.next); same != c.same || certain != c.certain {
			t.Errorf("%s: got same %t, certain %t", name, same, certain)
		}
	}
}

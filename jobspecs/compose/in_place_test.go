package compose

import (
	"fmt"
	"testing"
)

func TestInPlace(t *testing.T) {
	in := mountingProject(t, "./a:/a", "./a/b:/a:ro", "./ab:/a")
	in.InPlace = map[string]string{"./a": "/srv/p/a"}
	r, err := Convert(t.Context(), in)
	if err != nil {
		t.Fatal(err)
	}

	job := parseChecked(t, in.Dir, r)
	for i, want := range []string{"[/srv/p/a:/a] 0", "[/srv/p/a/b:/a:ro] 0", "<nil> 1"} {
		g := job.Group(fmt.Sprint("s", i))
		if got := fmt.Sprint(g.Tasks[0].Config["volumes"], " ", len(g.Volumes)); got != want {
			t.Errorf("service %d: got %s, want %s", i, got, want)
		}
	}
}

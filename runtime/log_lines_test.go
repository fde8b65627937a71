package runtime_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
)

// TestLines: lines come whole and with about the time at which they were written, also those before the agent was
// restarted; one that is not ended yet is left for later.
func TestLines(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		g.run(service(task("a", nil)))
		begin, offset := time.Now(), int64(0)
		lines := func(ended bool) string {
			t.Helper()
			got, next, err := g.log().Lines(context.Background(), offset, 1<<62, ended)
			if err != nil {
				t.Fatal(err)
			}
			var out []string
			for _, l := range got {
				out = append(out, fmt.Sprintf("%s at %.0f min", l.Text, time.Unix(0, l.Time).Sub(begin).Minutes()))
			}
			offset = next
			return strings.Join(out, ", ")
		}
		for i := range 4 {
			g.write("a", runtime.Stderr, fmt.Sprintf("line %d\r\n", i))
			g.sleep(time.Minute)
		}
		g.write("a", runtime.Stderr, "half")
		steps := []struct{ write, want string }{
			{"", "line 0 at 0 min, line 1 at 1 min, line 2 at 2 min, line 3 at 3 min"},
			{"", ""},
			{" and half\nmore", "half and half at 4 min"},
		}
		for _, s := range steps {
			if s.write != "" {
				g.write("a", runtime.Stderr, s.write)
			}
			if got := lines(false); got != s.want {
				t.Errorf("got %q, want %q", got, s.want)
			}
		}
		if got := lines(true); got != "more at 4 min" {
			t.Errorf("at the end: %q", got)
		}
	})
}

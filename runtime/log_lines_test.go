package runtime_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
)

// TestLines checks that lines are complete and have approximate timestamps, and that an unterminated line is held back.
func TestLines(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("a", nil)))
		begin, offset := time.Now(), int64(0)
		lines := func(ended bool) string {
			t.Helper()
			got, next, err := h.log().Lines(context.Background(), offset, 1<<62, ended)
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
			h.write("a", runtime.Stderr, fmt.Sprintf("line %d\r\n", i))
			h.sleep(time.Minute)
		}
		h.write("a", runtime.Stderr, "half")
		steps := []struct{ write, want string }{
			{"", "line 0 at 0 min, line 1 at 1 min, line 2 at 2 min, line 3 at 3 min"},
			{"", ""},
			{" and half\nmore", "half and half at 4 min"},
		}
		for _, s := range steps {
			if s.write != "" {
				h.write("a", runtime.Stderr, s.write)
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

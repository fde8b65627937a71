package runtime

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestCodePoints(t *testing.T) {
	const in = "e${U+0301} ${U+0024}${env.A} ${U+0024}{U+0041} ${U+1D15E} ${U+110000}"
	for expands, want := range map[bool]string{
		false: "e\u0301 $${U+0042} ${U+0041} \U0001D15E ${U+110000}",
		true:  strings.Replace(in, "${env.A}", "${U+0042}", 1),
	} {
		s := scope{"env.A": "${U+0042}"}.forTask(&state.Task{ExpandEnv: &expands})
		if got, err := s.expand(in); got != want || err != nil {
			t.Errorf("expand_env = %t: got %+q, %v, want %+q", expands, got, err, want)
		}
	}
}

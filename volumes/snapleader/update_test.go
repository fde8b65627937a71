package snapleader

import (
	"context"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestErrorsOfNodesAreExplained(t *testing.T) {
	for want, err := range map[string]error{
		"did not respond": context.DeadlineExceeded,
		"n1: no space":    api.NewError(api.CodeConflict, "", "no space"),
	} {
		if got := explain(err, &state.Node{Name: "n1"}); !strings.Contains(got.Error(), want) {
			t.Errorf("%v: got %q, want %q", err, got, want)
		}
	}
}

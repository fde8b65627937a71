package access

import (
	"fmt"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
)

func TestPickToken(t *testing.T) {
	all := []api.ACLTokenView{
		{AccessorID: "db000000-1", Name: "ci"}, {AccessorID: "11111111-2", Name: "db"},
		{AccessorID: "22222222-3", Name: "alice"}, {AccessorID: "cd333333-4", Name: "alice"},
		{AccessorID: "44444444-5", Name: "11111111"},
	}
	for word, want := range map[string]string{
		"ci": "db000000-1", "db": "11111111-2", "db00": "db000000-1", "22222222-3": "22222222-3",
		"alice": "ambiguous", "11111111": "44444444-5", "cd": "at least 4 characters", "alic": "did you mean alice?",
	} {
		if got, err := pickToken(all, word, minTokenPrefix); got.AccessorID != want &&
			!strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %q, %v; want %s", word, got.AccessorID, err, want)
		}
	}
}

package alloc

import (
	"errors"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
)

func TestLogFollowerSkipsPrintedBytes(t *testing.T) {
	var out strings.Builder
	f := &logFollower{to: &out, printed: 3, req: api.LogsRequest{Origin: api.LogFromEnd}}
	for _, frame := range []api.StreamFrame{{}, {Offset: 2, Data: []byte("ab")}, {Offset: 5, Data: []byte("cde")}} {
		if err := f.write(frame); err != nil {
			t.Fatal(err)
		}
	}
	err := f.write(api.StreamFrame{Offset: 9, Data: []byte("i")})
	if !errors.Is(err, errLogGap) || out.String() != "de" {
		t.Errorf("printed %q, then %v", out.String(), err)
	}
}

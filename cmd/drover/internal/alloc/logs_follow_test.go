package alloc

import (
	"errors"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func TestLogFollowerSkipsPrintedBytes(t *testing.T) {
	var out strings.Builder
	f := &logFollower{to: &out, printed: 3, resumed: true, req: api.LogsRequest{Origin: api.LogFromEnd}}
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

func TestLogFollowerReadsCopyOnlyAtStart(t *testing.T) {
	var out strings.Builder
	f := &logFollower{to: &out, warn: func(note string) { out.WriteString(note) }}
	f.req.Origin = api.LogFromEnd
	for _, frame := range []api.StreamFrame{
		{Note: "(copy)"}, {Offset: 1, Data: []byte("a")}, {Note: "(gap)"}, {Offset: 9, Data: []byte("i")},
	} {
		if err := f.write(frame); err != nil {
			t.Fatal(err)
		}
	}

	err := (&logFollower{resumed: true}).write(api.StreamFrame{Note: "(copy)"})
	if !cli.IsTemporary(err) || out.String() != "(copy)a(gap)i" {
		t.Errorf("printed %q, then %v", out.String(), err)
	}
}

func TestResumedLogFollowerReportsGapOnNode(t *testing.T) {
	var got string
	f := &logFollower{resumed: true, warn: func(note string) { got = note }}
	if err := f.write(api.StreamFrame{Note: "gap", File: api.LogStdout}); err != nil || got != "gap" {
		t.Errorf("warned of %q, then %v", got, err)
	}
}

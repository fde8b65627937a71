package logs

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/runtime/tasklog"
)

func TestSelect(t *testing.T) {
	line := func(at int64, stream tasklog.Stream, start int64, text string) tasklog.CopiedLine {
		return tasklog.NewCopiedLine(tasklog.Line{Time: at, Stream: stream, Text: []byte(text), End: start + 3}, start)
	}
	copies := []api.LogCopy{{
		PreviousStart: [2]int64{10, 0}, PreviousEnd: [2]int64{20, 0},
		Lines: tasklog.EncodeCopy([]tasklog.CopiedLine{
			line(1, 0, 10, "a1"), line(2, 1, 0, "e1"), line(4, 0, 13, "a2"), line(5, 0, 30, "a3"),
		}),
	}, {Lines: tasklog.EncodeCopy([]tasklog.CopiedLine{line(3, 1, 0, "b1")})}}

	type request = api.LogsRequest
	for want, q := range map[string]Query{
		"(10) a1 e1 b1 a2 (14) a3": {},
		"e1 b1":                    {LogsRequest: request{Type: api.LogStderr}},
		"e1 b1 a3":                 {LogsRequest: request{Tail: 1}},
		"a2 (14) a3":               {LogsRequest: request{Ago: 2}, Now: time.Unix(0, 6)},
		"1 1 3":                    {LogsRequest: request{Origin: api.LogFromEnd, Offset: 2}},
		"(5) a3":                   {LogsRequest: request{Offset: 25}},
		"a1 a2 (4)":                {LogsRequest: request{Previous: true}},
		"a2 (14)":                  {LogsRequest: request{Tail: 1}, Match: func(l []byte) bool { return l[1] == '2' }},
	} {
		var words []string
		for e := range q.Select(copies) {
			if e.Missing > 0 {
				e.Text = fmt.Appendf(nil, "(%d)", e.Missing)
			}
			words = append(words, string(e.Text))
		}
		if got := strings.Join(words, " "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

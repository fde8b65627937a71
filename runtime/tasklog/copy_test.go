package tasklog

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func line(stream Stream, start, end int64, text string) CopiedLine {
	return NewCopiedLine(Line{Time: -end, Stream: stream, Text: []byte(text), End: end, Approximate: end > 9}, start)
}

func TestNewestDropsRepeatedAndOldLines(t *testing.T) {
	all := []CopiedLine{line(0, 0, 2, "a"), line(1, 0, 4, "\xff"), line(0, 2, 3, ""), line(0, 50, 54, "last")}
	sent := [][]byte{EncodeCopy(all[:3]), EncodeCopy(all[1:])}
	for limit, want := range map[int64][]CopiedLine{11: all, 10: all[1:], 4: all[3:], 3: nil} {
		if diff := cmp.Diff(want, slices.Collect(DecodeCopy(NewestCopy(sent, limit)))); diff != "" {
			t.Errorf("limit %d: %s", limit, diff)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(EncodeCopy([]CopiedLine{line(0, 0, 2, "a"), line(1, 7, 10, "b")}))
	f.Add(make([]byte, 9))
	f.Fuzz(func(t *testing.T, data []byte) {
		lines := slices.Collect(DecodeCopy(data))
		if diff := cmp.Diff(lines, slices.Collect(DecodeCopy(EncodeCopy(lines)))); diff != "" {
			t.Error(diff)
		}
	})
}

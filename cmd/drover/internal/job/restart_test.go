package job

import (
	"testing"
)

func TestBatchSizes(t *testing.T) {
	for text, want := range map[string][2]int{ // zero if the size is invalid
		"1": {1, 0}, "25%": {0, 25}, "100%": {0, 100}, "0": {}, "-1": {}, "101%": {}, "x": {},
	} {
		o := restartOptions{batchSize: text}
		if size, percent, err := o.batch(); [2]int{size, percent} != want || (err == nil) != (want != [2]int{}) {
			t.Errorf("%s: got %d, %d%%, %v", text, size, percent, err)
		}
	}
}

package archive

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/simtime"
)

// frameWithWindow returns a zstd frame that contains "aaa" and declares a window of 1<<log bytes.
func frameWithWindow(log byte) string {
	return zstdMagic + string([]byte{0, (log - 10) << 3, 3<<3 | 3, 0, 0, 'a'})
}

func TestWindowsShareOneBudget(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		budget := WithBudget(t.Context())
		read := func(owner, data string, want error) io.Closer {
			t.Helper()
			r, err := Detect(WithOwner(budget, owner), strings.NewReader(data))
			if err == nil {
				t.Cleanup(func() { _ = r.Close() })
				_, err = io.ReadAll(r)
			}
			if !errors.Is(err, want) {
				t.Fatalf("%s: got %v, want %v", owner, err, want)
			}
			return r
		}

		small, large := frameWithWindow(20), frameWithWindow(27)
		first := read("shop", small+large, nil)
		read("shop", small, ErrBusy)
		read("bank", small+large, ErrBusy)
		read("bank", small, nil)
		_ = first.Close()
		read("shop", large, nil)
	})
}

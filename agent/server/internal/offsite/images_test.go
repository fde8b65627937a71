package offsite

import (
	"context"
	"errors"
	"io"
	"testing"
)

func TestPipeReportsTheFirstFailure(t *testing.T) {
	failed := errors.New("failed")
	readAll := func(r io.Reader) error {
		_, _ = io.Copy(io.Discard, r)
		return nil
	}
	for name, c := range map[string]struct {
		produced error
		consume  func(io.Reader) error
		want     error
	}{
		"complete":  {nil, readAll, nil},
		"truncated": {failed, readAll, failed},
		"unread":    {nil, func(io.Reader) error { return nil }, io.ErrClosedPipe},
		"refused":   {nil, func(io.Reader) error { return failed }, failed},
	} {
		produce := func(_ context.Context, w io.Writer) error {
			_, err := io.WriteString(w, "data")
			return errors.Join(err, c.produced)
		}
		if got := pipe(t.Context(), produce, c.consume); !errors.Is(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
